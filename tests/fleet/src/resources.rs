//! Resources of the mesh `default`, whose service is `orders`.

use serde_json::{Value, json};

/// A resource with a spec.
pub fn resource(kind: &str, name: &str, spec: Value) -> Value {
    json!({"type": kind, "mesh": "default", "name": name, "spec": spec})
}

/// A policy for all outbounds.
pub fn to_mesh(kind: &str, name: &str, default: Value) -> Value {
    resource(kind, name, json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": default}]}))
}

/// A MeshIdentity for all workloads, with a generated CA.
pub fn identity(name: &str) -> Value {
    let mut identity = sandbox::resources::identity("24h");
    identity["name"] = json!(name);
    identity
}

/// Allows all calls from the zones `default`, `east`, `west` and `north`.
pub fn allow_all() -> Value {
    let allow = ["default", "east", "west", "north"].map(
        |zone| json!({"spiffeID": {"type": "Prefix", "value": format!("spiffe://default.{zone}.mesh.local/workload/")}}),
    );
    resource("MeshTrafficPermission", "allow", json!({"rules": [{"default": {"allow": allow}}]}))
}

/// The MeshMultiZoneService of `orders` in all zones.
pub fn multi_zone_orders() -> Value {
    let selector = json!({"meshService": {"matchLabels": {"kuma.io/display-name": "orders"}}});
    let ports = json!([{"port": 8080, "appProtocol": "http"}]);
    resource("MeshMultiZoneService", "orders", json!({"selector": selector, "ports": ports}))
}

/// A `backendRef` to `orders` in one zone.
pub fn orders_in(zone: &str) -> Value {
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "orders", "kuma.io/zone": zone}, "port": 8080})
}

/// A `backendRef` to [`multi_zone_orders`].
pub fn orders_anywhere() -> Value {
    json!({"kind": "MeshMultiZoneService", "labels": {"kuma.io/display-name": "orders"}, "port": 8080})
}

/// An inbound for the application of [`crate::Fleet::server`].
pub fn inbound(port: u16, protocol: &str) -> Value {
    json!({"port": port, "serviceAddress": "127.0.0.1", "servicePort": 8081, "protocol": protocol})
}

/// A further service whose instances are those of `orders`. Each port has a number and a protocol.
pub fn orders_alias(name: &str, ports: &[(u16, &str)]) -> Value {
    let ports: Vec<_> = ports
        .iter()
        .map(|(port, protocol)| json!({"port": port, "targetPort": port, "appProtocol": protocol}))
        .collect();
    let selector = json!({"dataplaneLabels": {"matchLabels": {"kuma.io/workload": "orders"}}});
    resource("MeshService", name, json!({"selector": selector, "ports": ports}))
}
