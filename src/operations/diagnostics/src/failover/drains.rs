//! Answers whether instances can be drained, and which calls they still get.

use std::time::Duration;

use analysis::failover::{DrainChange, DrainFacts, UnmatchedDrain, sum_remaining_calls};
use api_types::{DrainAssessment, RemainingCalls};
use call_stats::{PENDING_INTERVAL_S, SeriesFilter, TrafficQuery, window_start};
use model::kinds::mesh_drain::DrainConf;
use model::registry::{DATAPLANE, MESH_DRAIN, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE, ZONE};
use serde::{Deserialize, Serialize};
use status::{ONLY_GLOBAL, Question, read_traffic_clock};
use store::State;

use super::paths::{ExaminedPaths, FailoverExaminer, PathsQuestion};

/// Each open connection is reported at least once in this time, also when proxies report at their longest interval.
const REMAINING_WINDOW_S: u32 = 2 * PENDING_INTERVAL_S;

/// Asks a zone for the calls that its drained instances get.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RemainingCallsQuestion {
    mesh: String,
    drain: DrainConf,
}

impl Question for RemainingCallsQuestion {
    type Answer = RemainingCalls;
    const NAME: &'static str = "remainingCalls";
    const TIMEOUT: Duration = Duration::from_secs(5);
}

impl FailoverExaminer {
    /// Predicts the effect of a drain, or of its end, on the calls of all zones. A zone answers for its own callers.
    ///
    /// # Errors
    /// If the drain applies to nothing in the mesh.
    pub async fn assess_drain(
        &self,
        state: &State,
        mesh: &str,
        change: DrainChange,
    ) -> Result<DrainAssessment, UnmatchedDrain> {
        let question = PathsQuestion { mesh: mesh.to_owned(), change: Some(change.clone()) };
        let ExaminedPaths { answers, broken, silent, .. } = self.examine_paths(state, question).await;
        let resources = [MESH_SERVICE, MESH_MULTI_ZONE_SERVICE, DATAPLANE, MESH_DRAIN]
            .into_iter()
            .flat_map(|kind| state.in_mesh(kind, mesh))
            .chain(state.list_kind(ZONE));
        let facts = DrainFacts { change: &change, resources: resources.collect(), answers, broken, silent };
        let mut assessment = facts.assess()?;
        if let Some(zone) = self.site.zone().filter(|_| state.in_mesh(MESH_SERVICE, mesh).any(|it| !it.is_local())) {
            assessment.notes.push(format!(
                "This covers only the callers of zone {zone}, and no permissions of other zones: {ONLY_GLOBAL}."
            ));
        }
        Ok(assessment)
    }

    /// The calls that drained instances have got in the last seconds, in this zone or in all.
    pub async fn collect_remaining_calls(&self, state: &State, mesh: &str, drain: DrainConf) -> RemainingCalls {
        let question = RemainingCallsQuestion { mesh: mesh.to_owned(), drain };
        let drained = question.drain.zone.as_deref();
        match (self.site.zone(), drained) {
            (Some(own), Some(zone)) if own != zone => {
                let note = format!("The calls that zone {zone} gets are unknown: {ONLY_GLOBAL}.");
                return RemainingCalls { items: Vec::new(), notes: vec![note] };
            }
            (Some(_), _) => return self.count_own_remaining_calls(question).await,
            (None, _) => {}
        }
        let zones = drained.map_or_else(|| self.peers.zone_names(state), |zone| vec![zone.to_owned()]);
        let gathered = self.peers.ask_zones(zones, &question).await;
        let silent = gathered
            .unreachable
            .iter()
            .map(|it| format!("The calls that zone {} gets are unknown: {}.", it.zone(), it.why()));
        let mut all = RemainingCalls { items: Vec::new(), notes: silent.collect() };
        for RemainingCalls { items, notes } in gathered.answers.into_values() {
            all.items.extend(items);
            all.notes.extend(notes);
        }
        all
    }

    pub(crate) async fn count_own_remaining_calls(&self, question: RemainingCallsQuestion) -> RemainingCalls {
        let RemainingCallsQuestion { mesh, drain } = question;
        let now = read_traffic_clock();
        let query = TrafficQuery::new(SeriesFilter::Instances { window_s: REMAINING_WINDOW_S }, now);
        let (snapshot, silent) =
            self.calls.collect_zone_traffic(TrafficQuery { mesh: Some(mesh.clone()), ..query }).await;
        let view = self.views.mesh_view(&self.store.snapshot(), &mesh);
        let start = window_start(now, REMAINING_WINDOW_S);
        let zone = &view.settings().zone;
        let mut notes =
            Vec::from_iter(silent.iter().map(|it| format!("A replica of zone {zone} did not answer: {}.", it.why())));
        if snapshot.coverage.unsupported > 0 || snapshot.gaps.values().any(|time| *time >= start) {
            notes.push(format!("Some proxies of zone {zone} have not reported their calls: see `kumactl top`."));
        }
        RemainingCalls { items: sum_remaining_calls(&view, &drain, &snapshot.ports, now - start), notes }
    }
}
