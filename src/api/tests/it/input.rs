//! Unknown input is refused, and input without effect gets a warning.

use serde_json::{Value, json};

use crate::server::Server;

async fn warnings(server: &Server, kind: &str, spec: Value) -> String {
    let path = model::registry::by_name(kind).unwrap().path;
    let body = json!({"type": kind, "mesh": "default", "name": "web", "spec": spec});
    let answer = server.local(&format!("PUT /meshes/default/{path}/web"), Some(body)).await;
    assert!(answer.status < 300, "{}", answer.json());
    answer.json()["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

#[tokio::test]
async fn unknown_fields_and_removed_kinds_are_refused_with_a_remedy() {
    let server = Server::new();
    server.mesh("default").await;
    for (request, body, status, remedy) in [
        ("PUT /meshes/a", json!({"type": "Mesh", "name": "a", "mtls": {}}), 400, "MeshIdentity"),
        ("POST /tokens/dataplane", json!({"mesh": "default", "validFor": "1h", "workLoad": "a"}), 400, "workload"),
        ("POST /tokens/dataplane", json!({"tags": {"app": "web"}}), 400, "tags.app: invalid type"),
        ("POST /tokens/user", json!({"validFor": 1}), 400, "validFor: invalid type"),
        ("POST /tokens/join", json!({"uses": "1"}), 400, "uses: invalid type"),
        ("PUT /meshes/default/traffic-logs/a", json!({}), 404, "MeshAccessLog"),
    ] {
        let answer = server.local(request, Some(body)).await;
        assert_eq!(answer.status, status, "{request}");
        assert!(answer.json().to_string().contains(remedy), "{}", answer.json());
    }
}

#[tokio::test]
async fn a_policy_that_selects_nothing_gets_a_warning() {
    let server = Server::new();
    server.mesh("default").await;
    server.dataplane("default", "web").await;
    warnings(&server, "MeshService", json!({"ports": [{"port": 80}]})).await;
    let named = |kind: &str, name: &str| json!({"kind": kind, "labels": {"kuma.io/display-name": name}});
    for (proxy, service, backend, port, expected) in [
        ("web", "web", "web", 80, ""),
        ("wbe", "web", "web", 80, "spec.targetRef selects no proxy in mesh \"default\""),
        ("web", "wbe", "web", 80, "spec.to[0].targetRef selects no destination"),
        ("web", "web", "wbe", 80, "a backend of spec.to[0] selects no destination"),
        ("web", "web", "web", 81, "a backend of spec.to[0] has no port 81"),
    ] {
        let mut backend = named("MeshService", backend);
        backend["port"] = port.into();
        let to =
            json!({"targetRef": named("MeshService", service), "rules": [{"default": {"backendRefs": [backend]}}]});
        let found =
            warnings(&server, "MeshTCPRoute", json!({"targetRef": named("Dataplane", proxy), "to": [to]})).await;
        assert_eq!(found.split(':').next(), Some(expected));
    }
    let scope = json!({"mode": "Matched", "refs": [named("MeshService", "web"), named("MeshService", "wbe")]});
    let found = warnings(&server, "MeshScope", json!({"default": scope})).await;
    assert_eq!(found, "spec.default.refs[1] selects no MeshService");
    let scope = json!({"mode": "Matched", "refs": [{"kind": "MeshService", "labels": {"kuma.io/workload": "web"}}]});
    assert!(warnings(&server, "MeshScope", json!({"default": scope})).await.contains("by kuma.io/display-name"));
}

#[tokio::test]
async fn a_permission_gets_a_warning_until_its_proxies_have_an_identity() {
    let server = Server::new();
    server.mesh("default").await;
    server.dataplane("default", "web").await;
    let spec = json!({"rules": [{"default": {"deny": [{"spiffeID": {"type": "Exact", "value": "spiffe://a/b"}}]}}]});
    let permission = async || warnings(&server, "MeshTrafficPermission", spec.clone()).await;
    let provider =
        json!({"type": "Bundled", "bundled": {"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}}});
    let identity = |labels: Value| json!({"selector": {"dataplane": {"matchLabels": labels}}, "provider": provider});
    assert!(permission().await.contains("until mesh \"default\" has a MeshIdentity"));
    warnings(&server, "MeshIdentity", identity(json!({"a": "b"}))).await;
    assert!(permission().await.contains("such as \"web\""));
    warnings(&server, "MeshIdentity", identity(json!({}))).await;
    assert_eq!(permission().await, "");
}
