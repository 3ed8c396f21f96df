//! Who could read metrics over mTLS. Permissions selected the metrics port like an inbound.

use model::labels::{EFFECT, ORIGIN, ORIGIN_ZONE};
use serde_json::{Value, json};

use crate::input::fields::items;
use crate::input::inventory::Inventory;
use crate::input::source::OldResource;
use crate::input::tags::{ANY, SERVICE};

pub(crate) enum MetricsReaders {
    /// The mesh has no permission.
    Nobody,
    AllProxies,
    /// Possibly fewer than all proxies.
    Restricted,
}

/// `service` is the service tag of the metrics port.
pub(crate) fn find_metrics_readers(inventory: &Inventory<'_>, service: &str) -> MetricsReaders {
    let mut permissions = ["TrafficPermission", "MeshTrafficPermission"].map(|kind| inventory.list_kind(kind)).concat();
    if permissions.is_empty() {
        return MetricsReaders::Nobody;
    }
    permissions.retain(|old| !is_for_other_services(old, service));
    if !permissions.is_empty() && permissions.iter().all(|old| allows_all(inventory, old)) {
        MetricsReaders::AllProxies
    } else {
        MetricsReaders::Restricted
    }
}

fn is_for_other_services(old: &OldResource, service: &str) -> bool {
    let is_other = |tag: &Value| tag.as_str().is_some_and(|tag| tag != ANY && tag != service);
    let top = &old.spec["targetRef"];
    match items(&old.spec["destinations"]) {
        [] => (top["kind"] == "MeshService" || top["kind"] == "MeshServiceSubset") && is_other(&top["name"]),
        destinations => destinations.iter().all(|it| is_other(&it["match"][SERVICE])),
    }
}

fn allows_all(inventory: &Inventory<'_>, old: &OldResource) -> bool {
    let any = json!([{"match": {SERVICE: ANY}}]);
    let mesh = json!({"kind": "Mesh"});
    let from = json!([{"targetRef": mesh, "default": {"action": "Allow"}}]);
    let specs =
        [json!({"sources": any, "destinations": any}), json!({"targetRef": mesh, "from": from}), json!({"from": from})];
    let is_of_zone = |old: &OldResource| old.label(ORIGIN) == Some(ORIGIN_ZONE);
    let has_fewer_zones = is_of_zone(old) && !inventory.list_kind("Mesh").iter().all(|mesh| is_of_zone(mesh));
    let is_limited = old.is_namespaced || has_fewer_zones || old.label(EFFECT).is_some();
    !is_limited && specs.contains(&old.spec)
}
