//! The policies of each profile.

use serde_json::{Value, json};

use super::layout::{MESH, Mesh, Profile, workload};

pub(super) const LOG_PATH: &str = "/dev/stdout";
pub(super) const ROUTE_PATH: &str = "/canary";
pub(super) const PATCHED_BUFFER_BYTES: u32 = 65_000;
pub(super) const PATCHED_FILTER: &str = "envoy.filters.http.cors";

/// All policies of a mesh.
pub(crate) fn generate(mesh: Mesh, metrics_port: u16) -> Vec<Value> {
    let mut policies = vec![identity()];
    if mesh.profile != Profile::Bare {
        policies.extend(telemetry(metrics_port));
    }
    if mesh.profile != Profile::Bare || mesh.permitted.is_some() {
        policies.extend((0..mesh.services).map(|service| permission(mesh, service, &[])));
    }
    policies.extend((0..mesh.services).filter(|service| mesh.has_route(*service)).map(route));
    policies.extend((mesh.profile == Profile::Patched).then(patch));
    policies
        .extend(mesh.permitted.map(|_| resource("MeshScope", "permitted", json!({"default": {"mode": "Permitted"}}))));
    policies
}

pub(crate) fn resource(kind: &str, name: &str, spec: Value) -> Value {
    json!({"type": kind, "mesh": MESH, "name": name, "spec": spec})
}

/// An identity for every workload.
pub(crate) fn identity() -> Value {
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    let spec =
        json!({"selector": {"dataplane": {"matchLabels": {}}}, "provider": {"type": "Bundled", "bundled": bundled}});
    resource("MeshIdentity", "identity", spec)
}

/// The permission of a service, for its callers and further workloads.
pub(crate) fn permission(mesh: Mesh, service: usize, further: &[String]) -> Value {
    let callers = mesh.callers(service).map(|caller| match mesh.namespaces {
        0 => spiffe_id(&workload(caller)),
        _ => format!("spiffe://{MESH}.default.mesh.local/ns/{}/sa/{}", mesh.namespace(caller), workload(caller)),
    });
    let spec = json!({
        "targetRef": {"kind": "Dataplane", "labels": {"kuma.io/workload": workload(service)}},
        "rules": allow(callers.chain(further.iter().map(|name| spiffe_id(name)))),
    });
    resource("MeshTrafficPermission", &workload(service), spec)
}

/// The rules of a permission for these SPIFFE IDs.
pub(crate) fn allow(ids: impl IntoIterator<Item = String>) -> Value {
    let matchers = ids.into_iter().map(|id| json!({"spiffeID": {"type": "Exact", "value": id}}));
    json!([{"default": {"allow": matchers.collect::<Value>()}}])
}

pub(crate) fn spiffe_id(workload: &str) -> String {
    format!("spiffe://{MESH}.default.mesh.local/workload/{workload}")
}

/// A connect timeout for all destinations.
pub(crate) fn timeout(seconds: usize) -> Value {
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": format!("{seconds}s")}}]);
    resource("MeshTimeout", "connections", json!({"targetRef": {"kind": "Mesh"}, "to": to}))
}

fn telemetry(metrics_port: u16) -> [Value; 5] {
    let log = json!({"backends": [{"type": "File", "file": {"path": LOG_PATH}}]});
    let collector = json!({"kind": "MeshOpenTelemetryBackend", "labels": {"kuma.io/display-name": "collector"}});
    let trace = json!({"type": "OpenTelemetry", "openTelemetry": {"backendRef": collector}});
    let metrics = json!({"type": "Prometheus", "prometheus": {"port": metrics_port, "path": "/metrics"}});
    [
        resource("MeshAccessLog", "inbounds", json!({"rules": [{"default": log}]})),
        resource("MeshAccessLog", "outbounds", json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": log}]})),
        resource("MeshOpenTelemetryBackend", "collector", json!({"endpoint": {"address": "127.0.0.1", "port": 4317}})),
        resource("MeshTrace", "all", json!({"default": {"backends": [trace]}})),
        resource("MeshMetric", "all", json!({"default": {"backends": [metrics]}})),
    ]
}

fn route(service: usize) -> Value {
    let labels = |service| json!({"kuma.io/display-name": workload(service)});
    let backend =
        |to, weight: u32| json!({"kind": "MeshService", "labels": labels(to), "port": 8080, "weight": weight});
    let rule = |path: &str, conf: Value| json!({"matches": [{"path": {"type": "PathPrefix", "value": path}}], "default": conf});
    let split = json!({"backendRefs": [backend(service, 90), backend(service + 1, 10)]});
    let to = json!({
        "targetRef": {"kind": "MeshService", "labels": labels(service)},
        "rules": [rule(ROUTE_PATH, split), rule("/", json!({}))],
    });
    resource("MeshHTTPRoute", &workload(service), json!({"to": [to]}))
}

fn patch() -> Value {
    let buffer =
        json!({"operation": "Patch", "value": format!("perConnectionBufferLimitBytes: {PATCHED_BUFFER_BYTES}")});
    let filter = json!({
        "name": PATCHED_FILTER,
        "typedConfig": {"@type": "type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors"},
    });
    let filter =
        json!({"operation": "AddBefore", "match": {"name": "envoy.filters.http.router"}, "value": filter.to_string()});
    let modifications = json!([{"cluster": buffer}, {"listener": buffer}, {"httpFilter": filter}]);
    resource("MeshProxyPatch", "all", json!({"default": {"appendModifications": modifications}}))
}
