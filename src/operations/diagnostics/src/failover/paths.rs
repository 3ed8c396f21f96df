//! Asks the zones of callers for the paths that they would need, and then the zones at the ends of these paths about the calls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use analysis::explain::{ArrivingCall, list_refusals};
use analysis::failover::{
    BrokenPath, DrainChange, PathFault, SeenCalls, ZonePaths, list_drain_paths, list_standby_paths,
};
use call_stats::{RETENTION_S, SeriesFilter, TrafficQuery, window_start};
use futures::future::join_all;
use model::labels::Site;
use model::registry::MESH_MULTI_ZONE_SERVICE;
use serde::{Deserialize, Serialize};
use status::{CallReader, PeerClient, Question, read_traffic_clock, run_blocking};
use store::{State, Store};

use super::probes::{FailedProbes, probe_zones};
use crate::views::MeshViews;

/// Rates are averaged over these times. The short one shows a load that has just risen.
const RATE_WINDOWS_S: [u32; 2] = [60, 10];

/// Asks a zone for the paths that its callers would need, and probes these.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PathsQuestion {
    pub(super) mesh: String,
    /// Without a change, the question is about all standbys.
    pub(super) change: Option<DrainChange>,
}

impl Question for PathsQuestion {
    type Answer = (ZonePaths, BTreeMap<String, FailedProbes>);
    const NAME: &'static str = "failoverPaths";
    const TIMEOUT: Duration = Duration::from_secs(8);
}

/// Asks a zone why its instances would refuse some calls. The answer has an item for each call.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RefusalsQuestion {
    mesh: String,
    calls: Vec<ArrivingCall>,
}

impl Question for RefusalsQuestion {
    type Answer = Vec<Option<String>>;
    const NAME: &'static str = "refusals";
    const TIMEOUT: Duration = Duration::from_secs(4);
}

/// The paths of the callers of all zones that answered.
#[derive(Default)]
pub(super) struct ExaminedPaths {
    pub(super) answers: BTreeMap<String, ZonePaths>,
    /// The failed probes, by the zone that has made them and the zone of the ingresses.
    pub(super) probes: BTreeMap<String, BTreeMap<String, FailedProbes>>,
    pub(super) broken: Vec<BrokenPath>,
    /// The zones that did not answer, with the reason.
    pub(super) silent: BTreeMap<String, String>,
}

/// Examines what a failover or a drain would do to calls.
#[derive(Clone)]
pub struct FailoverExaminer {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) peers: PeerClient,
    pub(crate) calls: CallReader,
    pub(crate) views: MeshViews,
}

impl FailoverExaminer {
    /// Examines the paths of all zones of a global control plane. A zone examines its own, and cannot ask other zones about them.
    pub(super) async fn examine_paths(&self, state: &State, question: PathsQuestion) -> ExaminedPaths {
        // Waiting for a lost zone would delay its drain.
        let lost = question.change.as_ref().filter(|it| it.drain.lost).and_then(|it| it.drain.whole_zone());
        let zones = self.peers.zone_names(state).into_iter().filter(|zone| Some(zone.as_str()) != lost);
        let mut gathered = self.peers.ask_zones(zones.collect(), &question).await;
        if let Some(zone) = self.site.zone() {
            gathered.answers.insert(zone.to_owned(), self.list_own_paths(question.clone()).await);
        }
        let silent = gathered.unreachable.iter().map(|peer| (peer.zone().to_owned(), peer.why().to_owned()));
        let mut examined = ExaminedPaths { silent: silent.collect(), ..ExaminedPaths::default() };
        let mut by_server = BTreeMap::<_, Vec<_>>::new();
        for (from, (paths, probes)) in gathered.answers {
            for path in &paths.needed {
                by_server.entry(path.zone.clone()).or_default().push((from.clone(), path.clone()));
                let failed = probes.get(&path.zone).filter(|failed| failed.are_all);
                let fault = failed.map(|failed| PathFault::Unreachable(failed.errors.clone()));
                examined.broken.extend(fault.map(|fault| BrokenPath { from: from.clone(), path: path.clone(), fault }));
            }
            examined.probes.insert(from.clone(), probes);
            examined.answers.insert(from, paths);
        }
        by_server.retain(|zone, _| examined.answers.contains_key(zone));
        let decisions = by_server.iter().map(async |(zone, paths)| {
            let calls = paths.iter().map(|(_, path)| path.call.clone()).collect();
            let question = RefusalsQuestion { mesh: question.mesh.clone(), calls };
            match self.site.zone() {
                Some(_) => Ok(self.list_own_refusals(question).await),
                None => self.peers.ask_zone(zone, &question).await.map_err(|why| why.for_zone(zone)),
            }
        });
        let decisions = join_all(decisions).await;
        for (decision, paths) in decisions.into_iter().zip(by_server.into_values()) {
            match decision {
                Ok(refusals) => {
                    examined.broken.extend(refusals.into_iter().zip(paths).filter_map(|(why, (from, path))| {
                        Some(BrokenPath { from, path, fault: PathFault::Refused(why?) })
                    }))
                }
                Err(peer) => drop(examined.silent.insert(peer.zone().to_owned(), peer.why().to_owned())),
            }
        }
        examined
    }

    pub(crate) async fn list_own_paths(&self, question: PathsQuestion) -> <PathsQuestion as Question>::Answer {
        let PathsQuestion { mesh, change } = question;
        let view = self.views.mesh_view(&self.store.snapshot(), &mesh);
        let multi_zone =
            view.destinations().filter(|it| it.key.kind == MESH_MULTI_ZONE_SERVICE).map(|it| it.kri.to_string());
        let services = change.is_none().then(|| multi_zone.collect());
        let now = read_traffic_clock();
        let read_sums = async |window_s| {
            let query = TrafficQuery::new(SeriesFilter::Sums { window_s, with_callers: true }, now);
            let query = TrafficQuery { mesh: Some(mesh.clone()), services: services.clone(), ..query };
            self.calls.collect_zone_traffic(query).await.0.ports
        };
        let mut seen = SeenCalls::default();
        seen.add(&read_sums(RETENTION_S).await, None);
        for window_s in RATE_WINDOWS_S.into_iter().filter(|_| change.is_some()) {
            seen.add(&read_sums(window_s).await, Some(now - window_start(now, window_s)));
        }
        let shared = Arc::clone(&view);
        let paths = run_blocking(move || match &change {
            Some(change) => list_drain_paths(&shared, &seen, change),
            None => list_standby_paths(&shared, &seen),
        });
        let paths = paths.await;
        let probes = probe_zones(&view, BTreeSet::from_iter(paths.needed.iter().map(|path| path.zone.as_str()))).await;
        (paths, probes)
    }

    pub(crate) async fn list_own_refusals(
        &self,
        RefusalsQuestion { mesh, calls }: RefusalsQuestion,
    ) -> Vec<Option<String>> {
        let view = self.views.mesh_view(&self.store.snapshot(), &mesh);
        run_blocking(move || list_refusals(&view, &calls)).await
    }
}
