//! Fields and labels that a write may not change.

use serde_json::json;

use crate::server::{Server, dataplane};

#[tokio::test]
async fn the_spiffe_id_of_an_identity_is_immutable() {
    let server = Server::new();
    server.mesh("default").await;
    for (id, status) in [
        (json!({"trustDomain": "a"}), 201),
        (json!({"trustDomain": "a"}), 200),
        (json!({"trustDomain": "b"}), 400),
        (json!({"trustDomain": "a", "path": "/p"}), 400),
        (json!({}), 400),
    ] {
        let identity = json!({"type": "MeshIdentity", "mesh": "default", "name": "i", "spec": {"spiffeID": id}});
        let answer = server.local("PUT /meshes/default/meshidentities/i", Some(identity)).await;
        assert_eq!((answer.status, answer.text.contains("is immutable")), (status, status == 400), "{}", answer.text);
    }
}

#[tokio::test]
async fn revision_zero_only_creates() {
    let server = Server::new();
    for status in [201, 412] {
        let mesh = json!({"type": "Mesh", "name": "m"});
        let answer = server.send([127, 0, 0, 1], "PUT /meshes/m", Some(mesh), &[("if-match", "\"0\"")]).await;
        assert_eq!(answer.status, status, "{}", answer.text);
    }
}

#[tokio::test]
async fn the_placeholder_of_a_hidden_key_is_not_written_back() {
    const PUT: &str = "PUT /meshes/default/meshexternalservices/bank";
    let server = Server::with_open_reads();
    server.mesh("default").await;
    let inline = |value| json!({"type": "InsecureInline", "insecureInline": {"value": value}});
    let service = json!({"type": "MeshExternalService", "mesh": "default", "name": "bank", "spec": {
        "match": {"type": "HostnameGenerator", "port": 80, "protocol": "http"},
        "endpoints": [{"address": "bank.example", "port": 443}],
        "tls": {"enabled": true, "verification": {"clientCert": inline("public"), "clientKey": inline("hidden")}},
    }});
    assert_eq!(server.local(PUT, Some(service)).await.status, 201);
    let read = server.remote("GET /_manifest?type=MeshExternalService&mesh=default&name=bank", None, &[]).await;
    assert!(!read.text.contains("hidden") && read.json()["readOnly"].is_string(), "{}", read.text);
    let manifest = serde_json::from_str(read.json()["stored"]["manifest"].as_str().unwrap()).unwrap();
    let refused = server.local(PUT, Some(manifest)).await;
    assert_eq!(refused.violations()[0].0, "spec.tls.verification.clientKey.insecureInline.value");
    assert_eq!(server.local("GET /_manifest?type=GlobalSecret&name=a", None).await.status, 400);
}

#[tokio::test]
async fn a_mesh_keeps_the_exclusive_mode_and_refuses_others() {
    let server = Server::new();
    for (mode, status, text) in [("Exclusive", 201, "deprecated"), ("Everywhere", 400, "must be Exclusive")] {
        let mesh = json!({"type": "Mesh", "name": "m", "meshServices": {"mode": mode}});
        let answer = server.local("PUT /meshes/m", Some(mesh)).await;
        assert!(answer.status == status && answer.text.contains(text), "{}", answer.text);
    }
    assert_eq!(server.local("GET /meshes/m", None).await.json()["meshServices"]["mode"], "Exclusive");
}

#[tokio::test]
async fn reserved_labels_are_accepted_only_as_the_control_plane_sets_them() {
    let server = Server::new();
    server.mesh("default").await;
    server.dataplane("default", "dp").await;
    let stored = server.local("GET /meshes/default/dataplanes/dp", None).await.json();
    assert_eq!(server.local("PUT /meshes/default/dataplanes/dp", Some(stored)).await.status, 200);
    for key in ["kuma.io/gateway", "kuma.io/origin", "kuma.io/zone", "k8s.kuma.io/namespace", "kuma.io/managed-by"] {
        let mut body = dataplane("default", "dp");
        body["labels"] = json!({key: "global"});
        let answer = server.local("PUT /meshes/default/dataplanes/dp", Some(body)).await;
        assert_eq!((answer.status, &answer.violations()[0].0), (400, &format!("labels[{key:?}]")));
    }
}
