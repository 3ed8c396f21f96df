//! The metrics of the calls that the proxies of this replica have reported.

use std::collections::HashMap;
use std::sync::Arc;

use call_stats::{CallCounter, CallTally, ReportedPort};
use metric_catalog::MetricScrape;
use model::Kri;

/// The names of the metrics for calls, errors and durations.
const OF_CALLERS: [&str; 3] = ["mesh_calls_total", "mesh_call_errors_total", "mesh_call_duration_seconds"];
const OF_SERVERS: [&str; 3] =
    ["mesh_served_calls_total", "mesh_served_call_errors_total", "mesh_served_call_duration_seconds"];

/// Adds the sums of the counters. Unless `has_names` is set, only their causes and statuses tell them apart.
pub(crate) fn add(scrape: &mut MetricScrape, sums: &[(Arc<ReportedPort>, CallCounter, CallTally)], has_names: bool) {
    let mut services = HashMap::new();
    for (port, counter, tally) in sums {
        let (service, zone) = services.entry(&port.service).or_insert_with(|| name_service(&port.service));
        let ([calls, errors, durations], part) = match counter {
            CallCounter::Caller(workload) => (OF_CALLERS, workload),
            CallCounter::Server(route) => (OF_SERVERS, route),
        };
        let labels: [&str; 5] = if has_names { [&port.mesh, service, zone, &port.section, part] } else { [""; 5] };
        scrape.add(calls, &labels, tally.calls());
        for (cause, status, count) in tally.list_errors() {
            let status = status.map(|it| it.to_string()).unwrap_or_default();
            scrape.add(errors, &[&labels[..], &[cause.label(), &status]].concat(), count as f64);
        }
        if !tally.latencies.is_empty() {
            // A histogram for each caller would be most of all series.
            let labels = if matches!(counter, CallCounter::Caller(_)) { &labels[..4] } else { &labels[..] };
            scrape.add_samples(durations, labels, tally.iter_latencies());
        }
    }
}

/// The name and the zone.
fn name_service(id: &str) -> (String, String) {
    let Some(kri) = Kri::parse(id) else { return (id.to_owned(), String::new()) };
    let (name, zone) = analysis::explain::split_service_name(&kri);
    (name, zone.to_owned())
}
