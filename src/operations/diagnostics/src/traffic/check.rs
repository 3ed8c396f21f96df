//! The part of `/check` about calls. Replicas first name the services that may have a problem, and only those are read in full.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::checks::{CheckCode, CheckedTraffic, Finding};
use api_types::{ProxyCoverage, TrafficProblem};
use call_stats::{CURRENT_S, CallTally, REPORT_INTERVAL_MAX_S, SeriesFilter, SeriesSubject};
use model::registry::{self, MESH};
use rbac::MeshFilter;
use store::State;
use tokio::time::Instant;

use super::collect::{TrafficInspector, read_directory};
use super::reporting::TRAFFIC_UNKNOWN;

/// So many services fit into one answer.
const SERVICES_PER_QUERY: usize = 50;

/// The result of evaluating calls.
struct TrafficVerdict {
    problems: Vec<(CheckCode, TrafficProblem)>,
    /// Lost proxies, and why calls may be missing.
    others: Vec<Finding>,
    rates: CheckedTraffic,
    proxies: ProxyCoverage,
}

impl TrafficVerdict {
    fn into_findings(self) -> impl Iterator<Item = Finding> {
        self.problems.into_iter().map(|(code, problem)| Finding::from_calls(code, problem)).chain(self.others)
    }
}

impl TrafficInspector {
    /// The findings about the calls in some meshes, and the sum of their rates.
    pub(crate) async fn check_traffic(&self, state: &State, meshes: &MeshFilter) -> (Vec<Finding>, CheckedTraffic) {
        let selections = match meshes {
            MeshFilter::All => vec![None],
            MeshFilter::Only(names) => names.iter().map(|name| Some(name.as_str())).collect(),
        };
        let mut findings = Vec::new();
        let mut sum = CheckedTraffic { calls_per_second: 0.0, failures_per_second: 0.0 };
        // After a check, no page shows an older result.
        self.problem_cache.lock().clear();
        for mesh in selections {
            let verdict = self.evaluate_traffic(state, mesh).await;
            sum.calls_per_second += verdict.rates.calls_per_second;
            sum.failures_per_second += verdict.rates.failures_per_second;
            findings.extend(verdict.into_findings());
        }
        (findings, sum)
    }

    /// The problems of the calls in all meshes, for findings. `None` while the proxies of this zone are offline, because an
    /// outage that nobody reports has not ended.
    pub(crate) async fn check_reported_traffic(&self, state: &State) -> Option<Vec<Finding>> {
        let verdict = self.evaluate_traffic(state, None).await;
        let proxies = verdict.proxies;
        // Each restart causes a gap. Replicas and proxies that stay away have their own findings.
        let findings = verdict.into_findings().filter(|finding| finding.code != TRAFFIC_UNKNOWN).collect();
        (proxies.reporting > 0 || state.count(registry::DATAPLANE) == proxies.unsupported).then_some(findings)
    }

    /// The problems of the calls in a mesh, for lists, `top` and explanations. Errors come first, and of those the root causes.
    pub async fn list_call_problems(&self, state: &State, mesh: &str) -> Arc<[TrafficProblem]> {
        if let Some((_, problems)) = self.problem_cache.lock().get(mesh) {
            return Arc::clone(problems);
        }
        let problems = Box::pin(self.evaluate_traffic(state, Some(mesh))).await.problems;
        let problems = Arc::from_iter(problems.into_iter().map(|(_, problem)| problem));
        self.problem_cache.lock().insert(mesh.to_owned(), (Instant::now(), Arc::clone(&problems)));
        problems
    }

    /// The one evaluation of calls, in a mesh or in all.
    async fn evaluate_traffic(&self, state: &State, mesh: Option<&str>) -> TrafficVerdict {
        let mut collector = self.start_collecting();
        collector.change_times = self.changes.list_change_times(state, mesh, collector.clock);
        let mut suspects = BTreeMap::<_, BTreeSet<_>>::new();
        let [mut sent, mut received, mut at_gateways] = <[CallTally; 3]>::default();
        for (_, found) in collector.query(mesh, None, SeriesFilter::Suspects(self.thresholds)).await {
            if found.is_suspect && state.get(&model::Key::new(MESH, "", &found.port.mesh)).is_some() {
                suspects.entry(found.port.mesh.clone()).or_default().insert(found.port.service.clone());
            }
            let is_gateway = model::Kri::parse(&found.port.service).is_some_and(|it| it.kind == registry::MESH_GATEWAY);
            for (subject, timeline) in &found.series {
                let total = match subject {
                    _ if is_gateway => &mut at_gateways,
                    SeriesSubject::Sent => &mut sent,
                    _ => &mut received,
                };
                total.add(&timeline.sum_since(0));
            }
        }
        let seconds = f64::from(collector.clock.now - collector.clock.start_of(CURRENT_S));
        let mut problems = Vec::new();
        for (mesh, services) in &suspects {
            let directory = read_directory(&self.site, state, mesh);
            let mut ports = Vec::new();
            for chunk in Vec::from_iter(directory.add_related(services)).chunks(SERVICES_PER_QUERY) {
                let chunk = BTreeSet::from_iter(chunk.to_vec());
                ports.extend(
                    collector.query(Some(mesh), Some(&chunk), SeriesFilter::Details { with_outgoing: false }).await,
                );
            }
            let facts = collector.combine(&directory, ports);
            problems.extend(self.diagnose(state, mesh, &facts).await);
        }
        let proxies = collector.count_proxies(state, mesh);
        let gaps = collector.describe_gaps(REPORT_INTERVAL_MAX_S, proxies);
        let mut others = collector.events.check(collector.clock);
        others.extend(gaps.into_iter().map(|gap| Finding::new(TRAFFIC_UNKNOWN, gap)));
        let total = if sent.calls() >= received.calls() { sent } else { received };
        // The backends of a gateway report the same requests, except for those that did not reach them.
        let rates = CheckedTraffic {
            calls_per_second: total.calls().max(at_gateways.calls()) / seconds,
            failures_per_second: total.failed(|_| true).max(at_gateways.failed(|_| true)) / seconds,
        };
        TrafficVerdict { problems, others, rates, proxies }
    }
}
