//! The mode of a Mesh, its default identity and permission, and the writes that would take an identity away.

use serde_json::{Value, json};

use crate::server::{Server, dataplane};

const EXPORTED_AT: &str = "2020-01-01T00:00:00Z";

fn mesh(fields: Value) -> Value {
    let mut mesh = fields;
    mesh["type"] = "Mesh".into();
    mesh["name"] = "shop".into();
    mesh
}

fn identity(labels: Value) -> Value {
    let spec = json!({"selector": {"dataplane": {"matchLabels": labels}}, "provider": {"type": "Spire", "spire": {}}});
    json!({"type": "MeshIdentity", "mesh": "shop", "name": "own", "spec": spec})
}

fn web(tier: &str) -> Value {
    let mut web = dataplane("shop", "web");
    web["labels"] = json!({"kuma.io/workload": "web", "tier": tier});
    web
}

/// The mode, and the numbers of identities and permissions.
async fn describe(server: &Server) -> String {
    let mode = server.local("GET /meshes/shop", None).await.json()["mode"].take();
    let identities = server.local("GET /meshes/shop/meshidentities", None).await.json()["total"].take();
    let permissions = server.local("GET /meshes/shop/meshtrafficpermissions", None).await.json()["total"].take();
    format!("{} {identities} {permissions}", mode.as_str().unwrap_or("none"))
}

#[tokio::test]
async fn the_defaults_follow_the_mode_and_a_write_without_one_keeps_it() {
    let server = Server::new();
    for (fields, expected) in [
        (json!({}), "Encrypted 1 1"),
        (json!({}), "Encrypted 1 1"),
        (json!({"mode": "Plaintext"}), "Plaintext 0 0"),
        (json!({}), "Plaintext 0 0"),
        (json!({"mode": "Encrypted"}), "Encrypted 1 1"),
        (json!({"creationTime": EXPORTED_AT}), "none 0 0"),
        (json!({}), "none 0 0"),
    ] {
        let answer = server.local("PUT /meshes/shop", Some(mesh(fields.clone()))).await;
        assert!(answer.status < 300, "{answer:?}");
        assert_eq!(describe(&server).await, expected, "{fields}");
    }
    server.local("PUT /meshes/shop", Some(mesh(json!({"mode": "plain"})))).await.assert(400, "Plaintext");
}

#[tokio::test]
async fn a_mesh_that_is_created_with_a_precondition_gets_its_defaults() {
    let server = Server::new();
    server
        .send([127, 0, 0, 1], "PUT /meshes/shop", Some(mesh(json!({}))), &[("if-match", "\"0\"")])
        .await
        .assert(201, "");
    assert_eq!(describe(&server).await, "Encrypted 1 1");
    server.local("GET /meshes/shop/meshscopes/mesh-scope-all-shop", None).await.assert(200, "");
    server.local("GET /meshes/shop/secrets/dataplane-token-signing-key-shop-1", None).await.assert(200, "");
}

#[tokio::test]
async fn an_import_does_not_decrypt_a_mesh_with_proxies() {
    let server = Server::new();
    server.local("POST /apply", Some(json!({"apply": [mesh(json!({})), web("a")]}))).await.assert(200, "");
    server.local("PUT /meshes/shop", Some(mesh(json!({"creationTime": EXPORTED_AT})))).await.assert(200, "");
    assert_eq!(describe(&server).await, "Encrypted 1 1");
}

#[tokio::test]
async fn no_write_takes_an_identity_away_unless_it_sets_the_mode() {
    let server = Server::new();
    let imported = [mesh(json!({"creationTime": EXPORTED_AT})), identity(json!({"tier": "a"})), web("a")];
    server.local("POST /apply", Some(json!({"apply": imported}))).await.assert(200, "");
    let mut announced = identity(json!({"tier": "a"}));
    announced["spec"].as_object_mut().unwrap().remove("provider");
    let own = json!({"type": "MeshIdentity", "mesh": "shop", "name": "own"});
    for (request, body) in [
        ("DELETE /meshes/shop/meshidentities/own", None),
        ("PUT /meshes/shop/meshidentities/own", Some(identity(json!({"tier": "b"})))),
        ("PUT /meshes/shop/meshidentities/own", Some(announced)),
        ("PUT /meshes/shop/dataplanes/web", Some(web("b"))),
        ("POST /apply", Some(json!({"delete": [own]}))),
    ] {
        server.local(request, body).await.assert(400, "mode: Plaintext");
    }
    let with_mode = json!({"apply": [mesh(json!({"mode": "Plaintext"}))], "delete": [own]});
    server.local("POST /apply", Some(with_mode)).await.assert(200, "");
    assert_eq!(describe(&server).await, "Plaintext 0 0");

    let without_defaults = mesh(json!({"mode": "Encrypted", "skipCreatingInitialPolicies": ["MeshIdentity"]}));
    server.local("PUT /meshes/shop", Some(without_defaults)).await.assert(400, "kumactl install mtls");
}
