//! The labels and the report of a rotation of a mesh CA.

use identity::x509::{CertificateSubject, generate_authority};
use model::Key;
use model::kinds::mesh_trust::rollout::{ROTATING, ROTATION, SKIP_UNTIL};
use model::registry::{MESH, MESH_IDENTITY, MESH_TRUST};
use serde_json::{Value, json};
use store::{Store, Txn};

use crate::server::Server;

/// Writes as the control plane does.
async fn store(server: &Server, key: &Key, labels: &[(&str, i64)], spec: &Value) {
    let labels = labels.iter().map(|(label, time)| ((*label).to_owned(), time.to_string())).collect();
    let txn = Txn::new().put(key.clone(), labels, key.kind.codec.admit(spec.clone()).unwrap());
    server.store.commit(txn).await.unwrap();
}

#[tokio::test]
async fn users_neither_set_nor_remove_the_labels_of_a_rotation() {
    let server = Server::new();
    store(&server, &Key::global(MESH, "m"), &[(ROTATION, 7)], &json!({})).await;
    for (labels, status, warns) in [
        (json!({}), 200, false),
        (json!({ROTATION: "7"}), 200, false),
        (json!({ROTATION: "8"}), 200, true),
        (json!({SKIP_UNTIL: "8"}), 200, true),
        (json!({"trust.kuma.io/zone": "enabled"}), 400, false),
        (json!({"trust.kuma.io/other": "a"}), 400, false),
    ] {
        let answer = server.local("PUT /meshes/m", Some(json!({"type": "Mesh", "name": "m", "labels": labels}))).await;
        assert_eq!((answer.status, answer.text.contains("is ignored")), (status, warns), "{labels}");
        let stored = &server.local("GET /meshes/m", None).await.json()["labels"];
        assert!(stored[ROTATION] == "7" && stored[SKIP_UNTIL].is_null(), "{stored}");
    }
}

#[tokio::test]
async fn no_stored_label_hides_an_old_ca() {
    let server = Server::new();
    let now = clock::now();
    let [old, new, other] =
        ["a"; 3].map(|it| generate_authority(CertificateSubject::TrustDomain(it), now).unwrap().certificate_pem);
    let trust = Key::new(MESH_TRUST, "m", "main");
    let trusting = |ca: &str| json!({"trustDomain": "a", "caBundles": [{"type": "Pem", "pem": {"value": ca}}]});
    let spec = trusting(&old);
    let identity = json!({"provider": {"type": "Bundled", "bundled": {"autogenerate": {"enabled": true}}}});
    store(&server, &Key::new(MESH_IDENTITY, "m", "main"), &[], &identity).await;
    store(&server, &trust, &[], &spec).await;
    let status = (MESH_TRUST.codec.decode_status)(json!({"origin": {"kri": "id"}})).unwrap();
    server.store.commit(Txn::new().put_status(trust.clone(), status)).await.unwrap();
    let report = async || {
        let report = server.local("GET /meshes/m/_ca-rotation", None).await.json();
        json!([report["zones"][""]["outdated"], report["stillTrustedBy"]])
    };
    for (requested, completed) in [(i64::MAX, i64::MAX), (0, i64::MAX), (7, now.as_second() + 9000), (-1, i64::MIN)] {
        store(&server, &Key::global(MESH, "m"), &[(ROTATION, requested)], &json!({})).await;
        store(&server, &trust, &[(ROTATION, completed), (ROTATING, requested)], &spec).await;
        let start = server.local("POST /meshes/m/_ca-rotation", Some(json!({}))).await.json();
        assert_eq!(report().await, json!([true, []]), "{requested} {completed}");
        store(&server, &trust, &[(ROTATION, start["rotation"].as_i64().unwrap())], &spec).await;
        assert_eq!(report().await, json!([false, ["main"]]));
    }
    // A copy is found behind another certificate, and also by the next rotation.
    store(&server, &trust, &[], &trusting(&new)).await;
    store(&server, &Key::new(MESH_TRUST, "m", "copy"), &[], &trusting(&(other + &old))).await;
    assert_eq!(server.local("POST /meshes/m/_ca-rotation", Some(json!({}))).await.json()["started"], true);
    assert_eq!(report().await, json!([true, ["copy"]]));
}
