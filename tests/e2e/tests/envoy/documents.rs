//! Documents: the mesh that policies are written for, and random policies.

use model::schema::Draw;
use model::{Document, Kind, Labels, registry};
use serde_json::{Value, json};

use crate::mesh::MESH;
use crate::values::Values;

/// Name of the MeshOpenTelemetryBackend.
pub(crate) const COLLECTOR: &str = "collector";

/// Envoy builds its hash tables only for endpoints. Large ones take seconds, so one service is enough.
const WITH_ENDPOINTS: &str = "http-0";

const PROTOCOLS: [&str; 4] = ["http", "http2", "grpc", "tcp"];
/// How many destinations of each protocol there are.
const SERVICES: usize = 5;

/// A service. Only [`WITH_ENDPOINTS`] has Dataplanes.
fn service(name: &str, protocol: &str) -> Value {
    json!({
        "type": "MeshService", "mesh": MESH, "name": name,
        "spec": {
            "selector": {"dataplaneLabels": {"matchLabels": {"app": name}}},
            "ports": [{"port": 80, "name": "main", "targetPort": 80, "appProtocol": protocol}],
        },
    })
}

fn names() -> impl Iterator<Item = (String, &'static str)> {
    PROTOCOLS.into_iter().flat_map(|protocol| (0..SERVICES).map(move |n| (format!("{protocol}-{n}"), protocol)))
}

/// The proxy that gets all policies. Its inbounds are named by their protocols.
pub(crate) fn dataplane(name: &str, redirect: [u16; 2]) -> Value {
    let inbounds = PROTOCOLS.iter().enumerate();
    let inbounds = inbounds.map(|(n, protocol)| json!({"port": 10_080 + n, "name": protocol, "protocol": protocol}));
    json!({
        "type": "Dataplane", "mesh": MESH, "name": name,
        "labels": {"app": "client", "kuma.io/workload": name},
        "networking": {
            "address": "127.0.0.1",
            "inbound": inbounds.collect::<Value>(),
            "transparentProxying": {"redirectPortInbound": redirect[0], "redirectPortOutbound": redirect[1]},
        },
    })
}

/// Everything but the random policies and their proxy.
pub(crate) fn mesh() -> Vec<Value> {
    let identity = json!({
        "type": "MeshIdentity", "mesh": MESH, "name": "identity",
        "spec": {
            "selector": {"dataplane": {"matchLabels": {}}},
            "provider": {"type": "Bundled", "bundled": {
                "autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true,
            }},
        },
    });
    let collector = json!({
        "type": "MeshOpenTelemetryBackend", "mesh": MESH, "name": COLLECTOR,
        "spec": {"endpoint": {"address": "127.0.0.1", "port": 4317}},
    });
    let services = names().map(|(name, protocol)| service(&name, protocol));
    let server = |n: u8| {
        json!({
            "type": "Dataplane", "mesh": MESH, "name": format!("server-{n}"), "labels": {"app": WITH_ENDPOINTS},
            "networking": {"address": format!("127.0.0.{n}"), "inbound": [{"port": 80}]},
        })
    };
    // Envoy would wait up to minutes for the first check. This policy wins against the random ones.
    let unchecked = json!({
        "type": "MeshHealthCheck", "mesh": MESH, "name": "a-without-checks",
        "spec": {"targetRef": {"kind": "Dataplane"}, "to": [{
            "targetRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": WITH_ENDPOINTS}},
            "default": {"http": {"disabled": true}, "tcp": {"disabled": true}},
        }]},
    });
    [identity, collector, server(2), server(3), unchecked].into_iter().chain(services).collect()
}

/// A reference to some service.
pub(crate) fn service_ref(values: &mut Values<'_>) -> Value {
    let names: Vec<_> = names().collect();
    let name = if values.below(4) == 0 { WITH_ENDPOINTS.to_owned() } else { values.one_of(&names).0 };
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}})
}

/// Kinds that have been written on this proxy.
pub(crate) fn kinds() -> Vec<Kind> {
    registry::KINDS.iter().filter(|kind| kind.is_policy && (kind.codec.shape)().is_some()).copied().collect()
}

/// A random policy of a kind that its validation accepts. Those that it refuses are counted.
pub(crate) fn policy(kind: Kind, values: &mut Values<'_>, refused: &mut usize) -> Option<Value> {
    const TRIES_MAX: usize = 500;
    /// Without these changes nearly all valid policies would be almost empty.
    const CHANGES_MAX: usize = 600;
    let shape = (kind.codec.shape)()?;
    let labels = Labels::new();
    let mut is_valid = |spec: &Value| {
        let is_valid = kind.codec.admit(spec.clone()).is_ok_and(|admitted| {
            (kind.codec.validate)(&Document { mesh: MESH, name: "p", labels: &labels, spec: &admitted }).is_empty()
        });
        *refused += usize::from(!is_valid);
        is_valid
    };
    let sample = |_| {
        let mut spec = shape.sample("spec", values);
        aim(&mut spec, values);
        spec
    };
    let mut spec = (0..TRIES_MAX).map(sample).find(&mut is_valid)?;
    for _ in 0..values.below(CHANGES_MAX) {
        let mut changed = spec.clone();
        shape.mutate(&mut changed, "spec", values);
        if targets(&changed).eq(targets(&spec)) && changed != spec && is_valid(&changed) {
            spec = changed;
        }
    }
    // Zones send the stored form, which is checked again.
    let stored = kind.codec.admit(spec.clone()).ok()?;
    let again = kind.codec.admit(serde_json::from_str(stored.json()).ok()?);
    assert!(spec.get("to").is_none() || again.is_ok(), "{kind} {stored:?}: {again:?}");
    Some(json!({"type": kind.name, "mesh": MESH, "spec": spec}))
}

/// What a policy selects.
fn targets(spec: &Value) -> impl Iterator<Item = &Value> {
    spec["to"].as_array().into_iter().flatten().chain([spec]).map(|part| &part["targetRef"])
}

/// Has a policy select the proxy, and destinations that there are.
fn aim(spec: &mut Value, values: &mut Values<'_>) {
    let Some(fields) = spec.as_object_mut() else { return };
    fields.remove("targetRef");
    let has_both = fields.contains_key("to") && fields.contains_key("rules");
    if has_both {
        let other = values.one_of(&["to", "rules"]);
        fields.remove(other);
    }
    if fields.contains_key("rules") && values.below(4) > 0 {
        let section = values.one_of(&PROTOCOLS);
        let target = json!({"kind": "Dataplane", "labels": {"app": "client"}, "sectionName": section});
        fields.insert("targetRef".to_owned(), target);
    }
    for item in fields.get_mut("to").and_then(Value::as_array_mut).into_iter().flatten() {
        let is_for_all = item["targetRef"]["kind"] == "Mesh";
        item["targetRef"] = if is_for_all { json!({"kind": "Mesh"}) } else { service_ref(values) };
    }
}
