//! Combines the answers of the zones into the answer to "can these instances be lost?".

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::DrainObstacleReason::{
    self, Gateway, NamedByCallers, NoFailover, NotChecked, OnlyThere, StandbyDenies, StandbyUnreachable,
};
use api_types::{DrainAssessment, DrainObstacle, Excerpt, SurvivorLoad};
use model::kinds::mesh_drain::DrainConf;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneService;
use model::kinds::mesh_service::{MeshService, ServiceState};
use model::kinds::zone::Zone;
use model::labels::{GATEWAY, IS_HEADLESS_SERVICE, ZONE};
use model::registry::{self, DATAPLANE, MESH_DRAIN, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Kri, Resource, input};

use super::paths::{CallPath, DrainChange, ZonePaths};
use crate::explain::full_name;
use crate::namespaced_name;

/// A smaller change of calls per second is a rounding error.
const RATE_MIN: f64 = 1e-6;

/// Why a path does not work.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PathFault {
    /// No ingress accepts connections. The text names the addresses and errors.
    Unreachable(String),
    /// An instance refuses the caller, for this reason.
    Refused(String),
}

/// A path that calls would need, and that does not work.
#[derive(Clone, Debug)]
pub struct BrokenPath {
    /// The zone of the caller.
    pub from: String,
    pub path: CallPath,
    pub fault: PathFault,
}

/// A drain that applies to nothing, probably because of a typo.
#[derive(Debug, thiserror::Error)]
#[error("nothing in the mesh matches {subject}{hint}")]
pub struct UnmatchedDrain {
    subject: String,
    hint: String,
}

/// The answers of the zones about a change.
pub struct DrainFacts<'a> {
    pub change: &'a DrainChange,
    /// The MeshServices, MeshMultiZoneServices, Dataplanes and MeshDrains of the mesh that the asking control plane has, and its Zones.
    pub resources: Vec<&'a Arc<Resource>>,
    pub answers: BTreeMap<String, ZonePaths>,
    pub broken: Vec<BrokenPath>,
    /// The zones that did not answer, with the reason.
    pub silent: BTreeMap<String, String>,
}

/// The callers of each obstacle, by its reason, subject and message.
type Obstacles = BTreeMap<(DrainObstacleReason, String, String), BTreeSet<String>>;

impl DrainFacts<'_> {
    /// The obstacles and the loads.
    ///
    /// # Errors
    /// If the drain applies to no service and no proxy.
    pub fn assess(&self) -> Result<DrainAssessment, UnmatchedDrain> {
        let drain = &self.change.drain;
        let drained = self.list_drained();
        let has_proxies = drain.service.is_none() && self.list_kind(DATAPLANE).any(|it| self.is_drained_proxy(it));
        if drained.is_empty() && !has_proxies && !self.change.is_undrain {
            return Err(UnmatchedDrain { subject: drain.to_string(), hint: self.suggest_name() });
        }
        let mut obstacles = Obstacles::new();
        self.add_broken_paths(&mut obstacles);
        if !self.change.is_undrain {
            self.add_stranded_calls(&drained, &mut obstacles);
            self.add_gateways(&mut obstacles);
        }
        let obstacles = obstacles.into_iter().map(|((reason, subject, message), callers)| DrainObstacle {
            reason,
            subject,
            callers: Excerpt::new(callers),
            message,
        });
        Ok(DrainAssessment {
            subject: drain.to_string(),
            services: drained.len(),
            obstacles: obstacles.collect(),
            loads: self.list_loads(),
            notes: Vec::from_iter(
                self.silent
                    .iter()
                    .filter(|(zone, _)| self.may_be_off(zone))
                    .map(|(zone, why)| format!("The callers in zone {zone} are not included: {why}.")),
            ),
        })
    }

    /// Whether a zone is drained after the change, so that no calls move there.
    fn may_be_off(&self, zone: &str) -> bool {
        let DrainChange { drain, is_undrain } = self.change;
        if drain.zone.as_deref() == Some(zone) {
            return !is_undrain;
        }
        self.is_stored_as_drained(zone)
    }

    fn is_disabled(&self, name: &str) -> bool {
        let zone = self.list_kind(registry::ZONE).find(|zone| *zone.key.name == *name);
        zone.and_then(Resource::spec::<Zone>).is_some_and(|zone| !zone.is_enabled())
    }

    /// Whether a stored drain moves all calls away from a zone, unless the change ends or replaces that drain.
    fn is_stored_as_drained(&self, zone: &str) -> bool {
        let mut stored =
            self.list_kind(MESH_DRAIN).filter(|it| it.label(ZONE).is_none()).filter_map(DrainConf::from_policy);
        stored.any(|it| empties_zone(it, zone) && !it.has_same_instances(&self.change.drain))
    }

    fn list_kind(&self, kind: model::Kind) -> impl Iterator<Item = &Resource> {
        self.resources.iter().map(|it| &***it).filter(move |it| it.key.kind == kind)
    }

    fn is_drained_proxy(&self, dataplane: &Resource) -> bool {
        self.change.drain.has_instance(dataplane.label(ZONE).unwrap_or_default(), &dataplane.meta.labels)
    }

    /// The MeshServices with drained instances, each with the names under which callers reach it, and with whether the service has no
    /// other ready instance in any zone.
    fn list_drained(&self) -> Vec<(Kri, Vec<Kri>, bool)> {
        let drain = &self.change.drain;
        let mut drained = Vec::new();
        let mut remaining = BTreeSet::new();
        let multi_zone = Vec::from_iter(self.list_kind(MESH_MULTI_ZONE_SERVICE));
        for service in self.list_kind(MESH_SERVICE).filter(|it| it.label(IS_HEADLESS_SERVICE) != Some("true")) {
            let kri = Kri::from_resource(service);
            let parents = list_parents(service, &multi_zone);
            let is_available = service.spec::<MeshService>().is_some_and(|it| it.state == ServiceState::Available);
            let counts = self.answers.get(&*kri.zone).and_then(|zone| zone.instances.get(&namespaced_name(&kri)));
            let is_whole =
                drain.whole_zone() == Some(&*kri.zone) && parents.iter().chain([&kri]).any(|it| drain.has_service(it));
            let is_standby = drain.zone.as_ref().is_some_and(|zone| *zone != *kri.zone);
            let takes_calls = !(is_standby && (self.is_disabled(&kri.zone) || self.is_stored_as_drained(&kri.zone)));
            let keeps_some = is_available
                && takes_calls
                && !is_whole
                && counts.is_none_or(|[before, after]| *after > 0 || *before == 0);
            if keeps_some {
                remaining.extend(parents.iter().map(full_name).chain([namespaced_name(&kri)]));
            }
            if is_whole || counts.is_some_and(|[before, after]| after < before) {
                drained.push((kri, parents, is_available));
            }
        }
        for (kri, parents, is_last) in &mut drained {
            *is_last &=
                !parents.iter().map(full_name).chain([namespaced_name(kri)]).any(|name| remaining.contains(&name));
        }
        drained
    }

    fn suggest_name(&self) -> String {
        let drain = &self.change.drain;
        let services = Vec::from_iter(self.list_kind(MESH_SERVICE).map(Kri::from_resource));
        let zones = BTreeSet::from_iter(services.iter().map(|it| &*it.zone));
        let names = services.iter().map(|it| &*it.name);
        match (drain.zone.as_deref().filter(|zone| !zones.contains(zone)), &drain.service) {
            (Some(zone), _) => input::did_you_mean(input::nearest(zone, zones)),
            (None, Some(service)) => input::did_you_mean(input::nearest(service, names.filter(|name| name != service))),
            (None, None) => String::new(),
        }
    }

    fn add_broken_paths(&self, obstacles: &mut Obstacles) {
        for BrokenPath { from, path, fault } in &self.broken {
            let CallPath { caller, service, zone, .. } = path;
            let obstacle = match fault {
                PathFault::Unreachable(why) => {
                    let message = format!(
                        "Calls would move to zone {zone}, but the control plane of zone {from} cannot reach it: {why}."
                    );
                    (StandbyUnreachable, zone.clone(), message)
                }
                PathFault::Refused(why) => {
                    (StandbyDenies, service.clone(), format!("Calls would move to zone {zone}, and fail there: {why}."))
                }
            };
            obstacles.entry(obstacle).or_default().insert(format!("{caller}@{from}"));
        }
        for (zone, why) in self.silent.iter().filter(|(zone, _)| !self.may_be_off(zone)) {
            let message = format!("Its callers and permissions are unknown, because it did not answer: {why}.");
            obstacles.entry((NotChecked, zone.clone(), message)).or_default();
        }
    }

    fn add_stranded_calls(&self, drained: &[(Kri, Vec<Kri>, bool)], obstacles: &mut Obstacles) {
        const ONLY_THERE: &str =
            "It has no ready instance elsewhere: start some in another zone that is neither drained nor disabled.";
        // The MeshServices with drained instances, by zone and by the names that callers use.
        let mut by_name = BTreeMap::new();
        for (kri, parents, is_last) in drained {
            by_name.extend(
                parents.iter().chain([kri]).map(|name| ((&*kri.zone, full_name(name)), (full_name(kri), *is_last))),
            );
            if *is_last {
                obstacles.entry((OnlyThere, full_name(kri), ONLY_THERE.to_owned())).or_default();
            }
        }
        // The callers in a lost zone are lost with it.
        let lost_zone = self.change.drain.whole_zone().filter(|_| self.change.drain.service.is_none());
        for (from, answer) in self.answers.iter().filter(|(from, _)| Some(from.as_str()) != lost_zone) {
            for (CallPath { caller, service, zone, .. }, is_excluding) in &answer.stranded {
                let Some((member, is_last)) = by_name.get(&(&**zone, service.clone())) else { continue };
                let (reason, subject, message) = if *is_last {
                    (OnlyThere, member, ONLY_THERE)
                } else if member == service {
                    (
                        NamedByCallers,
                        member,
                        "Callers or routes name this zone: let them call a MeshMultiZoneService (`@any`).",
                    )
                } else if *is_excluding {
                    (
                        NoFailover,
                        service,
                        "A MeshLoadBalancingStrategy or a route excludes its other zones: allow the failover.",
                    )
                } else {
                    (
                        NoFailover,
                        service,
                        "Its other zones are drained, or have no zone ingress: see `kumactl explain request`.",
                    )
                };
                obstacles
                    .entry((reason, subject.clone(), message.to_owned()))
                    .or_default()
                    .insert(format!("{caller}@{from}"));
            }
        }
    }

    fn add_gateways(&self, obstacles: &mut Obstacles) {
        let instances = self.list_kind(DATAPLANE).filter(|_| self.change.drain.service.is_none());
        let mut has_others = BTreeMap::<_, bool>::new();
        for (name, dataplane) in instances.filter_map(|dataplane| Some((dataplane.label(GATEWAY)?, dataplane))) {
            *has_others.entry(name).or_default() |= !self.is_drained_proxy(dataplane);
        }
        for (name, _) in has_others.into_iter().filter(|(_, has_others)| !has_others) {
            let message = "The gateway has no instance elsewhere: start one, and send its clients there.";
            obstacles.entry((Gateway, name.to_owned(), message.to_owned())).or_default();
        }
    }

    fn list_loads(&self) -> Vec<SurvivorLoad> {
        let mut sums = BTreeMap::<_, [f64; 2]>::new();
        for (service, zones) in self.answers.values().flat_map(|answer| &answer.rates) {
            for (zone, [before, after]) in zones {
                let sum = sums.entry((service, zone)).or_default();
                *sum = [sum[0] + before, sum[1] + after];
            }
        }
        let loads = sums.into_iter().map(|((service, zone), [before, calls_after])| {
            let counts = self.answers.get(zone).and_then(|answer| answer.instances.get(service)).copied();
            let [total, remaining] = counts
                .map(|[total, rest]| [total, if self.change.is_undrain { total } else { rest }])
                .unwrap_or([1, 1]);
            let calls_before =
                if remaining > 0 { before * f64::from(remaining) / f64::from(total) } else { calls_after };
            SurvivorLoad {
                service: service.clone(),
                zone: zone.clone(),
                instances: counts.map(|_| remaining),
                calls_before,
                calls_after,
            }
        });
        let mut loads = Vec::from_iter(loads.filter(|load| load.calls_after > load.calls_before + RATE_MIN));
        loads.sort_by(|a, b| (b.calls_after - b.calls_before).total_cmp(&(a.calls_after - a.calls_before)));
        loads
    }
}

/// Whether a drain moves all calls away from a zone.
fn empties_zone(drain: &DrainConf, zone: &str) -> bool {
    drain.whole_zone() == Some(zone) && drain.service.is_none() && drain.moved_percent() == 100
}

/// The MeshMultiZoneServices among `multi_zone` that select a MeshService.
fn list_parents(service: &Resource, multi_zone: &[&Resource]) -> Vec<Kri> {
    let selects = |it: &&Resource| {
        it.spec::<MeshMultiZoneService>().is_some_and(|it| it.selector.mesh_service.matches(&service.meta.labels))
    };
    multi_zone.iter().copied().filter(selects).map(Kri::from_resource).collect()
}
