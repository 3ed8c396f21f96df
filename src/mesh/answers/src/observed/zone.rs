//! What one zone contributes to generated permissions.

use std::collections::{BTreeMap, BTreeSet};

use api_types::PolicyField;
use serde::{Deserialize, Serialize};
use traffic::{CallerHistory, PortSection, WorkloadPort, has_identity};
use xds::MeshView;
use xds::view::Details;

use super::ports::{PortInstances, Reach, index_ports, to_timestamp};

const EXAMPLES_MAX: usize = 5;

/// Whether a proxy tells who calls it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerReporting {
    Active,
    Offline,
    /// It runs Kuma's `kuma-dp` or an older release.
    Unsupported,
}

/// The callers of the servers in one zone. Zones send it to their global control plane.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ZoneCallers {
    /// Why callers may be missing, as sentences.
    pub gaps: Vec<String>,
    pub(super) since: Option<u32>,
    pub(super) ports: Vec<ReviewedPort>,
    /// The items of `allow` that match a caller at some port, and those that match none.
    pub(super) used: BTreeSet<PolicyField>,
    pub(super) unused: BTreeSet<PolicyField>,
}

/// A port, with the last call of each caller.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReviewedPort {
    pub(super) port: WorkloadPort,
    /// Whether a MeshMultiZoneService leads to it.
    pub(super) is_multizone: bool,
    pub(super) callers: BTreeMap<String, u32>,
    /// Those that must get no permission, because it could allow more than the current ones do.
    pub(super) restricted: BTreeMap<String, u32>,
    /// The [`FailoverCallers`] that may get a permission here.
    pub(super) accepted: BTreeSet<String>,
}

/// The callers of ports behind multizone services, from all zones. Each zone decides which of them it accepts.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct FailoverCallers(Vec<(WorkloadPort, Vec<String>)>);

impl FailoverCallers {
    /// `None` if there are none.
    pub fn collect<'a>(zones: impl Iterator<Item = &'a ZoneCallers>) -> Option<Self> {
        let ports = zones.flat_map(|zone| &zone.ports).filter(|it| it.is_multizone && !it.callers.is_empty());
        let all = Vec::from_iter(ports.map(|it| (it.port.clone(), it.callers.keys().cloned().collect())));
        (!all.is_empty()).then_some(Self(all))
    }
}

/// Compares the callers in a mesh with its permissions. `reporting` takes the name of a Dataplane.
pub fn review_callers(
    view: &MeshView,
    mut history: CallerHistory,
    failover: &FailoverCallers,
    reporting: impl Fn(&str) -> CallerReporting,
) -> ZoneCallers {
    let mut ports = index_ports(view);
    let since = history.ports.values().map(|callers| callers.since).min();
    let mut zone = ZoneCallers { gaps: describe_silent(&ports, reporting), since, ..ZoneCallers::default() };
    zone.gaps.extend(history.lost_until.map(|time| {
        format!(
            "Callers until {} were lost, because there were too many or their record was damaged.",
            to_timestamp(time)
        )
    }));
    let members = view
        .destinations()
        .flat_map(|it| if let Details::MultiZone(members) = &it.details { &members[..] } else { &[] });
    let members: BTreeSet<_> = members.collect();
    // A workload may be scaled to zero.
    for port in history.ports.keys() {
        ports.entry(port.clone()).or_default();
    }
    for (port, instances) in &ports {
        let calls = history.ports.remove(port).map(|it| it.last_calls).unwrap_or_default();
        if calls.is_empty() && port.section == PortSection::OtherPorts {
            continue;
        }
        let identities: Vec<_> = calls.keys().flat_map(|caller| instances.list_identities(caller)).collect();
        for grant in instances.access.iter().flat_map(|(_, grants)| grants).filter(|it| !it.is_audit) {
            let is_used = identities.iter().any(|caller| caller.matches(&grant.callers) == Some(true));
            if is_used { &mut zone.used } else { &mut zone.unused }.insert(grant.field.clone());
        }
        let opened = Vec::from_iter(ports.iter().filter(|(other, _)| opens(port, other)).map(|(_, it)| it));
        // Without an instance, the current permissions of the port are unknown.
        let is_allowed = |caller: &str| {
            !instances.list_reach(caller, |_| true).is_empty() && opened.iter().all(|it| is_open_to(it, caller))
        };
        let elsewhere = failover.0.iter().filter(|(of, _)| of == port).flat_map(|(_, callers)| callers);
        let accepted = elsewhere.filter(|it| is_allowed(it)).cloned().collect();
        let (callers, restricted) = calls.into_iter().partition(|(it, _)| !has_identity(it) || is_allowed(it));
        let is_multizone = instances.services.keys().any(|kri| members.contains(&kri.with_section("")));
        zone.ports.push(ReviewedPort { port: port.clone(), is_multizone, callers, restricted, accepted });
    }
    zone
}

/// Whether the permission for `port` also applies to `other`.
fn opens(port: &WorkloadPort, other: &WorkloadPort) -> bool {
    (port.section == other.section || port.section == PortSection::OtherPorts)
        && port.labels.iter().all(|(key, value)| other.labels.get(key) == Some(value))
}

/// Whether all requests of a caller are allowed, and no `allow` is meant to limit them after audit mode.
fn is_open_to(instances: &PortInstances<'_>, caller: &str) -> bool {
    instances.list_reach(caller, |_| true).iter().all(|reach| *reach == Reach::Whole)
        && !instances.list_reach(caller, |grant| !grant.is_audit).contains(&Reach::SomeRequests)
}

/// Names the proxies whose callers are unknown. One that is offline counts only if all instances of its port are.
fn describe_silent(
    ports: &BTreeMap<WorkloadPort, PortInstances<'_>>,
    reporting: impl Fn(&str) -> CallerReporting,
) -> Vec<String> {
    let names: BTreeSet<_> = ports.values().flat_map(|port| &port.dataplanes).copied().collect();
    let states: BTreeMap<_, _> = names.iter().map(|name| (*name, reporting(name))).collect();
    let is = |name: &str, state| states.get(name) == Some(&state);
    let unsupported: BTreeSet<_> = names.iter().filter(|name| is(name, CallerReporting::Unsupported)).collect();
    let of_services =
        ports.iter().filter(|(port, _)| port.section != PortSection::OtherPorts).map(|(_, it)| &it.dataplanes);
    let offline = of_services.filter(|names| names.iter().all(|name| is(name, CallerReporting::Offline)));
    let groups = [
        (unsupported, "Proxies report no callers until their kuma-dp is upgraded"),
        (offline.flatten().collect(), "Proxies are offline, so their recent callers are unknown"),
    ];
    let sentences = groups.into_iter().filter(|(names, _)| !names.is_empty()).map(|(names, problem)| {
        let examples = Vec::from_iter(names.iter().take(EXAMPLES_MAX).map(|name| **name)).join(", ");
        format!("{problem}: {}, such as {examples}.", names.len())
    });
    sentences.collect()
}
