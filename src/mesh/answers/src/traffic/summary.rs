//! Combines the measurements of zones. A zone speaks only for its own callers and instances.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use api_types::{
    MeasuredAt, ProxyCoverage, ServiceTraffic, SilentProxy, TrafficEdge, TrafficRates, TrafficService, TrafficSummary,
};
use model::{Kri, printable};
use xds::MeshView;
use xds::view::Destination;

use super::measurement::{PortCalls, SILENT_MAX, ZoneTraffic};
use super::selection::TrafficSelection;
use super::tally::CallTally;
use crate::explain::{full_name, service_name};

/// The answer from the measurements of these zones. The view needs to have only services.
pub fn summarize(
    view: &MeshView,
    selection: &TrafficSelection,
    zones: &BTreeMap<String, ZoneTraffic>,
    is_global: bool,
) -> TrafficSummary {
    let all = Zones { view, zones, is_global };
    let mut summary = TrafficSummary { services: all.services(selection), ..TrafficSummary::default() };
    if selection.has_edges {
        (summary.callers, summary.outgoing) = (all.edges(|it| &it.callers), all.edges(|it| &it.outgoing));
    }
    for (zone, traffic) in zones {
        summary.proxies.add(traffic.proxies);
        let silent = traffic.silent.iter().take(SILENT_MAX);
        summary.silent_proxies.extend(silent.map(|it| SilentProxy { zone: zone.clone(), ..it.clone() }));
    }
    note_limits(&mut summary, zones.values().map(|it| it.skipped_workloads).fold(0, usize::saturating_add));
    summary
}

fn note_limits(summary: &mut TrafficSummary, skipped_workloads: usize) {
    let ProxyCoverage { total, asked, answered, offline } = summary.proxies;
    summary.sampled = asked < total;
    if summary.sampled {
        summary.notes.push(format!("This is a sample of {asked} of {total} proxies. Rates are estimates, and can miss a single failing instance."));
    }
    let skipped = summary.services.iter().filter(|it| it.instances.total > 0 && it.instances.asked == 0).count();
    if skipped > 0 {
        summary.add_gap(format!(
            "The sample has no instance of {skipped} of the services. Filter them by name or namespace."
        ));
    }
    if skipped_workloads > 0 {
        summary.add_gap(format!(
            "The sample lacks {skipped_workloads} of the workloads that could be callers. The next one has others."
        ));
    }
    if answered < asked {
        summary.add_gap(format!("{} of {asked} proxies did not answer. Their traffic is missing.", asked - answered));
    }
    if offline > 0 {
        summary.partial |= summary.services.iter().any(|it| it.instances.offline > 0);
        summary.notes.push(format!("Offline proxies were not asked: {offline}."));
    }
}

struct Zones<'a> {
    view: &'a MeshView,
    zones: &'a BTreeMap<String, ZoneTraffic>,
    is_global: bool,
}

impl Zones<'_> {
    fn services(&self, selection: &TrafficSelection) -> Vec<ServiceTraffic> {
        let mut sent = BTreeMap::<Kri, CallTally>::new();
        for calls in self.zones.values().flat_map(|it| &it.callers) {
            if let Some(port) = Kri::parse(&calls.port) {
                sent.entry(port.with_section("")).or_default().add(&calls.tally, 1.0);
            }
        }
        let mut rows = Vec::new();
        for service in selection.services(self.view) {
            let kri = &service.kri;
            let (mut instances, mut received) = (ProxyCoverage::default(), CallTally::default());
            let serving =
                self.zones.iter().filter(|(zone, _)| !self.is_global || kri.zone.is_empty() || *kri.zone == ***zone);
            for (coverage, tally) in serving.filter_map(|(_, traffic)| traffic.received.get(&kri.to_string())) {
                instances.add(*coverage);
                received.add(tally, 1.0);
            }
            let (traffic, measured_at) =
                combine((instances.answered > 0).then_some(received), sent.remove(kri)).unzip();
            rows.push(ServiceTraffic {
                service: self.describe(kri),
                traffic: traffic.map(|it| it.rates()),
                measured_at,
                instances,
            });
        }
        rows.sort_by(|a, b| worst_first(a.traffic.as_ref(), b.traffic.as_ref()));
        rows
    }

    fn edges(&self, list: fn(&ZoneTraffic) -> &Vec<PortCalls>) -> Vec<TrafficEdge> {
        let mut found = BTreeMap::new();
        let weight = |it: &PortCalls| (it.tally.denied, it.tally.refused, it.tally.errors, it.tally.calls());
        for (zone, traffic) in self.zones {
            for calls in list(traffic) {
                let Some(port) = Kri::parse(&calls.port) else { continue };
                let (example, tally) =
                    found.entry((&calls.caller, zone, port.with_section(""))).or_insert((calls, CallTally::default()));
                tally.add(&calls.tally, 1.0);
                if weight(calls) > weight(example) {
                    *example = calls;
                }
            }
        }
        let edges = found.into_iter().map(|((caller, zone, service), (example, tally))| TrafficEdge {
            caller: printable(caller),
            zone: zone.clone(),
            dataplane: example.dataplane.clone(),
            spiffe_id: example.spiffe_id.clone(),
            service: self.describe(&service),
            port: example.port.clone(),
            routed: example.routed,
            proxies: example.proxies,
            traffic: tally.rates(),
        });
        let mut edges: Vec<_> = edges.collect();
        edges.sort_by(|a, b| worst_first(Some(&a.traffic), Some(&b.traffic)));
        edges
    }

    /// A zone can have a service that the global control plane does not know yet.
    fn describe(&self, kri: &Kri) -> TrafficService {
        let known: Option<&Destination> = self.view.destination(kri).map(|it| &**it);
        TrafficService {
            kri: kri.to_string(),
            kind: kri.kind.name.to_owned(),
            name: known.map_or(&kri.name, |it| &it.key.name).to_string(),
            display_name: known.filter(|_| !self.is_global).map_or_else(|| full_name(kri), service_name),
            zone: kri.zone.to_string(),
        }
    }
}

/// Instances see the calls of all callers, also of those outside the sample. Only callers see the calls that never arrive.
fn combine(received: Option<CallTally>, sent: Option<CallTally>) -> Option<(CallTally, MeasuredAt)> {
    let Some(mut tally) = received else { return Some((sent?, MeasuredAt::Callers)) };
    let Some(sent) = sent else { return Some((tally, MeasuredAt::Instances)) };
    tally.retries = sent.retries;
    if sent.errors <= tally.errors && sent.denied <= tally.denied {
        return Some((tally, MeasuredAt::Instances));
    }
    let higher = |a: Option<f64>, b: Option<f64>| if a < b { b } else { a };
    (tally.requests, tally.connections) =
        (higher(tally.requests, sent.requests), higher(tally.connections, sent.connections));
    (tally.errors, tally.denied) = (tally.errors.max(sent.errors), tally.denied.max(sent.denied));
    Some((tally, MeasuredAt::Both))
}

fn worst_first(a: Option<&TrafficRates>, b: Option<&TrafficRates>) -> Ordering {
    let rank = |it: &TrafficRates| {
        (
            it.errors + it.denied.unwrap_or(it.client_errors),
            it.requests.unwrap_or_default() + it.connections.unwrap_or_default(),
        )
    };
    b.map(rank).partial_cmp(&a.map(rank)).unwrap_or(Ordering::Equal)
}
