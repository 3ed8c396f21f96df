//! What is deleted with a Mesh, and what a rollback restores.

use model::registry::{MESH_IDENTITY, MESH_TRUST, SECRET};
use serde_json::{Value, json};
use store::Store;

use crate::preview::reconcile;
use crate::server::Server;

const RETRIES: &str = "/meshes/shop/meshretries/mesh-retry-all-shop";

async fn create_shop() -> Server {
    let server = Server::new();
    server.local("PUT /meshes/shop", Some(json!({"type": "Mesh", "name": "shop"}))).await.assert(201, "");
    server
}

async fn apply(server: &Server, resources: &[Value]) {
    server.local("POST /apply", Some(json!({"apply": resources}))).await.assert(200, "");
}

fn timeout(name: &str) -> Value {
    json!({"type": "MeshTimeout", "mesh": "shop", "name": name, "spec": {"rules": [{"default": {"idleTimeout": "7h"}}]}})
}

fn secret() -> Value {
    json!({"type": "Secret", "mesh": "shop", "name": "bank", "data": "YQ=="})
}

/// The policies of the mesh, with their labels and specs.
fn list_policies(server: &Server) -> Vec<String> {
    let state = server.store.snapshot();
    let policies = state.iter().filter(|it| it.key.kind.is_policy);
    policies.map(|it| format!("{} {:?} {}", it.key, it.meta.labels, it.spec.json())).collect()
}

#[tokio::test]
async fn resources_of_users_are_deleted_with_their_mesh_only_on_request() {
    let mesh = json!({"type": "Mesh", "name": "shop"});
    for resource in [timeout("slow"), timeout("mesh-timeout-all-shop"), secret()] {
        let server = create_shop().await;
        apply(&server, std::slice::from_ref(&resource)).await;
        let reason = format!("deleted with it: 1 {}. ", resource["type"].as_str().unwrap());
        server.local("DELETE /meshes/shop", None).await.assert(400, &reason);
        server.local("POST /apply", Some(json!({"delete": [mesh]}))).await.assert(400, &reason);
        server.local("POST /preview", Some(json!({"delete": [mesh]}))).await.assert(200, &reason);

        let preview = server.local("POST /preview", Some(json!({"delete": [mesh], "cascade": true}))).await.json();
        let listed = json!({"type": resource["type"], "mesh": "shop", "name": resource["name"]});
        assert_eq!(preview["resources"][0]["contents"], json!({"total": 1, "items": [listed]}));
        server.local("POST /apply", Some(json!({"delete": [resource, mesh]}))).await.assert(200, "");
    }
}

#[tokio::test]
async fn what_the_control_plane_has_created_needs_no_request() {
    let server = create_shop().await;
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    let spec =
        json!({"selector": {"dataplane": {"matchLabels": {}}}, "provider": {"type": "Bundled", "bundled": bundled}});
    apply(&server, &[json!({"type": MESH_IDENTITY.name, "mesh": "shop", "name": "corp", "spec": spec})]).await;
    server.dataplane("shop", "web").await;
    reconcile(&server).await;
    server.local("DELETE /meshes/shop/dataplanes/web", None).await.assert(200, "");
    let state = server.store.snapshot();
    assert!(state.count(MESH_TRUST) > 0 && state.count(SECRET) >= 3);
    server.local("DELETE /meshes/shop", None).await.assert(400, "deleted with it: 1 MeshIdentity. ");
    server.local("DELETE /meshes/shop/meshidentities/corp", None).await.assert(200, "");
    server.local("DELETE /meshes/shop", None).await.assert(200, "");
}

#[tokio::test]
async fn a_rollback_restores_the_policies_of_a_mesh_as_they_were_and_names_the_rest() {
    let server = create_shop().await;
    apply(&server, &[timeout("slow"), timeout("mesh-timeout-all-shop"), secret()]).await;
    server.local(&format!("DELETE {RETRIES}"), None).await.assert(200, "");
    let before = list_policies(&server);
    let revision = server.local("DELETE /meshes/shop?cascade=true", None).await.revision();
    assert_eq!(list_policies(&server), [""; 0]);

    let change = server.local(&format!("GET /history/{revision}"), None).await;
    assert!(!change.text.contains("YQ=="), "{}", change.text);
    let write = change.json()["undo"]["write"].take();
    assert!(write["notRestored"][0].as_str().unwrap().starts_with("Secrets (1)"), "{write}");
    let documents = Vec::from_iter([&write["document"]].into_iter().chain(write["contents"].as_array().unwrap()));
    server.local("POST /apply", Some(json!({"apply": documents, "skipDefaults": true}))).await.assert(200, "");
    assert_eq!(list_policies(&server), before);
    server.local("GET /meshes/shop/secrets", None).await.assert(200, "dataplane-token-signing-key");

    let again = server.local(&format!("GET /history/{revision}"), None).await;
    again.assert(200, "MeshTimeout slow: it exists again");
}
