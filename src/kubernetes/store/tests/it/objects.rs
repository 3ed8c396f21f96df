//! How resources look to those who use Kubernetes, and theirs to the control plane.

use std::time::Duration;

use http::Method;
use model::kinds::dataplane::Registration;
use model::kinds::mesh::Mesh;
use model::registry::{CONFIG, DATAPLANE, MESH, MESH_TIMEOUT, SECRET};
use model::{Key, Labels, Spec};
use serde_json::{Value, json};
use store::{CommitError, Event, KindFilter, Store, Txn, Watch};
use test_cluster::SharedCluster;

use crate::cluster::Fixture;

const TIMEOUTS: &str = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshtimeouts";

fn spec(kind: model::Kind, json: Value) -> Spec {
    (kind.codec.decode)(json).unwrap()
}

async fn next_change(watch: &mut Watch) -> store::Change {
    match tokio::time::timeout(Duration::from_secs(20), watch.next()).await {
        Ok(Some(Event::Batch(batch))) => batch.changes[0].clone(),
        other => panic!("expected a change, got {other:?}"),
    }
}

#[test]
fn resources_are_kept_as_objects() {
    let Some(shared) = SharedCluster::start(Fixture::start()) else { return };
    shared.run(resources_are_stored_as_kuma_stores_them);
    shared.run(what_others_write_arrives_by_itself);
    shared.run(what_only_a_newer_version_knows_survives_a_write);
    shared.run(what_kubernetes_cannot_store_is_refused_with_the_reason);
    shared.run(a_name_moves_to_another_mesh_in_one_transaction);
    shared.run(a_dataplane_keeps_its_registration_and_loses_removed_labels);
}

async fn resources_are_stored_as_kuma_stores_them(fixture: &Fixture) {
    let store = fixture.open("test").await;
    let mesh = Key::global(MESH, "default");
    let dataplane = Key::new(DATAPLANE, "default", "web.1.kuma-system");
    let timeout = Key::new(MESH_TIMEOUT, "default", "slow.kuma-system");
    let labels: Labels = [("kuma.io/display-name", "web.1"), ("kuma.io/workload", "w"), ("team", "a")]
        .map(|(k, v)| (k.into(), v.into()))
        .into();
    let txn = Txn::new()
        .put(mesh.clone(), Labels::new(), Spec::from_typed(Mesh::default()).unwrap())
        .put_owned(
            dataplane.clone(),
            labels.clone(),
            spec(DATAPLANE, json!({"networking": {"address": "10.0.0.1"}})),
            mesh.clone(),
        )
        .put(timeout, Labels::new(), spec(MESH_TIMEOUT, json!({"to": []})))
        .put(Key::new(SECRET, "default", "s"), Labels::new(), spec(SECRET, json!({"data": "eA=="})))
        .put(Key::global(CONFIG, "c"), Labels::new(), spec(CONFIG, json!({"config": "x"})));
    store.commit(txn).await.unwrap();

    let object = fixture.get("/apis/kuma.io/v1alpha1/namespaces/kuma-system/dataplanes/web.1").await;
    let metadata = &object["metadata"];
    assert_eq!((&object["mesh"], &metadata["labels"]), (&json!("default"), &json!({"team": "a"})));
    assert_eq!(metadata["annotations"], json!({"kuma.io/display-name": "web.1", "kuma.io/workload": "w"}));
    assert_eq!(object["spec"], json!({"networking": {"address": "10.0.0.1"}}));
    let stored_mesh = fixture.get("/apis/kuma.io/v1alpha1/meshes/default").await;
    let owner = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "name": "default", "uid": stored_mesh["metadata"]["uid"]});
    assert_eq!(metadata["ownerReferences"], json!([owner]));
    let object = fixture.get(&format!("{TIMEOUTS}/slow")).await;
    assert_eq!(object["metadata"]["labels"], json!({"kuma.io/mesh": "default"}));
    let secret = fixture.get("/api/v1/namespaces/kuma-system/secrets/s").await;
    assert_eq!((&secret["type"], &secret["data"]), (&json!("system.kuma.io/secret"), &json!({"value": "eA=="})));
    assert_eq!(secret["metadata"]["labels"], json!({"kuma.io/mesh": "default"}));
    assert_eq!(fixture.get("/api/v1/namespaces/kuma-system/configmaps/c").await["data"], json!({"config": "x"}));

    // Another process reads the same.
    let other = fixture.open("other").await;
    let state = other.snapshot();
    let here = store.snapshot();
    assert_eq!(state.len(), 5);
    for resource in state.iter() {
        let own = here.get(&resource.key).unwrap();
        assert_eq!(
            (&own.spec, &own.meta.labels, &own.meta.owner),
            (&resource.spec, &resource.meta.labels, &resource.meta.owner)
        );
    }
    assert_eq!(state.get(&dataplane).unwrap().meta.labels, labels);
}

async fn what_others_write_arrives_by_itself(fixture: &Fixture) {
    let store = fixture.open("test").await;
    let mut watch = store.watch(Some(store.snapshot().revision()), KindFilter::All);
    let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTimeout", "metadata": {"name": "t"},
        "spec": {"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "3s"}}]}});
    fixture.request(Method::POST, TIMEOUTS, object).await;
    let created = next_change(&mut watch).await;
    assert_eq!((created.before, created.key.clone()), (None, Key::new(MESH_TIMEOUT, "default", "t.kuma-system")));
    // Its mesh is a label, so that it can move.
    let path = format!("{TIMEOUTS}/t");
    fixture.request(Method::PATCH, &path, json!({"metadata": {"labels": {"kuma.io/mesh": "other"}}})).await;
    next_change(&mut watch).await;
    let state = store.snapshot();
    assert_eq!((state.count(MESH_TIMEOUT), state.in_mesh(MESH_TIMEOUT, "other").count()), (1, 1));
    fixture.request(Method::DELETE, &path, Value::Null).await;
    assert_eq!(next_change(&mut watch).await.after, None);
    // ConfigMaps of others are none of Kuma's.
    let others = json!({"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": ""}});
    fixture.request(Method::POST, "/api/v1/namespaces/kuma-system/configmaps", others).await;
    fixture
        .request(
            Method::POST,
            "/api/v1/namespaces/kuma-system/configmaps",
            json!({"metadata": {"name": "own"}, "data": {"config": ""}}),
        )
        .await;
    assert_eq!(&*next_change(&mut watch).await.key.name, "own");
}

async fn what_only_a_newer_version_knows_survives_a_write(fixture: &Fixture) {
    let store = fixture.open("test").await;
    let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "spec": {"new": 1},
        "metadata": {"name": "m", "annotations": {"own": "x"}, "finalizers": ["example.com/f"]}});
    fixture.request(Method::POST, "/apis/kuma.io/v1alpha1/meshes", object).await;
    let key = Key::global(MESH, "m");
    let mut state = store.consistent().await.unwrap();
    let stored = std::sync::Arc::clone(state.get(&key).unwrap());
    let mut labels = stored.meta.labels.clone();
    labels.insert("team".to_owned(), "a".to_owned());
    store.commit(Txn::new().put(key.clone(), labels, stored.spec.clone())).await.unwrap();
    let object = fixture.get("/apis/kuma.io/v1alpha1/meshes/m").await;
    assert_eq!((&object["spec"]["new"], &object["metadata"]["annotations"]["own"]), (&json!(1), &json!("x")));
    assert_eq!(object["metadata"]["labels"], json!({"team": "a"}));
    // Who has put a finalizer there must clean up first.
    store.commit(Txn::new().delete(key.clone())).await.unwrap();
    state = store.snapshot();
    assert!(state.get(&key).is_some());
    let mut watch = store.watch(Some(state.revision()), KindFilter::All);
    fixture.request(Method::PATCH, "/apis/kuma.io/v1alpha1/meshes/m", json!({"metadata": {"finalizers": null}})).await;
    assert_eq!(next_change(&mut watch).await.after, None);
}

async fn what_kubernetes_cannot_store_is_refused_with_the_reason(fixture: &Fixture) {
    let store = fixture.open("test").await;
    let timeout = |name: &str| {
        Txn::new().put(Key::new(MESH_TIMEOUT, "default", name), Labels::new(), spec(MESH_TIMEOUT, json!({})))
    };
    let secret = |mesh: &str| Txn::new().put(Key::new(SECRET, mesh, "s"), Labels::new(), spec(SECRET, json!({})));
    store.commit(secret("a")).await.unwrap();
    let foreign = json!({"metadata": {"name": "tls"}, "type": "Opaque"});
    fixture.request(Method::POST, "/api/v1/namespaces/kuma-system/secrets", foreign).await;
    let tls = Txn::new().put(Key::new(SECRET, "a", "tls"), Labels::new(), spec(SECRET, json!({})));
    for (txn, reason) in [
        (timeout("t"), "must include namespace after the dot, ex. \"name.namespace\""),
        (timeout("t.none"), "namespaces \"none\" not found"),
        (timeout("T.kuma-system"), "a lowercase RFC 1123 subdomain"),
        (secret("b"), "mesh \"a\" has one of this name"),
        (tls, "exists and is no Secret"),
    ] {
        match store.commit(txn).await {
            Err(CommitError::Refused(why)) => assert!(why.contains(reason), "{why}"),
            other => panic!("expected {reason:?}, got {other:?}"),
        }
    }
}

async fn a_name_moves_to_another_mesh_in_one_transaction(fixture: &Fixture) {
    let store = fixture.open("test").await;
    let key = |mesh| Key::new(MESH_TIMEOUT, mesh, "t.kuma-system");
    let put = |mesh| Txn::new().put(key(mesh), Labels::new(), spec(MESH_TIMEOUT, json!({})));
    store.commit(put("b")).await.unwrap();
    store.commit(put("a").delete(key("b"))).await.unwrap();
    assert_eq!(["a", "b"].map(|mesh| store.snapshot().get(&key(mesh)).is_some()), [true, false]);
}

async fn a_dataplane_keeps_its_registration_and_loses_removed_labels(fixture: &Fixture) {
    let store = fixture.open("test").await;
    let mesh = Key::global(MESH, "default");
    let key = Key::new(DATAPLANE, "default", "web.kuma-system");
    let put = |txn: Txn, labels: Labels| {
        txn.put(key.clone(), labels, spec(DATAPLANE, json!({"networking": {"address": "10.0.0.1"}})))
    };
    let registration = |token: &str| Registration {
        claimed_labels: ["app".into()].into(),
        token_id: token.into(),
        agent_id: token.into(),
        ..Registration::default()
    };
    let register = |txn: Txn, token: &str| txn.put_status(key.clone(), Spec::from_typed(registration(token)).unwrap());
    let read_by_another = async || fixture.open("other").await.snapshot().get(&key).unwrap().clone();
    let with_mesh = Txn::new().put(mesh, Labels::new(), Spec::from_typed(Mesh::default()).unwrap());
    let workload = [("kuma.io/workload".into(), "w".into())].into();
    store.commit(register(put(with_mesh, workload), "first")).await.unwrap();
    assert_eq!(read_by_another().await.status(), Some(&registration("first")));

    store.commit(register(put(Txn::new(), Labels::new()), "second")).await.unwrap();
    let dataplane = read_by_another().await;
    assert_eq!((dataplane.status(), dataplane.label("kuma.io/workload")), (Some(&registration("second")), None));

    store.commit(put(Txn::new().delete(key.clone()), Labels::new())).await.unwrap();
    assert_eq!(read_by_another().await.status, None);
}
