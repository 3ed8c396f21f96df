//! Explanations: which zones are asked, and the part that each of them computes.

use std::sync::Arc;
use std::time::Duration;

use analysis::explain::{self, ArrivingCall, CallerSide, ExplainError, MeshFacts, SampleRequest, ServerSide};
use analysis::gateways::StoredGateways;
use api_types::{
    ANY_GATEWAY, Caveat, CaveatReason, DataplaneExplanation, RequestExplanation, UnappliedList, UnappliedStatus,
};
use futures::future::join_all;
use model::labels::Site;
use model::registry::DATAPLANE;
use model::{FaultReason, Key};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use status::{FaultCollector, NoAnswer, ONLY_GLOBAL, PeerClient, Question, StatusFilter, is_on_proxy};
use store::{DraftState, State, Store};
use zones::flow::ZonePeer;
use zones::link::ProposedCopies;

use crate::config::read_metadata;
use crate::proxy_in_zone::ProxyInZone;
use crate::views::MeshViews;

/// Asks a zone to explain a topic in a mesh. Dataplanes have their names in the zone.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ExplainQuestion<T> {
    pub(crate) mesh: String,
    #[serde(rename = "question")]
    pub(crate) topic: T,
    /// The writes of the global control plane that the explanation assumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    assumed: Option<ProposedCopies>,
}

impl<T: ExplainTopic> Question for ExplainQuestion<T> {
    type Answer = Result<T::Explanation, ExplainError>;
    const NAME: &'static str = "explain";
    /// The zone has to generate configurations, and to ask its replicas.
    const TIMEOUT: Duration = Duration::from_secs(20);
}

/// The subject of an explanation. Each topic is an enum with one variant, whose name identifies it in the question.
pub(crate) trait ExplainTopic: Serialize + DeserializeOwned + Send + Sync + 'static {
    type Explanation: Serialize + DeserializeOwned + Send + 'static;

    /// Whether it is about one call.
    const IS_CALL: bool;

    /// The Dataplane, if the faults of no other proxy matter.
    fn only_proxy(&self) -> Option<&str> {
        None
    }

    /// # Errors
    /// If a name is unknown or ambiguous.
    fn explain(&self, facts: MeshFacts<'_>) -> Result<Self::Explanation, ExplainError>;
}

/// The values of a proxy, optionally for one destination.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum DataplaneTopic {
    Dataplane { name: String, to: Option<String> },
}

impl ExplainTopic for DataplaneTopic {
    type Explanation = DataplaneExplanation;
    const IS_CALL: bool = false;

    fn only_proxy(&self) -> Option<&str> {
        let Self::Dataplane { name, .. } = self;
        Some(name)
    }

    fn explain(&self, facts: MeshFacts<'_>) -> Result<DataplaneExplanation, ExplainError> {
        let Self::Dataplane { name, to } = self;
        explain::dataplane(facts, name, to.as_deref())
    }
}

/// A request, as far as the zone of its caller knows it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RequestTopic {
    Request { from: String, to: String, request: SampleRequest },
}

impl ExplainTopic for RequestTopic {
    type Explanation = CallerSide;
    const IS_CALL: bool = true;

    fn explain(&self, facts: MeshFacts<'_>) -> Result<CallerSide, ExplainError> {
        let Self::Request { from, to, request } = self;
        explain::request(facts, from, to, request, clock::now())
    }
}

/// A call that arrives from another zone.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ArrivalTopic {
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

/// Why there is no explanation.
#[derive(Debug, thiserror::Error)]
pub enum ExplainFailure {
    #[error(transparent)]
    Refused(#[from] ExplainError),
    #[error("zone {zone} of the proxy could not be asked: {why}")]
    Unreachable { zone: String, why: NoAnswer },
}

/// Explains the configuration of a proxy, or a request, in the zone that knows it.
#[derive(Clone)]
pub struct Explainer {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) peers: PeerClient,
    pub(crate) faults: Arc<FaultCollector>,
    pub(crate) views: MeshViews,
    /// Writes that are assumed to have been made.
    pub(crate) draft: Option<Arc<DraftState>>,
}

impl Explainer {
    /// Explains the values of the Dataplane or workload `name`.
    ///
    /// # Errors
    /// If a name is unknown or ambiguous, or the zone of the proxy does not answer.
    pub async fn explain_dataplane(
        &self,
        state: &State,
        mesh: &str,
        name: &str,
        to: Option<String>,
    ) -> Result<DataplaneExplanation, ExplainFailure> {
        self.ask_zone_of_proxy(state, mesh, name, |name| DataplaneTopic::Dataplane { name, to }).await
    }

    /// Explains a request. A global control plane asks the zone of the caller, and then those of the servers.
    /// `from` can be [`ANY_GATEWAY`].
    ///
    /// # Errors
    /// As for [`Self::explain_dataplane`].
    pub async fn explain_request(
        &self,
        state: &State,
        mesh: &str,
        from: &str,
        to: String,
        request: SampleRequest,
    ) -> Result<RequestExplanation, ExplainFailure> {
        let from = match from {
            ANY_GATEWAY => StoredGateways::new(|kind| state.in_mesh(kind, mesh), |key| state.is_proxy_online(key))
                .find_instance(&to)?,
            name => name,
        };
        let side =
            self.ask_zone_of_proxy(state, mesh, from, |from| RequestTopic::Request { from, to, request }).await?;
        let mut asked = Vec::new();
        for (zone, arriving) in &side.questions {
            asked.push(self.explain_arrival(mesh, zone, arriving.clone()));
        }
        let answers = join_all(asked).await;
        Ok(side.complete(answers))
    }

    /// `topic` gets the name that the proxy has in its zone.
    async fn ask_zone_of_proxy<T: ExplainTopic>(
        &self,
        state: &State,
        mesh: &str,
        name: &str,
        topic: impl FnOnce(String) -> T,
    ) -> Result<T::Explanation, ExplainFailure> {
        let all: Vec<_> = state.in_mesh(DATAPLANE, mesh).collect();
        let found = explain::find_dataplane(&all, name, |it| state.is_proxy_online(&it.key))?;
        if self.site.zone().is_some() {
            return Ok(self.explain(self.build_question(mesh, None, topic(found.key.name.to_string()))).await?);
        }
        let ProxyInZone { zone, dataplane, .. } = ProxyInZone::find(state, found);
        let answer = self.peers.ask_zone(zone, &self.build_question(mesh, Some(zone), topic(dataplane))).await;
        Ok(answer.map_err(|why| ExplainFailure::Unreachable { zone: zone.to_owned(), why })??)
    }

    async fn explain_arrival(&self, mesh: &str, zone: &str, arriving: ArrivingCall) -> Result<ServerSide, NoAnswer> {
        if self.site.zone().is_some() {
            return Err(NoAnswer::Offline(ONLY_GLOBAL.to_owned()));
        }
        let question = self.build_question(mesh, Some(zone), ArrivalTopic::Arrival(arriving));
        self.peers.ask_zone(zone, &question).await?.map_err(|error| NoAnswer::Failed(error.to_string()))
    }

    /// `zone` is the zone that a global control plane asks.
    fn build_question<T>(&self, mesh: &str, zone: Option<&str>, topic: T) -> ExplainQuestion<T> {
        let assumed = self.draft.as_deref().zip(zone).map(|(draft, zone)| propose_copies(draft, zone));
        ExplainQuestion { mesh: mesh.to_owned(), topic, assumed }
    }

    /// Answers a question in this zone.
    ///
    /// # Errors
    /// If a name is unknown or ambiguous.
    pub(crate) async fn explain<T: ExplainTopic>(
        &self,
        question: ExplainQuestion<T>,
    ) -> Result<T::Explanation, ExplainError> {
        let filter = question.topic.only_proxy().map(|name| StatusFilter::new(&question.mesh, []).with_proxy(name));
        let mut unapplied = self.faults.collect_replica_faults_for(filter.as_ref()).await;
        if T::IS_CALL {
            // This fault does not concern calls inside the mesh. If a call does bypass the proxy, its route says so.
            unapplied.items.retain(|item| item.reason != FaultReason::PassthroughBypassed);
        }
        let state = self.store.snapshot();
        let received = question.assumed.and_then(|copies| {
            let (txn, _) = copies.receive(&state, self.store.namespace_of_copies());
            DraftState::new(state.clone(), clock::now()).apply(&txn).ok()
        });
        let view = self.views.mesh_view(&state, &question.mesh);
        let changed = received.or_else(|| self.draft.as_ref().map(|draft| draft.changes())).map(|it| view.fold(&it).0);
        question.topic.explain(MeshFacts {
            view: changed.as_ref().unwrap_or(&view),
            metadata: &|key| read_metadata(&state, key).unwrap_or_default(),
            caveats: &|key| list_caveats(&state, &unapplied, key),
        })
    }
}

/// The copies that a zone would get of the policies in a draft.
pub(crate) fn propose_copies(draft: &DraftState, zone: &str) -> ProposedCopies {
    ProposedCopies::between(&ZonePeer::new(zone), draft.base(), draft.state(), &draft.changes()).0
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
    if item.reason != FaultReason::RejectedByEnvoy {
        return Caveat { reason: CaveatReason::Fault, message: cause };
    }
    let message = format!("{} has rejected a part of this configuration and does not run it: {cause}", item.dataplane);
    Caveat { reason: CaveatReason::Rejected, message }
}
