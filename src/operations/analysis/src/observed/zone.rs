//! What one zone contributes to generated permissions.

use std::collections::{BTreeMap, BTreeSet};

use api_types::PolicyField;
use call_stats::{CallerHistory, PortSection, UnixSeconds, WorkloadPort, has_identity};
use serde::{Deserialize, Serialize};
use xds::MeshView;
use xds::view::Details;

use super::ports::{PortInstances, Reach, accept_claims, index_ports, to_timestamp};
use crate::permissions::identity_of;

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
    pub(super) since: Option<UnixSeconds>,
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
    pub(super) callers: BTreeMap<String, UnixSeconds>,
    /// Those that must get no permission, because it could allow more than the current ones do.
    pub(super) restricted: BTreeMap<String, UnixSeconds>,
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

    fn group_by_port(&self) -> BTreeMap<&WorkloadPort, Vec<&String>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        self.0.iter().for_each(|(port, callers)| groups.entry(port).or_default().extend(callers));
        groups
    }
}

/// Compares the callers in a mesh with its permissions. `reporting` takes the name of a Dataplane.
pub fn review_callers(
    view: &MeshView,
    mut history: CallerHistory,
    failover: &FailoverCallers,
    reporting: impl Fn(&str) -> CallerReporting,
) -> ZoneCallers {
    let ports = index_ports(view, &xds::Touched::All);
    let by_label = PortsByLabel::new(&ports);
    // A proxy speaks only for its own identity. Its other claims remain ports without an instance, which get no permission.
    accept_claims(&mut history, |port, id| {
        let mut instances = by_label.list_opened(port).into_iter().flat_map(|it| &it.dataplanes);
        instances.all(|name| view.dataplane(name).and_then(|it| identity_of(view, it)).is_some_and(|own| own == id))
    });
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
    let all: BTreeSet<_> = ports.keys().chain(history.ports.keys()).cloned().collect();
    let no_instances = PortInstances::default();
    let failover = failover.group_by_port();
    for port in &all {
        let instances = ports.get(port).unwrap_or(&no_instances);
        let calls = history.ports.remove(port).map(|it| it.last_calls).unwrap_or_default();
        if calls.is_empty() && port.section == PortSection::OtherPorts {
            continue;
        }
        let identities: Vec<_> = calls.keys().flat_map(|caller| instances.list_identities(caller)).collect();
        for grant in instances.access.iter().flat_map(|(_, grants)| grants).filter(|it| !it.is_audit) {
            let is_used = identities.iter().any(|caller| caller.matches(&grant.callers) == Some(true));
            if is_used { &mut zone.used } else { &mut zone.unused }.insert(grant.field.clone());
        }
        let opened = by_label.list_opened(port);
        // Without an instance, the current permissions of the port are unknown.
        let is_allowed = |caller: &str| {
            !instances.list_reach(caller, |_| true).is_empty() && opened.iter().all(|it| is_open_to(it, caller))
        };
        let elsewhere = failover.get(port).into_iter().flatten().copied();
        let accepted = elsewhere.filter(|it| is_allowed(it)).cloned().collect();
        let (callers, restricted) = calls.into_iter().partition(|(it, _)| !has_identity(it) || is_allowed(it));
        let is_multizone = instances.services.keys().any(|kri| members.contains(&kri.with_section("")));
        zone.ports.push(ReviewedPort { port: port.clone(), is_multizone, callers, restricted, accepted });
    }
    zone
}

/// The ports by each of their labels.
struct PortsByLabel<'a>(BTreeMap<(&'a String, &'a String), Vec<IndexedPort<'a>>>);

type IndexedPort<'a> = (&'a WorkloadPort, &'a PortInstances<'a>);

impl<'a> PortsByLabel<'a> {
    fn new(ports: &'a BTreeMap<WorkloadPort, PortInstances<'a>>) -> Self {
        let mut index = BTreeMap::<_, Vec<_>>::new();
        for entry @ (port, _) in ports {
            port.labels.iter().for_each(|label| index.entry(label).or_default().push(entry));
        }
        Self(index)
    }

    /// The ports to which the permission for this one applies.
    fn list_opened(&self, port: &'a WorkloadPort) -> Vec<&'a PortInstances<'a>> {
        let candidates = port.labels.iter().map(|label| self.0.get(&label)).min_by_key(|it| it.map(Vec::len)).flatten();
        candidates.into_iter().flatten().filter(|(other, _)| opens(port, other)).map(|(_, it)| *it).collect()
    }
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
