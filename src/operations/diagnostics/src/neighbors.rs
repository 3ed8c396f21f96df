//! Who may call a service, and which services it may call. A global control plane asks all zones twice: for their workloads,
//! and for their decisions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use analysis::neighbors::{Neighbors, Participants, decide, participants};
use api_types::UnreachablePeer;
use model::Kri;
use model::labels::Site;
use serde::{Deserialize, Serialize};
use status::{Gathered, NoAnswer, ONLY_GLOBAL, PeerClient, Question};
use store::{State, Store};
use zones::zone::ZoneAnswerError;

use crate::views::MeshViews;

/// Asks a zone for its participants in the calls of a service.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ParticipantsQuestion {
    service: String,
    /// Always `null`, which distinguishes it from [`DecisionsQuestion`].
    participants: (),
}

impl Question for ParticipantsQuestion {
    type Answer = Participants;
    const NAME: &'static str = "neighbors";
    /// A zone generates nothing for the answer.
    const TIMEOUT: Duration = Duration::from_secs(4);
}

/// Asks a zone which calls between the participants of all zones it allows.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DecisionsQuestion {
    service: String,
    participants: Participants,
}

impl Question for DecisionsQuestion {
    type Answer = Neighbors;
    const NAME: &'static str = ParticipantsQuestion::NAME;
    const TIMEOUT: Duration = ParticipantsQuestion::TIMEOUT;
}

/// The neighbors of a service in the zones that answered.
pub struct CollectedNeighbors {
    pub participants: Participants,
    pub neighbors: Neighbors,
    /// The zones whose workloads and decisions are missing.
    pub unknown: Vec<UnreachablePeer>,
}

/// Finds the services that may call a service, and those that it may call.
pub struct NeighborFinder {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) peers: PeerClient,
    pub(crate) views: MeshViews,
}

impl NeighborFinder {
    /// The neighbors in this zone, or in all zones of a global control plane.
    pub async fn collect_neighbors(&self, state: &State, service: &Kri) -> CollectedNeighbors {
        if self.site.zone().is_some() {
            return self.find_own_neighbors(state, service);
        }
        let question = ParticipantsQuestion { service: service.to_string(), participants: () };
        let Gathered { answers, unreachable: mut unknown } =
            self.peers.ask_zones(self.peers.zone_names(state), &question).await;
        let zones = answers.keys().cloned().collect();
        let mut all = Participants::default();
        answers.into_iter().for_each(|(zone, participants)| all.append(&zone, participants));
        let question = DecisionsQuestion { service: question.service, participants: all };
        let Gathered { answers, unreachable } = self.peers.ask_zones(zones, &question).await;
        unknown.extend(unreachable);
        let decisions: Vec<_> = answers.into_iter().map(|(zone, it)| Neighbors::confined_to(it, &zone)).collect();
        CollectedNeighbors { participants: question.participants, neighbors: Neighbors::sum(decisions), unknown }
    }

    fn find_own_neighbors(&self, state: &State, service: &Kri) -> CollectedNeighbors {
        let view = self.views.mesh_view(state, &service.mesh);
        let all = participants(&view, service);
        let others: BTreeSet<_> = view.destinations().filter(|it| !it.is_local).map(|it| &*it.kri.zone).collect();
        let not_asked = NoAnswer::Offline(ONLY_GLOBAL.to_owned());
        let unknown = others.into_iter().filter(|zone| !zone.is_empty()).map(|zone| not_asked.for_zone(zone)).collect();
        CollectedNeighbors { neighbors: Neighbors::sum(vec![decide(&view, service, &all)]), participants: all, unknown }
    }

    pub(crate) fn list_participants(&self, question: &ParticipantsQuestion) -> Result<Participants, ZoneAnswerError> {
        let service: Kri = question.service.parse()?;
        Ok(participants(&self.views.mesh_view(&self.store.snapshot(), &service.mesh), &service))
    }

    pub(crate) fn decide_calls(&self, question: &DecisionsQuestion) -> Result<Neighbors, ZoneAnswerError> {
        let service: Kri = question.service.parse()?;
        Ok(decide(&self.views.mesh_view(&self.store.snapshot(), &service.mesh), &service, &question.participants))
    }
}
