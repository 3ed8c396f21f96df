//! The part of an explanation that one zone computes.

use std::time::Duration;

use answers::explain::{self, ArrivingCall, CallerSide, ExplainError, MeshFacts, SampleRequest, ServerSide};
use api_types::{Caveat, CaveatReason, DataplaneExplanation, UnappliedList, UnappliedStatus};
use model::{Key, UnappliedReason};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use status::{Question, is_on_proxy};
use store::State;

use crate::config::read_metadata;
use crate::inspector::Inspector;

/// Asks a zone to explain a topic in a mesh. Dataplanes have their names in the zone.
#[derive(Debug, Serialize, Deserialize)]
pub struct ExplainQuestion<T> {
    pub mesh: String,
    #[serde(rename = "question")]
    pub topic: T,
}

impl<T: ExplainTopic> Question for ExplainQuestion<T> {
    type Answer = Result<T::Explanation, ExplainError>;
    const NAME: &'static str = "explain";
    /// The zone has to generate configurations, and to ask its replicas.
    const TIMEOUT: Duration = Duration::from_secs(20);
}

/// What can be explained. Each topic is an enum with one variant, whose name identifies it in the question.
pub trait ExplainTopic: Serialize + DeserializeOwned + Send + Sync + 'static {
    type Explanation: Serialize + DeserializeOwned + Send + 'static;

    /// Whether it is about one call.
    const IS_CALL: bool;

    /// # Errors
    /// If a name is unknown or ambiguous.
    fn explain(&self, facts: MeshFacts<'_>) -> Result<Self::Explanation, ExplainError>;
}

/// The values of a proxy, optionally for one destination.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DataplaneTopic {
    Dataplane { name: String, to: Option<String> },
}

impl ExplainTopic for DataplaneTopic {
    type Explanation = DataplaneExplanation;
    const IS_CALL: bool = false;

    fn explain(&self, facts: MeshFacts<'_>) -> Result<DataplaneExplanation, ExplainError> {
        let Self::Dataplane { name, to } = self;
        explain::dataplane(facts, name, to.as_deref())
    }
}

/// A request, as far as the zone of its caller knows it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RequestTopic {
    Request { from: String, to: String, request: SampleRequest },
}

impl ExplainTopic for RequestTopic {
    type Explanation = CallerSide;
    const IS_CALL: bool = true;

    fn explain(&self, facts: MeshFacts<'_>) -> Result<CallerSide, ExplainError> {
        let Self::Request { from, to, request } = self;
        explain::request(facts, from, to, request)
    }
}

/// A call that arrives from another zone.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ArrivalTopic {
    Arrival(ArrivingCall),
}

impl ExplainTopic for ArrivalTopic {
    type Explanation = ServerSide;
    const IS_CALL: bool = true;

    fn explain(&self, facts: MeshFacts<'_>) -> Result<ServerSide, ExplainError> {
        let Self::Arrival(call) = self;
        Ok(explain::arrival(facts, call))
    }
}

impl Inspector {
    /// Answers a question in this zone.
    ///
    /// # Errors
    /// If a name is unknown or ambiguous.
    pub async fn explain<T: ExplainTopic>(&self, question: ExplainQuestion<T>) -> Result<T::Explanation, ExplainError> {
        let mut unapplied = self.status.collect_replica_faults().await;
        if T::IS_CALL {
            // It does not concern calls inside the mesh. If a call does bypass the proxy, its route says so.
            unapplied.items.retain(|item| item.reason != UnappliedReason::PassthroughBypassed);
        }
        let state = self.status.store.snapshot();
        question.topic.explain(MeshFacts {
            view: &self.mesh_view(&state, &question.mesh),
            metadata: &|key| read_metadata(&state, key).unwrap_or_default(),
            caveats: &|key| list_caveats(&state, &unapplied, key),
        })
    }
}

fn list_caveats(state: &State, unapplied: &UnappliedList, dataplane: &Key) -> Vec<Caveat> {
    let offline = (!state.is_proxy_online(dataplane)).then(|| Caveat {
        reason: CaveatReason::Offline,
        message: format!("{} is offline: it is down, or keeps the configuration that it had", dataplane.name),
    });
    let unreachable = unapplied.unknown.iter().map(|peer| Caveat {
        reason: CaveatReason::NotAsked,
        message: format!("a replica did not report what its proxies have rejected: {}", peer.why()),
    });
    let own = unapplied.items.iter().filter(|item| is_on_proxy(state, dataplane, item));
    own.map(to_caveat).chain(offline).chain(unreachable).collect()
}

fn to_caveat(item: &UnappliedStatus) -> Caveat {
    let origins: String = item.origins.iter().map(|origin| format!("{} {}: ", origin.kind, origin.name)).collect();
    let cause = format!("{origins}{:.500}", item.message);
    if item.reason != UnappliedReason::RejectedByEnvoy {
        return Caveat { reason: CaveatReason::Unapplied, message: cause };
    }
    let message = format!("{} has rejected a part of this configuration and does not run it: {cause}", item.dataplane);
    Caveat { reason: CaveatReason::Rejected, message }
}
