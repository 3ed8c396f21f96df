//! The part of `/check` about the zones that calls would fail over to.

use std::collections::{BTreeMap, BTreeSet};

use analysis::failover::{BrokenPath, PathFault};
use api_types::CheckItem;
use api_types::checks::{CheckCode, codes};
use futures::future::join_all;
use model::kinds::zone::Zone;
use model::registry::{MESH_MULTI_ZONE_SERVICE, ZONE};
use rbac::MeshFilter;
use store::State;

use super::paths::{ExaminedPaths, PathsQuestion};
use crate::inspector::Inspector;

/// A message names this many callers.
const CALLERS_MAX: usize = 3;

impl Inspector {
    /// The zones that are disabled, and the standbys that are unreachable or would refuse a caller. Zones that do not answer are left
    /// to the other checks.
    pub(crate) async fn check_standbys(&self, state: &State, meshes: &MeshFilter) -> Vec<(CheckCode, CheckItem)> {
        let with_failover = state.first_in_each_mesh(MESH_MULTI_ZONE_SERVICE).map(|first| first.mesh.to_string());
        let checks = with_failover.filter(|mesh| meshes.contains(mesh)).map(async |mesh| {
            let examined = self.examine_paths(state, PathsQuestion { mesh: mesh.clone(), change: None }).await;
            self.report_standbys(&mesh, &examined)
        });
        let zones = state.list_kind(ZONE).filter(|_| self.status.site.zone().is_none());
        let disabled = zones.filter(|zone| zone.spec::<Zone>().is_some_and(|it| !it.is_enabled())).map(|zone| {
            let item =
                CheckItem::new("", "it is disabled, so calls from other zones to its services fail or go elsewhere");
            (codes::ZONE_DISABLED, item.about(ZONE, "", &zone.key.name))
        });
        join_all(checks).await.into_iter().flatten().chain(disabled).collect()
    }

    fn report_standbys(&self, mesh: &str, examined: &ExaminedPaths) -> Vec<(CheckCode, CheckItem)> {
        // Items about the same resource would be merged into one, so these name none.
        let build_item =
            |zone: &str, message: String| CheckItem { mesh: mesh.to_owned(), ..CheckItem::new(zone, message) };
        let mut items = Vec::new();
        for (from, probes) in &examined.probes {
            for (zone, failed) in probes {
                let effect = if failed.are_all { "a failover to it would fail" } else { "its other ingresses work" };
                let message = format!(
                    "in mesh {mesh}, the ingress of zone {zone} is unreachable at {}, and {effect}",
                    failed.errors
                );
                let from = if self.status.site.zone().is_some() { "" } else { from };
                items.push((codes::STANDBY_UNREACHABLE, build_item(from, message)));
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
            let message =
                format!("in mesh {mesh}, the calls from {callers} to {service} would fail in zone {zone}: {why}");
            items.push((codes::STANDBY_DENIES, build_item("", message)));
        }
        items
    }
}
