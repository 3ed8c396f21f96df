//! `/control-plane-ca`: the rotation of the CA. The client asks for each next stage, and every stage is safe to stay in.

use api_types::{CaAdvance, CaRotationStatus, Unacknowledged};
use identity::x509::{CaStage, ServerCa};
use model::labels::Site;
use model::registry::CONFIG;
use status::control_plane_ca::{CaAcknowledgement, list_unacknowledged, read, write};
use store::{ConflictRetries, ReadMode, State, Txn};

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::state::ApiState;

pub(super) const TITLE: &str = "Could not change the certificates of the control plane";

/// Each replica writes the CA once in a stage. After more conflicts than that, the client gets the last one.
const ATTEMPTS_MAX: usize = 10;

/// `GET /control-plane-ca`.
pub(crate) async fn status(call: Call) -> Answer {
    let state = call.acknowledged_state().await?;
    let ca = in_use(&call.api, &state)?;
    let waiting_for = list_awaited(&call, &state, &ca).await;
    Ok(json::response(&CaRotationStatus { step: ca.step, update: ca.update(), waiting_for }))
}

/// `POST /control-plane-ca/advance` with `{"from": step, "force": false}`: goes to the next stage if the rotation is still in
/// that step, and all have acknowledged it or `force` is set. Answers with the step afterwards.
pub(crate) async fn advance(call: Call) -> Answer {
    let CaAdvance { from, force } = call.json_body()?;
    let state = call.acknowledged_state().await?;
    let ca = in_use(&call.api, &state)?;
    if ca.step != from || !force && !list_awaited(&call, &state, &ca).await.is_empty() {
        return Ok(json::response(&ca.step));
    }
    let edit = |ca: &mut ServerCa| {
        if ca.step == from { ca.advance(clock::now()).map_err(|e| Problem::internal(TITLE, e)) } else { Ok(()) }
    };
    let step = change(&call, edit).await?.step;
    tracing::info!(?step, force, user = %call.user.name, "the rotation of the control plane CA has advanced");
    if step.stage == CaStage::Done {
        let keys = state.list_kind(CONFIG).map(|config| config.key.clone());
        let keys: Vec<_> = keys.filter(CaAcknowledgement::is_key).collect();
        for txn in Txn::new().delete_in_chunks(&keys) {
            if let Err(error) = call.api.store.commit(txn).await {
                tracing::warn!(%error, "could not delete the acknowledgements of proxies, the next rotation will");
            }
        }
    }
    Ok(json::response(&step))
}

/// The CA, if this replica serves its proxies or zones with it. Otherwise the error says where their certificate comes from.
pub(super) fn in_use(api: &ApiState, state: &State) -> Result<ServerCa, Problem> {
    let server = if api.settings.site == Site::Global { "multizone.global.kds" } else { "dpServer" };
    let supplied = ["general", server].into_iter().find_map(|section| {
        let file = api.settings.config.pointer(&format!("/{}/tlsCertFile", section.replace('.', "/")))?.as_str()?;
        (!file.is_empty()).then_some((section, file))
    });
    let why = match (supplied, read(state).map_err(|error| Problem::internal(TITLE, error))?) {
        (None, Some(ca)) => return Ok(ca),
        (Some((section, file)), _) => format!(
            "it serves your own certificate ({section}.tlsCertFile: {file}). Follow \"Replace your own control plane CA\" in the \
             manual: append the new CA to that file first, and replace the certificate when the clients have it"
        ),
        (None, None) => format!(
            "only raft and postgres keep a CA for them, and store.type is {}. Supply a certificate in general.tlsCertFile",
            api.settings.store_type
        ),
    };
    Err(Problem::invalid_because(TITLE, why))
}

/// Changes the CA for an administrator, and returns the result.
pub(super) async fn change(
    call: &Call,
    edit: impl Fn(&mut ServerCa) -> Result<(), Problem>,
) -> Result<ServerCa, Problem> {
    let plan = move |state: &State| -> Result<(ServerCa, Txn), Problem> {
        let before = in_use(&call.api, state)?;
        let mut ca = before.clone();
        edit(&mut ca)?;
        if ca == before {
            return Ok((ca, Txn::new()));
        }
        // `POST /tokens/join` can add names too, and its route does not need this permission.
        call.permissions
            .check_administrator()
            .map_err(|denied| denied.explain("because the server certificates would change"))?;
        let txn = write(state, &ca, call.settings().site == Site::Global).map_err(|e| Problem::internal(TITLE, e))?;
        Ok((ca, txn))
    };
    Ok(call.update(TITLE, ReadMode::CaughtUp, ConflictRetries::attempts(ATTEMPTS_MAX), plan).await?.value)
}

/// The replicas, proxies and zones that have not acknowledged the current stage.
async fn list_awaited(call: &Call, state: &State, ca: &ServerCa) -> Vec<Unacknowledged> {
    let status = &call.api.status;
    list_unacknowledged(&status.peers, status.group.as_deref(), state, ca).await
}
