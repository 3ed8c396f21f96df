//! The part of `/check` about the zones that calls would fail over to.

use std::collections::{BTreeMap, BTreeSet};

use analysis::failover::{BrokenPath, PathFault};
use api_types::checks::Finding;
use futures::future::join_all;
use model::kinds::zone::Zone;
use model::registry::{MESH_MULTI_ZONE_SERVICE, ZONE};
use rbac::MeshFilter;
use store::State;

use super::paths::{ExaminedPaths, FailoverExaminer, PathsQuestion};

api_types::declare_codes! {
    pub(crate) const CODES;
    ZONE_DISABLED = Warning "ZoneDisabled":
        "a zone is disabled, so other zones cannot call its services",
        "set `enabled: true` in its Zone; to move calls away without failing any, use `kumactl drain zone` instead",
        "operate/zones.md#disable-or-remove-a-zone";
    STANDBY_UNREACHABLE = Warning "StandbyUnreachable":
        "a control plane cannot connect to the ingress of a zone that its callers would fail over to",
        "check that the ingress runs, and that firewalls allow its port from the other zones, including their control planes",
        "tasks/regions/failover.md#check-the-standbys";
    STANDBY_DENIES = Warning "StandbyDenies":
        "the instances that a caller would fail over to would refuse it",
        "allow the caller in that zone too, or exclude the zone with `crossZone.failover`; `kumactl explain request` names the rule",
        "tasks/regions/failover.md#check-the-standbys";
}

/// A message names this many callers.
const CALLERS_MAX: usize = 3;

impl FailoverExaminer {
    /// The zones that are disabled, and the standbys that are unreachable or would refuse a caller. Zones that do not answer are left
    /// to the other checks.
    pub(crate) async fn check_standbys(&self, state: &State, meshes: &MeshFilter) -> Vec<Finding> {
        let with_failover = state.first_in_each_mesh(MESH_MULTI_ZONE_SERVICE).map(|first| first.mesh.to_string());
        let checks = with_failover.filter(|mesh| meshes.contains(mesh)).map(async |mesh| {
            let examined = self.examine_paths(state, PathsQuestion { mesh: mesh.clone(), change: None }).await;
            check_paths(&mesh, &examined)
        });
        let zones = state.list_kind(ZONE).filter(|_| self.site.zone().is_none());
        let disabled = zones.filter(|zone| zone.spec::<Zone>().is_some_and(|it| !it.is_enabled())).map(|zone| {
            let message = "it is disabled, so calls from other zones to its services fail or go elsewhere";
            Finding::new(ZONE_DISABLED, message).about(ZONE, "", &zone.key.name)
        });
        join_all(checks).await.into_iter().flatten().chain(disabled).collect()
    }
}

/// Findings about the same resource would be merged into one, so these name none.
fn check_paths(mesh: &str, examined: &ExaminedPaths) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (from, probes) in &examined.probes {
        for (zone, failed) in probes {
            let effect = if failed.are_all { "a failover to it would fail" } else { "its other ingresses work" };
            let message =
                format!("in mesh {mesh}, the ingress of zone {zone} is unreachable at {}, and {effect}", failed.errors);
            findings.push(Finding::new(STANDBY_UNREACHABLE, message).in_zone(from).in_mesh(mesh));
        }
    }
    let mut refused = BTreeMap::<_, BTreeSet<_>>::new();
    for BrokenPath { from, path, fault } in &examined.broken {
        if let PathFault::Refused(why) = fault {
            refused.entry((&path.service, &path.zone, why)).or_default().insert(format!("{}@{from}", path.caller));
        }
    }
    for ((service, zone, why), callers) in refused {
        let callers = model::names::list_first(callers, CALLERS_MAX);
        let message = format!("in mesh {mesh}, the calls from {callers} to {service} would fail in zone {zone}: {why}");
        findings.push(Finding::new(STANDBY_DENIES, message).in_mesh(mesh));
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn unreachable_standbys_are_reported_and_refused_callers_are_listed_together() {
        let refuse = |caller| BrokenPath {
            from: "east".to_owned(),
            path: from_value(json!({"caller": caller, "service": "db@any", "zone": "west", "call": {"port": "80"}}))
                .unwrap(),
            fault: PathFault::Refused("no permission".to_owned()),
        };
        let examined = ExaminedPaths {
            probes: from_value(json!({"east": {"north": {"errors": "10.0.0.1:10001", "are_all": true}}})).unwrap(),
            broken: vec![refuse("web"), refuse("shop")],
            ..ExaminedPaths::default()
        };
        let findings = check_paths("m", &examined);
        let found = Vec::from_iter(findings.iter().map(|it| (it.code, it.subject.zone.as_str())));
        assert_eq!(found, [(STANDBY_UNREACHABLE, "east"), (STANDBY_DENIES, "")]);
        assert!(["web@east", "shop@east"].iter().all(|caller| findings[1].evidence.message.contains(caller)));
    }
}
