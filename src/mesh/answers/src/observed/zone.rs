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
    /// Those that must get no permission, because it would allow more than the current ones do.
    pub(super) restricted: BTreeMap<String, u32>,
}

/// Compares the callers in a mesh with its permissions. `reporting` takes the name of a Dataplane.
pub fn review_callers(
    view: &MeshView,
    mut history: CallerHistory,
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
    for (port, instances) in ports {
        let calls = history.ports.remove(&port).map(|it| it.last_calls).unwrap_or_default();
        if calls.is_empty() && port.section == PortSection::OtherPorts {
            continue;
        }
        let identities: Vec<_> = calls.keys().flat_map(|caller| instances.list_identities(caller)).collect();
        for grant in instances.access.iter().flat_map(|(_, grants)| grants).filter(|it| !it.is_audit) {
            let is_used = identities.iter().any(|caller| caller.matches(&grant.callers) == Some(true));
            if is_used { &mut zone.used } else { &mut zone.unused }.insert(grant.field.clone());
        }
        let is_allowed =
            |caller: &str| instances.list_reach(caller, |_| true).iter().all(|reach| *reach == Reach::Whole);
        let (callers, restricted) = calls.into_iter().partition(|(it, _)| !has_identity(it) || is_allowed(it));
        let is_multizone = instances.services.keys().any(|kri| members.contains(&kri.with_section("")));
        zone.ports.push(ReviewedPort { port, is_multizone, callers, restricted });
    }
    zone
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
