//! `/control-plane-ca`: the rotation of the CA. The client asks for each next stage, and every stage is safe to stay in.

use identity::Action;
use identity::x509::{CaStage, CaStep, CaUpdate, ServerCa};
use model::Timestamp;
use model::registry::CONFIG;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::Txn;

use super::progress::{Unacknowledged, unacknowledged};
use super::stored::{CaAcknowledgement, TITLE, change, in_use};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

/// A transaction has a limited size, so more acknowledgements are deleted in several.
const DELETIONS_MAX: usize = 1000;

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CaRotationStatus {
    step: CaStep,
    /// The CAs that clients should trust.
    update: CaUpdate,
    /// The replicas, proxies and zones that have not acknowledged the step.
    waiting_for: Vec<Unacknowledged>,
}

/// `GET /control-plane-ca`.
pub(crate) async fn status(call: Call) -> Answer {
    call.may(Action::ManageReplicas)?;
    let state = call.acknowledged_state().await?;
    let ca = in_use(&call.api, &state)?;
    let waiting_for = unacknowledged(&call.api, &state, &ca).await;
    Ok(json::response(&CaRotationStatus { step: ca.step, update: ca.update(), waiting_for }))
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct CaAdvance {
    /// The current `step`. Nothing changes if the rotation has left it.
    from: CaStep,
    /// Advances even if some have not acknowledged the step.
    #[serde(default)]
    force: bool,
}

/// `POST /control-plane-ca/advance` with `{"from": step, "force": false}`: goes to the next stage if the rotation is still in
/// that step, and all have acknowledged it or `force` is set. Answers with the step afterwards.
pub(crate) async fn advance(call: Call) -> Answer {
    call.may(Action::ManageReplicas)?;
    let CaAdvance { from, force } = serde_json::from_slice(&call.body).map_err(Problem::bad_request)?;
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
        let keys = state.list_kind(CONFIG).map(|config| config.key.clone());
        let keys: Vec<_> = keys.filter(CaAcknowledgement::is_key).collect();
        for keys in keys.chunks(DELETIONS_MAX) {
            if let Err(error) = call.api.store.commit(keys.iter().cloned().fold(Txn::new(), Txn::delete)).await {
                tracing::warn!(%error, "could not delete the acknowledgements of proxies, the next rotation will");
            }
        }
    }
    Ok(json::response(&step))
}
