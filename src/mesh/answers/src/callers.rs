//! The possible callers in a mesh, and their names.

use model::kinds::dataplane::ListenerType;
use model::kinds::matches::{Match, SpiffeMatchType};
use model::kinds::mesh_traffic_permission::MeshTrafficPermission;
use model::labels::{NAMESPACE, SERVICE_ACCOUNT, WORKLOAD};
use model::registry::MESH_TRAFFIC_PERMISSION;
use xds::MeshView;
use xds::view::DataplaneEntry;

pub(crate) const WITHOUT_PROXY: &str = "clients without a proxy";

/// The identities in permissions. A prefix ends in `*`.
pub(crate) fn named_ids<const N: usize>(views: [&MeshView; N]) -> impl Iterator<Item = String> {
    let ids = matches(views).flat_map(|wanted| &wanted.spiffe_id);
    ids.map(|id| if id.kind == SpiffeMatchType::Prefix { format!("{}*", id.value) } else { id.value.clone() })
}

pub(crate) fn is_zone_proxy(entry: &DataplaneEntry) -> bool {
    let types = [ListenerType::ZoneIngress, ListenerType::ZoneEgress];
    entry.spec.inbounds().is_empty() && types.into_iter().any(|ty| entry.spec.has_listener(ty))
}

pub(crate) fn matches<const N: usize>(views: [&MeshView; N]) -> impl Iterator<Item = &Match> {
    let permissions = views.into_iter().flat_map(|view| view.list_kind(MESH_TRAFFIC_PERMISSION));
    let rules = permissions.filter_map(|it| it.spec::<MeshTrafficPermission>()).flat_map(|spec| &spec.rules);
    rules.flat_map(|it| [&it.default.deny, &it.default.allow, &it.default.allow_with_shadow_deny]).flatten().flatten()
}

pub(crate) fn workload(entry: &DataplaneEntry) -> String {
    match (application(&entry.labels), entry.labels.get(NAMESPACE)) {
        (Some(workload), Some(namespace)) => format!("{workload}.{namespace}"),
        (Some(workload), None) => workload.clone(),
        (None, _) => entry.name().to_string(),
    }
}

/// What people call a workload. By default that of a Pod has the name of its service account, which a whole namespace may share.
pub(crate) fn application(labels: &model::Labels) -> Option<&String> {
    let workload = labels.get(WORKLOAD)?;
    let of_pod = ["app.kubernetes.io/name", "app"].into_iter().find_map(|label| labels.get(label));
    // A machine chooses these labels itself, and must not pose as another caller. A namespace has to be in its token.
    of_pod
        .filter(|_| labels.contains_key(NAMESPACE) && labels.get(SERVICE_ACCOUNT) == Some(workload))
        .or(Some(workload))
}
