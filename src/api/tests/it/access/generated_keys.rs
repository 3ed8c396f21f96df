//! The private keys with which the control plane signs are for administrators of the whole control plane.

use model::kinds::mesh_trust::rollout::ROTATION;
use model::registry::{MESH, MESH_IDENTITY, SECRET};
use model::{Key, Labels};
use serde_json::{Value, json};
use store::{Store, Txn};

use super::with_user_key;
use crate::server::Server;
use crate::streams::Events;

const KEYS: [&str; 5] =
    ["acme-account-1", "corp-next-ca", "corp-private-key", "dataplane-token-signing-key-m-1", "imported-private-key"];

fn build_secret(name: &str) -> Value {
    json!({"type": "Secret", "mesh": "m", "name": name, "data": "Yg=="})
}

/// A server with the mesh `m` and [`KEYS`], and the token of the administrator of that mesh.
async fn start() -> (Server, String) {
    let server = Server::new();
    with_user_key(&server).await;
    server.mesh("m").await;
    let provider =
        json!({"type": "Bundled", "bundled": {"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}}});
    let identity = json!({"type": "MeshIdentity", "mesh": "m", "name": "corp", "spec": {"provider": provider}});
    let binding = json!({"type": "AccessRoleBinding", "name": "bob", "subjects": [{"type": "User", "name": "bob"}],
        "roles": ["admin"], "meshes": ["m"]});
    server.local("POST /apply", Some(json!({"apply": [identity, binding]}))).await.assert(200, "");
    let identity = Key::new(MESH_IDENTITY, "m", "corp");
    let mesh = Key::global(MESH, "m");
    for (name, labels, owner) in [
        ("acme-account-1", Labels::new(), &mesh),
        ("corp-next-ca", Labels::new(), &identity),
        ("corp-private-key", Labels::new(), &identity),
        ("corp-root-ca", Labels::new(), &identity),
        ("imported-private-key", Labels::from([(ROTATION.to_owned(), "1".to_owned())]), &mesh),
    ] {
        let spec = SECRET.codec.admit(json!({"data": "YQ=="})).unwrap();
        server
            .store
            .commit(Txn::new().put_owned(Key::new(SECRET, "m", name), labels, spec, owner.clone()))
            .await
            .unwrap();
    }
    let bob = server.local("POST /tokens/user", Some(json!({"name": "bob", "validFor": "1h"}))).await.text;
    (server, bob)
}

#[tokio::test]
async fn the_administrator_of_a_mesh_neither_reads_nor_sets_them() {
    let (server, bob) = start().await;
    for name in KEYS {
        let path = format!("/meshes/m/secrets/{name}");
        for (request, body) in [
            (format!("GET {path}"), None),
            (format!("GET {path}?format=k8s"), None),
            (format!("DELETE {path}"), None),
            (format!("PUT {path}"), Some(build_secret(name))),
            ("POST /apply".to_owned(), Some(json!({"apply": [build_secret(name)]}))),
        ] {
            server.with_token(&bob, &request, body).await.assert(403, "signs with the private key");
        }
        server.local(&format!("GET {path}"), None).await.assert(200, "data");
    }
    let write = async |name: &str| {
        server.with_token(&bob, &format!("PUT /meshes/m/secrets/{name}"), Some(build_secret(name))).await.status
    };
    assert_eq!(write("dataplane-token-signing-key-m-2").await, 403);
    assert_eq!(write("db-private-key").await, 201);
    server.with_token(&bob, "GET /meshes/m/secrets/db-private-key", None).await.assert(200, "Yg==");
    server.with_token(&bob, "POST /tokens/dataplane", Some(json!({"mesh": "m"}))).await.assert(200, "");
}

#[tokio::test]
async fn the_administrator_of_a_mesh_can_add_revoked_tokens_but_not_remove_them() {
    let (server, bob) = start().await;
    let name = "dataplane-token-revocations-m";
    let path = format!("/meshes/m/secrets/{name}");
    // The lists are `a`, `a,b` and `b`.
    for (data, status) in [("YQ==", 201), ("YSxi", 200), ("Yg==", 403)] {
        let list = json!({"type": "Secret", "mesh": "m", "name": name, "data": data});
        server.with_token(&bob, &format!("PUT {path}"), Some(list)).await.assert(status, "");
    }
    server.with_token(&bob, &format!("DELETE {path}"), None).await.assert(403, "valid again");
    server.local(&format!("DELETE {path}"), None).await.assert(200, "");
}

#[tokio::test]
async fn the_administrator_of_a_mesh_cannot_send_the_control_plane_to_an_issuer() {
    let (server, bob) = start().await;
    let mut request = crate::joining::token_request(1);
    request["grant"]["workload"]["mesh"] = json!("m");
    request["platform"] = json!({"issuer": "http://127.0.0.1:1", "requiredClaims": {"a": "b"}, "machineClaim": "sub"});
    server.with_token(&bob, "POST /tokens/join", Some(request)).await.assert(403, "platform.issuer");
}

#[tokio::test]
async fn lists_and_watches_leave_them_out_even_when_they_are_deleted() {
    let (server, bob) = start().await;
    let list = server.with_token(&bob, "GET /meshes/m/secrets", None).await;
    assert_eq!(list.json()["total"], 1);
    assert_eq!(list.json()["items"][0]["name"], "corp-root-ca");
    assert!(list.headers["warning"].to_str().unwrap().contains("generated private keys are left out"));
    assert_eq!(server.local("GET /meshes/m/secrets", None).await.json()["total"], KEYS.len() + 1);

    server.with_token(&bob, "DELETE /meshes/m/meshidentities/corp", None).await.assert(200, "");
    let path = format!("/meshes/m/secrets?watch=true&from={}", list.revision());
    let mut watch = Events::open(&server, &path, &format!("Bearer {bob}")).await;
    assert!(watch.summary().await.starts_with("BOOKMARK"));
    let events = watch.summary().await;
    assert!(events.contains("DELETED corp-root-ca") && KEYS.iter().all(|name| !events.contains(name)), "{events}");
}
