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
