//! The part of an explanation that one zone computes, for its own users or for the global control plane.

use answers::explain::{self, ArrivingCall, Caveat, CaveatReason, ExplainError, MeshFacts, SampleRequest};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::DATAPLANE_INSIGHT;
use model::{Key, UnappliedReason};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use store::State;

use crate::control_plane::UnappliedStatus;
use crate::inspect::config::metadata_of;
use crate::inspect::dataplane_view::mesh_view;
use crate::response::silent::Silent;
use crate::settings::ApiState;
use crate::status::list::UnappliedList;
use crate::status::routes::is_on_proxy;

/// A question about a mesh. Dataplanes have their names in the zone.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ExplainQuestion {
    /// The answer is a [`explain::DataplaneExplanation`].
    Dataplane { name: String, to: Option<String> },
    /// The answer is a [`explain::CallerSide`].
    Request { from: String, to: String, request: SampleRequest },
    /// The answer is a [`explain::ServerSide`].
    Arrival(ArrivingCall),
}

/// Answers a question. Poll it on a blocking thread.
pub(crate) async fn answer(api: &ApiState, mesh: &str, question: &ExplainQuestion) -> Result<Value, ExplainError> {
    let unapplied = UnappliedList::of_all_replicas(api).await;
    let state = api.store.snapshot();
    let view = mesh_view(api, &state, mesh);
    let facts = MeshFacts {
        view: &view,
        metadata: &|key| metadata_of(&state, key).unwrap_or_default(),
        caveats: &|key| caveats(&state, &unapplied, key),
    };
    Ok(match question {
        ExplainQuestion::Dataplane { name, to } => json!(explain::dataplane(facts, name, to.as_deref())?),
        ExplainQuestion::Request { from, to, request } => json!(explain::request(facts, from, to, request)?),
        ExplainQuestion::Arrival(call) => json!(explain::arrival(facts, call)),
    })
}

pub(crate) fn is_online(state: &State, dataplane: &Key) -> bool {
    state.spec(&Key { kind: DATAPLANE_INSIGHT, ..dataplane.clone() }).is_some_and(DataplaneInsight::is_online)
}

fn caveats(state: &State, unapplied: &UnappliedList, dataplane: &Key) -> Vec<Caveat> {
    let offline = (!is_online(state, dataplane)).then(|| Caveat {
        reason: CaveatReason::Offline,
        message: format!("{} is offline: it is down, or keeps the configuration that it had", dataplane.name),
    });
    let silent = unapplied.unknown.iter().map(|(Silent::Replica { why, .. } | Silent::Zone { why, .. })| Caveat {
        reason: CaveatReason::NotAsked,
        message: format!("a replica did not report what its proxies have rejected: {why}"),
    });
    let own = unapplied.items.iter().filter(|item| is_on_proxy(state, dataplane, item));
    own.map(of_item).chain(offline).chain(silent).collect()
}

fn of_item(item: &UnappliedStatus) -> Caveat {
    let origins: String = item.origins.iter().map(|origin| format!("{} {}: ", origin.kind, origin.name)).collect();
    let cause = format!("{origins}{:.500}", item.message);
    if item.reason != UnappliedReason::RejectedByEnvoy {
        return Caveat { reason: CaveatReason::Unapplied, message: cause };
    }
    let message = format!("{} has rejected a part of this configuration and does not run it: {cause}", item.dataplane);
    Caveat { reason: CaveatReason::Rejected, message }
}
