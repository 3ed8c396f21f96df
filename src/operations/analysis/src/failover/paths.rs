//! One zone's part of an assessment: where its callers send their calls, where they would send them, and which instances would remain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use call_stats::{PortSnapshot, SeriesSubject, UnixSeconds};
use model::kinds::mesh_drain::{DrainConf, MeshDrain};
use model::registry::{MESH_DRAIN, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Change, Key, Kri, Meta, Resource, Spec, Timestamp};
use serde::{Deserialize, Serialize};
use xds::MeshView;
use xds::policies::destinations::Destinations;
use xds::policies::locality::{PlannedZone, ZoneRole};
use xds::view::{DataplaneEntry, PortEndpoints};

use crate::callers::{is_zone_proxy, workload};
use crate::explain::{ArrivingCall, full_name};
use crate::namespaced_name;

/// A smaller change of a share is a rounding error.
const CHANGE_MIN: f64 = 1e-6;

/// The calls per second by calling workload and port. A pair that has had no calls lately has the rate 0.
#[derive(Debug, Default)]
pub struct SeenCalls(BTreeMap<String, BTreeMap<Kri, f64>>);

impl SeenCalls {
    /// Adds the pairs with successful calls in some sums. With the length of their window, they also give the rates. Of several
    /// windows, the highest rate counts.
    pub fn add(&mut self, ports: &[PortSnapshot], window_s: Option<UnixSeconds>) {
        let mut rates = BTreeMap::<_, f64>::new();
        for snapshot in ports {
            let Some(port) = Kri::parse(&snapshot.port.service).map(|it| it.with_section(&snapshot.port.section))
            else {
                continue;
            };
            for (subject, timeline) in snapshot.series.iter().filter(|(subject, _)| !subject.is_direct()) {
                let SeriesSubject::Caller(caller, _) = subject else { continue };
                let tally = timeline.sum_since(0);
                if tally.calls() + tally.open_connections as f64 > tally.failed(|cause| cause.is_denial()) {
                    let rate = rates.entry((&caller.name, port.clone())).or_default();
                    *rate += window_s.map_or(0.0, |seconds| tally.calls() / f64::from(seconds.max(1)));
                }
            }
        }
        for ((caller, port), rate) in rates {
            let highest = self.0.entry(caller.clone()).or_default().entry(port).or_default();
            *highest = highest.max(rate);
        }
    }

    /// One proxy of each workload with each port that it has called, or that is among its outbounds, and with the rate.
    fn list<'a>(&self, view: &'a MeshView) -> Vec<(&'a DataplaneEntry, &'a PortEndpoints, f64)> {
        let mut pairs = Vec::new();
        let samples = view.sample_workloads(|entry| !is_zone_proxy(entry));
        for (name, entry) in BTreeMap::from_iter(samples.into_iter().map(|entry| (workload(entry), &**entry))) {
            let declared =
                (!entry.spec.outbounds().is_empty()).then(|| view.reachable_ports(entry)).into_iter().flatten();
            let mut rates = BTreeMap::from_iter(declared.map(|(service, port)| (service.port_kri(port), 0.0)));
            rates.extend(self.0.get(&name).cloned().unwrap_or_default());
            let in_mesh =
                rates.into_iter().filter(|(port, _)| [MESH_SERVICE, MESH_MULTI_ZONE_SERVICE].contains(&port.kind));
            pairs.extend(in_mesh.filter_map(|(port, rate)| Some((entry, &**view.port(&port)?, rate))));
        }
        pairs
    }
}

/// The calls of one workload to the instances of a service in one zone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallPath {
    /// `workload[.namespace]`.
    pub caller: String,
    /// `name[.namespace]@zone`, or `name[.namespace]@any`.
    pub service: String,
    /// The zone of the instances.
    pub zone: String,
    pub call: ArrivingCall,
}

impl CallPath {
    fn new(view: &MeshView, caller: &DataplaneEntry, port: &PortEndpoints, zone: &str) -> Self {
        let call = ArrivingCall::from_caller(view, caller, &port.port);
        Self { caller: workload(caller), service: full_name(&port.port.kri), zone: zone.to_owned(), call }
    }
}

/// A drain to try out, or its end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DrainChange {
    pub drain: DrainConf,
    /// Whether the stored drains of the same instances are deleted.
    pub is_undrain: bool,
}

/// The answer of one zone.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ZonePaths {
    /// The paths that would get calls which they do not have now.
    pub needed: BTreeSet<CallPath>,
    /// The paths to drained instances that would keep calls, each with whether a policy or route excludes another zone.
    pub(super) stranded: BTreeSet<(CallPath, bool)>,
    /// The calls per second of its callers now and after the change, by MeshService and zone.
    pub(super) rates: BTreeMap<String, BTreeMap<String, [f64; 2]>>,
    /// For each of its MeshServices, the number of ready instances now and after the change.
    pub(super) instances: BTreeMap<String, [u32; 2]>,
}

/// The paths that the callers of this zone use only if others fail.
pub fn list_standby_paths(view: &MeshView, seen: &SeenCalls) -> ZonePaths {
    let mut needed = BTreeSet::new();
    for (caller, port, _) in
        seen.list(view).into_iter().filter(|(_, it, _)| it.port.kri.kind == MESH_MULTI_ZONE_SERVICE)
    {
        let zones = view
            .list_zone_clusters(caller, &port.port)
            .into_iter()
            .flat_map(|(name, _)| view.plan_zones(caller, &name));
        let standbys = zones.filter(|zone| zone.role == ZoneRole::Standby);
        needed.extend(standbys.map(|zone| CallPath::new(view, caller, port, &zone.name)));
    }
    ZonePaths { needed, ..ZonePaths::default() }
}

/// How a change would move the calls of the callers of this zone.
pub fn list_drain_paths(view: &MeshView, seen: &SeenCalls, change: &DrainChange) -> ZonePaths {
    let after = view.fold(&change.list_writes(view)).0;
    let mut paths = ZonePaths { instances: count_instances(view, &change.drain), ..ZonePaths::default() };
    for (caller, port, rate) in seen.list(view) {
        let clusters = view.list_zone_clusters(caller, &port.port);
        let total: f64 = clusters.iter().map(|(_, weight)| f64::from(*weight)).sum();
        for (cluster, weight) in &clusters {
            let [old, new] = [view, &after].map(|view| view.plan_zones(caller, cluster));
            let is_excluding = new.iter().any(|zone| zone.role == ZoneRole::Excluded);
            for PlannedZone { name, share, has_stranded_calls, .. } in &new {
                let previous = old.iter().find(|zone| zone.name == *name).map_or(0.0, |zone| zone.share);
                if *share > previous + CHANGE_MIN {
                    paths.needed.insert(CallPath::new(view, caller, port, name));
                }
                // The calls of a lost zone can only move to another drained one.
                let drained_zone = change.drain.zone.as_ref().unwrap_or(name);
                if *has_stranded_calls && (drained_zone == name || *share > previous + CHANGE_MIN) {
                    paths.stranded.insert((CallPath::new(view, caller, port, drained_zone), is_excluding));
                }
                let rates = paths.rates.entry(name_member(view, &port.port.kri, name)).or_default();
                let sums = rates.entry(name.clone()).or_default();
                sums[0] += rate * previous * f64::from(*weight) / total;
                sums[1] += rate * share * f64::from(*weight) / total;
            }
        }
    }
    paths
}

impl DrainChange {
    /// A drain replaces the stored ones of the same instances, so a smaller percentage returns calls.
    fn list_writes(&self, view: &MeshView) -> Vec<Change> {
        let is_same =
            |it: &&Arc<Resource>| DrainConf::from_policy(it).is_some_and(|it| it.has_same_instances(&self.drain));
        let stored = view.list_kind(MESH_DRAIN).filter(is_same);
        let deletions = stored.map(|it| Change { key: it.key.clone(), before: Some(Arc::clone(it)), after: None });
        // No stored policy has this name.
        let key = Key::new(MESH_DRAIN, view.mesh(), "_assessed");
        let spec = Spec::from_typed(MeshDrain { target_ref: None, default: self.drain.clone() }).ok();
        let creation = spec.filter(|_| !self.is_undrain).map(|spec| {
            let after = Resource { key: key.clone(), meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None };
            Change { key, before: None, after: Some(Arc::new(after)) }
        });
        deletions.chain(creation).collect()
    }
}

/// The MeshService that takes the calls to a service in a zone, as `name[.namespace]`.
fn name_member(view: &MeshView, service: &Kri, zone: &str) -> String {
    let member = view.list_members(service).iter().find(|member| *member.zone == *zone);
    namespaced_name(member.unwrap_or(service))
}

fn count_instances(view: &MeshView, drain: &DrainConf) -> BTreeMap<String, [u32; 2]> {
    let services = view.destinations().filter(|service| service.is_local && service.key.kind == MESH_SERVICE);
    let counts = services.filter_map(|service| {
        let ready = &view.endpoints_of(&service.key)?.ports.first()?.endpoints.endpoints;
        let is_drained =
            |tags| view.is_drained_service(drain, &service.kri) && drain.has_instance(&view.settings().zone, tags);
        let counts = [ready.len(), ready.iter().filter(|endpoint| !is_drained(&endpoint.tags)).count()];
        Some((namespaced_name(&service.kri), counts.map(|count| u32::try_from(count).unwrap_or(u32::MAX))))
    });
    counts.collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use call_stats::{CallTally, CallingWorkload, PASSTHROUGH, ReportedPort, TimeBucket, Timeline};

    use super::*;

    #[test]
    fn calls_to_the_address_of_an_instance_are_not_counted_because_no_drain_moves_them() {
        let port = |service: &str, section: &str| {
            Arc::new(ReportedPort { service: service.to_owned(), section: section.into(), mesh: "m".into() })
        };
        for (called, expected) in [(None, vec!["web"]), (Some(port(PASSTHROUGH, "10.0.0.2:80")), vec![])] {
            let caller = Arc::new(CallingWorkload { name: "web".to_owned(), services: Vec::new() });
            let tally = CallTally { connections: 1, ..CallTally::default() };
            let timeline = Timeline(vec![TimeBucket { tally, ..TimeBucket::default() }]);
            let series = vec![(SeriesSubject::Caller(caller, called), timeline)];
            let mut seen = SeenCalls::default();
            seen.add(&[PortSnapshot { series, ..PortSnapshot::new(port("kri_msvc_m___db_", "80")) }], None);
            assert_eq!(Vec::from_iter(seen.0.keys()), expected);
        }
    }
}
