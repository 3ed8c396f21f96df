//! From the text of policies to what proxies run.

use std::collections::BTreeSet;

use model::{Document, Kind, Labels, registry};
use serde_json::{Value, json};

use crate::inspect::to_json;
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, identity, service, trust};

/// The mesh has a service with two ports that is not HTTP: `queue`.
pub(super) fn mesh() -> World {
    let mut queue = service("queue", "backend", "241.0.0.3");
    queue["spec"]["ports"] = json!([
        {"port": 1, "name": "a", "targetPort": 8080, "appProtocol": "tcp"},
        {"port": 2, "name": "b", "targetPort": 8080, "appProtocol": "tcp"},
    ]);
    World::new(&[
        dataplane("web", "10.0.0.1"),
        dataplane("backend", "10.0.1.1"),
        service("backend", "backend", "241.0.0.1"),
        service("db", "db", "241.0.0.2"),
        queue,
        identity(),
        trust("ca"),
    ])
}

fn reference(name: &str) -> Value {
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}})
}

/// A valid conf of each kind for calls that a proxy makes.
fn for_calls(kind: Kind) -> Value {
    let conf = match kind.name {
        "MeshHTTPRoute" => {
            let matches = json!([{"path": {"type": "PathPrefix", "value": "/db"}}]);
            return json!({"rules": [{"matches": matches, "default": {"backendRefs": [reference("db")]}}]});
        }
        "MeshTCPRoute" => return json!({"rules": [{"default": {"backendRefs": [reference("db")]}}]}),
        "MeshLoadBalancingStrategy" => json!({"loadBalancer": {"type": "Random"}}),
        "MeshHealthCheck" => json!({"interval": "7s", "http": {"path": "/health"}}),
        "MeshRetry" => json!({"http": {"numRetries": 7}}),
        _ => for_all(kind),
    };
    json!({"default": conf})
}

/// A valid conf of each kind for calls that a proxy receives, or for the whole proxy.
fn for_all(kind: Kind) -> Value {
    match kind.name {
        "MeshAccessLog" => json!({"backends": [{"type": "File", "file": {"path": "/tmp/log"}}]}),
        "MeshCircuitBreaker" => json!({"connectionLimits": {"maxConnections": 7}}),
        "MeshDrain" => json!({"labels": {"kuma.io/workload": "backend"}}),
        "MeshExternalAuthorization" => json!({"protocol": "HTTP", "backendRef": reference("db")}),
        "MeshFaultInjection" => json!({"http": [{"abort": {"httpStatus": 500, "percentage": 7}}]}),
        "MeshMetric" => {
            json!({"backends": [{"type": "Prometheus", "prometheus": {"port": 5670, "path": "/metrics"}}]})
        }
        "MeshPassthrough" => json!({"passthroughMode": "None"}),
        "MeshProxyPatch" => {
            json!({"appendModifications": [{"cluster": {"operation": "Add", "value": "name: patched"}}]})
        }
        "MeshRateLimit" => json!({"local": {"http": {"requestRate": {"num": 7, "interval": "1s"}}}}),
        "MeshRequestAuthentication" => json!({"jwtRules": [{"issuer": "https://login.example", "audiences": ["a"]}]}),
        "MeshScope" => json!({"mode": "Matched", "refs": []}),
        "MeshTimeout" => json!({"http": {"requestTimeout": "7s"}}),
        "MeshTLS" => json!({"mode": "Permissive"}),
        "MeshTrace" => json!({"backends": [{"type": "Zipkin", "zipkin": {"url": "http://zipkin:9411/api"}}]}),
        "MeshTrafficPermission" => {
            json!({"allow": [{"spiffeID": {"type": "Exact", "value": "spiffe://m.east.mesh.local/workload/web"}}]})
        }
        other => panic!("write an example for {other}"),
    }
}

/// The smallest specs of a kind: one for each of its parts.
pub(super) fn specs(kind: Kind) -> Vec<Value> {
    /// Of these, `to` is accepted and has no effect, as in Kuma.
    const ONLY_RULES: [Kind; 2] = [registry::MESH_FAULT_INJECTION, registry::MESH_RATE_LIMIT];
    let mut specs = Vec::new();
    if kind.has_to && !ONLY_RULES.contains(&kind) {
        let mut item = for_calls(kind);
        item["targetRef"] = reference(if kind == registry::MESH_TCP_ROUTE { "queue" } else { "backend" });
        specs.push(json!({"to": [item]}));
    }
    if kind.has_rules {
        let web = json!({"kind": "Dataplane", "labels": {"app": "web"}});
        specs.push(json!({"targetRef": web, "rules": [{"default": for_all(kind)}]}));
    }
    if !kind.has_to && !kind.has_rules {
        specs.push(json!({"default": for_all(kind)}));
    }
    specs
}

#[test]
fn every_policy_changes_what_proxies_run() {
    let mut world = mesh();
    // A drain needs an instance that can take the calls.
    let mut spare = dataplane("spare", "10.0.1.2");
    spare["labels"]["app"] = json!("backend");
    world.put(&spare);
    let before = world.config("web").unwrap();
    let mut without_effect = BTreeSet::new();
    for kind in registry::KINDS.iter().copied().filter(|kind| kind.is_policy) {
        for spec in specs(kind) {
            let admitted = kind.codec.admit(spec.clone()).unwrap();
            let document = Document { mesh: "m", name: "p", labels: &Labels::new(), spec: &admitted };
            assert_eq!((kind.codec.validate)(&document).to_string(), "", "{} {spec}", kind.name);
            let policy = json!({"type": kind.name, "name": "p", "spec": spec});
            world.put(&policy);
            let with = world.config("web").unwrap();
            assert_eq!(with.unapplied, [], "{policy}");
            if with == before {
                without_effect.insert(policy.to_string());
            }
            world.delete(&policy);
            assert_eq!(world.config("web").unwrap(), before, "{policy}");
        }
    }
    assert_eq!(without_effect, BTreeSet::new());
}

/// The clusters to which the connections of an outbound go.
fn leads_to(world: &mut World, outbound: &str) -> Value {
    let shown = to_json(&world.config("web").unwrap()).unwrap();
    let listener = &shown[ResourceType::Listener.type_url()][outbound];
    let proxy = &listener["filterChains"][0]["filters"][0]["typedConfig"];
    proxy.get("cluster").or(proxy.get("weightedClusters")).cloned().unwrap_or_default()
}

#[test]
fn a_tcp_route_leads_connections_elsewhere_and_without_rules_to_the_port_that_is_called() {
    let mut world = mesh();
    let a = "kri_msvc_m_east__queue_a";
    let db = "kri_msvc_m_east__db_http";
    assert_eq!(leads_to(&mut world, a), a);
    let mut closed = reference("db");
    closed["weight"] = json!(0);
    for (rules, expected) in [
        (json!([{"default": {"backendRefs": [reference("db")]}}]), json!(db)),
        (json!([{"default": {"backendRefs": [closed]}}]), Value::Null),
        (json!([]), json!(a)),
    ] {
        let to = json!([{"targetRef": reference("queue"), "rules": rules}]);
        world.put(&json!({"type": "MeshTCPRoute", "name": "r", "spec": {"to": to}}));
        assert_eq!(leads_to(&mut world, a), expected, "{to}");
    }
}
