//! `/control-plane-ca`: the rotation of the CA. The client asks for each next stage, and every stage is safe to stay in.

use identity::Action;
use identity::x509::{CaStage, CaStep, ServerCa};
use model::Timestamp;
use model::registry::CONFIG;
use serde::Deserialize;
use serde_json::json;
use store::Txn;

use super::progress::unacknowledged;
use super::stored::{CaAcknowledgement, TITLE, change, in_use};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

/// A transaction has a limited size, so more acknowledgements are deleted in several.
const DELETIONS_MAX: usize = 1000;

/// `GET /control-plane-ca`: answers `{"step": {"rotation", "stage"}, "update": {..}, "waitingFor": [{"name", "error"}]}`.
pub(crate) async fn status(call: Call) -> Answer {
    call.may(Action::ManageReplicas)?;
    let state = call.acknowledged_state().await?;
    let ca = in_use(&call.api, &state)?;
    let waiting_for = unacknowledged(&call.api, &state, &ca).await;
    Ok(json::response(&json!({"step": ca.step, "update": ca.update(), "waitingFor": waiting_for})))
}

/// `POST /control-plane-ca/advance` with `{"from": step, "force": false}`: goes to the next stage if the rotation is still in
/// that step, and all have acknowledged it or `force` is set. Answers with the step afterwards.
pub(crate) async fn advance(call: Call) -> Answer {
    #[derive(Deserialize)]
    struct Body {
        from: CaStep,
        #[serde(default)]
        force: bool,
    }
    call.may(Action::ManageReplicas)?;
    let Body { from, force } = serde_json::from_slice(&call.body).map_err(Problem::bad_request)?;
    let state = call.acknowledged_state().await?;
    let ca = in_use(&call.api, &state)?;
    if ca.step != from || !force && !unacknowledged(&call.api, &state, &ca).await.is_empty() {
        return Ok(json::response(&ca.step));
    }
    let edit = |ca: &mut ServerCa| {
        if ca.step == from { ca.advance(Timestamp::now()).map_err(|e| Problem::internal(TITLE, e)) } else { Ok(()) }
    };
    let step = change(&call, edit).await?.step;
    tracing::info!(?step, force, user = %call.user.name, "the rotation of the control plane CA has advanced");
    if step.stage == CaStage::Done {
        let keys = state.of_kind(CONFIG).map(|config| config.key.clone());
        let keys: Vec<_> = keys.filter(CaAcknowledgement::is_key).collect();
        for keys in keys.chunks(DELETIONS_MAX) {
            if let Err(error) = call.api.store.commit(keys.iter().cloned().fold(Txn::new(), Txn::delete)).await {
                tracing::warn!(%error, "could not delete the acknowledgements of proxies, the next rotation will");
            }
        }
    }
    Ok(json::response(&step))
}
