//! The possible callers in a mesh, and their names.

use std::collections::HashSet;

use model::kinds::dataplane::ListenerType;
use model::kinds::matches::{Match, SpiffeMatchType};
use model::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry};
use model::registry::MESH_TRAFFIC_PERMISSION;
use xds::MeshView;
use xds::view::{DataplaneEntry, name_workload};

pub(crate) const WITHOUT_PROXY: &str = "clients without a proxy";

/// The identities in permissions. A prefix ends in `*`.
pub(crate) fn named_ids<const N: usize>(views: [&MeshView; N]) -> impl Iterator<Item = String> {
    let mut seen = HashSet::new();
    let ids =
        matches(views).flat_map(|wanted| &wanted.spiffe_id).map(|id| (&id.value, id.kind == SpiffeMatchType::Prefix));
    ids.filter(move |id| seen.insert(*id)).map(|(id, is_prefix)| if is_prefix { format!("{id}*") } else { id.clone() })
}

pub(crate) fn is_zone_proxy(entry: &DataplaneEntry) -> bool {
    let types = [ListenerType::ZoneIngress, ListenerType::ZoneEgress];
    entry.spec.inbounds().is_empty() && types.into_iter().any(|ty| entry.spec.has_listener(ty))
}

pub(crate) fn matches<const N: usize>(views: [&MeshView; N]) -> impl Iterator<Item = &Match> {
    let permissions = views.into_iter().flat_map(|view| view.list_kind(MESH_TRAFFIC_PERMISSION));
    permissions.filter_map(|it| it.spec()).flat_map(MeshTrafficPermission::entries).map(PermissionEntry::callers)
}

pub(crate) fn workload(entry: &DataplaneEntry) -> String {
    name_workload(&entry.labels, entry.name())
}
