//! Resources that most meshes of the sandbox have.

use serde_json::{Value, json};

/// An identity for every workload; certificates live for `expiry`.
pub fn identity(expiry: &str) -> Value {
    json!({
        "type": "MeshIdentity",
        "mesh": "default",
        "name": "identity",
        "spec": {
            "selector": {"dataplane": {"matchLabels": {}}},
            "provider": {
                "type": "Bundled",
                "bundled": {
                    "autogenerate": {"enabled": true},
                    "insecureAllowSelfSigned": true,
                    "certificateParameters": {"expiry": expiry},
                },
            },
        },
    })
}

/// A service at port 80 for the inbounds of the proxies with these labels.
pub fn service(name: &str, protocol: &str, labels: &Value) -> Value {
    json!({
        "type": "MeshService",
        "mesh": "default",
        "name": name,
        "spec": {
            "selector": {"dataplaneLabels": {"matchLabels": labels}},
            "ports": [{"port": 80, "targetPort": crate::INBOUND, "appProtocol": protocol}],
        },
    })
}

/// One service out of the services of this name in all zones.
pub fn multi_zone_service(name: &str, port: u16) -> Value {
    json!({
        "type": "MeshMultiZoneService",
        "mesh": "default",
        "name": name,
        "spec": {
            "selector": {"meshService": {"matchLabels": {"kuma.io/display-name": name}}},
            "ports": [{"port": port, "appProtocol": "http"}],
        },
    })
}

/// The mesh `default`, whose zones trust each other.
pub fn mesh_with_trust() -> Value {
    json!({"type": "Mesh", "name": "default", "labels": {"trust.kuma.io/zones": "enabled"}})
}
