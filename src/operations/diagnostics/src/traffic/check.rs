//! The part of `/check` about calls. Replicas first name the services that may have a problem, and only those are read in full.

use std::collections::{BTreeMap, BTreeSet};

use api_types::checks::{CheckReport, CheckedTraffic, codes};
use api_types::{CheckItem, TrafficProblem};
use call_stats::{CURRENT_S, CallTally, LostProxy, REPORT_INTERVAL_MAX_S, SeriesFilter, SeriesSubject};
use model::registry::{self, MESH};
use rbac::MeshFilter;
use store::State;

use crate::inspector::Inspector;

/// So many services fit into one answer.
const SERVICES_PER_QUERY: usize = 50;

impl Inspector {
    /// The findings about the calls in some meshes, each with at most `items_max` items.
    pub async fn check_traffic(
        &self,
        state: &State,
        meshes: &MeshFilter,
        items_max: Option<usize>,
    ) -> CheckReport<CheckItem> {
        let selections = match meshes {
            MeshFilter::All => vec![None],
            MeshFilter::Only(names) => names.iter().map(|name| Some(name.as_str())).collect(),
        };
        let (mut report, mut sum) =
            (CheckReport::default(), CheckedTraffic { calls_per_second: 0.0, failures_per_second: 0.0 });
        for mesh in selections {
            let rates = self.check_calls(state, mesh, &mut report).await;
            sum.calls_per_second += rates.calls_per_second;
            sum.failures_per_second += rates.failures_per_second;
        }
        report.findings.iter_mut().for_each(|finding| finding.items.truncate(items_max.unwrap_or(usize::MAX)));
        report.traffic = report.findings.is_empty().then_some(sum);
        report
    }

    /// Adds the findings about one mesh, or about all.
    async fn check_calls(
        &self,
        state: &State,
        mesh: Option<&str>,
        report: &mut CheckReport<CheckItem>,
    ) -> CheckedTraffic {
        let mut collector = self.start_collecting();
        let mut suspects = BTreeMap::<_, BTreeSet<_>>::new();
        let [mut sent, mut received, mut at_gateways] = <[CallTally; 3]>::default();
        for (_, found) in collector.query(mesh, None, SeriesFilter::Suspects(self.traffic_thresholds)).await {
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
        for (mesh, services) in &suspects {
            let (directory, mut ports) = (self.read_directory(state, mesh), Vec::new());
            for chunk in Vec::from_iter(directory.add_related(services)).chunks(SERVICES_PER_QUERY) {
                let chunk = BTreeSet::from_iter(chunk.to_vec());
                ports.extend(
                    collector.query(Some(mesh), Some(&chunk), SeriesFilter::Details { with_outgoing: false }).await,
                );
            }
            let facts = collector.combine(&directory, ports);
            for (code, problem) in self.diagnose(state, mesh, &facts, facts.find_problems(), None).await {
                report.add(code, to_item(mesh, problem));
            }
        }
        for (zone, LostProxy { mesh, name, time }) in &collector.lost {
            let message = format!(
                "proxy {mesh}/{name} had calls, and disconnected {}s ago without being stopped",
                collector.clock.now.saturating_sub(*time)
            );
            let item = CheckItem::new(if self.status.site.zone().is_some() { "" } else { zone }, message);
            report.add(codes::PROXY_LOST, CheckItem { since: Some(collector.clock.to_timestamp(*time)), ..item });
        }
        for note in collector.describe_gaps(REPORT_INTERVAL_MAX_S, collector.count_proxies(state, mesh)) {
            report.add(codes::TRAFFIC_UNKNOWN, CheckItem::new("", note));
        }
        let total = if sent.calls() >= received.calls() { sent } else { received };
        // The backends of a gateway report the same requests, except for those that did not reach them.
        CheckedTraffic {
            calls_per_second: total.calls().max(at_gateways.calls()) / seconds,
            failures_per_second: total.failed(|_| true).max(at_gateways.failed(|_| true)) / seconds,
        }
    }
}

fn to_item(mesh: &str, TrafficProblem { service, message, details, since, .. }: TrafficProblem) -> CheckItem {
    let item = CheckItem { details, since: Some(since), ..CheckItem::new("", message) };
    match registry::by_name(&service.kind) {
        Some(kind) => item.about(kind, mesh, &service.name),
        None => CheckItem { mesh: mesh.to_owned(), ..item.about(MESH, "", mesh) },
    }
}
