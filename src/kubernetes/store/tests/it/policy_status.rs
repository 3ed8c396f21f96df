//! The status of policies, with the CRDs of this release and with those of Kuma.

use http::Method;
use kubernetes_store::{KubernetesStore, StatusWriteError};
use model::kinds::conditions::{Condition, ConditionsStatus, READY};
use model::registry::{MESH_REQUEST_AUTHENTICATION, MESH_TRACE};
use model::{Key, Labels, Spec};
use serde_json::json;
use store::{Store, Txn};
use test_support::eventually;

use crate::cluster::Fixture;

const TRACE: &str = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshtraces/a";

/// Writes the status of the resource, and checks that the store then has it.
async fn put_status(store: &KubernetesStore, key: &Key, reason: &str) {
    let status = ConditionsStatus { conditions: vec![Condition::holds("BackendRefsResolved", reason, "")] };
    store.commit(Txn::new().put_status(key.clone(), Spec::from_typed(status.clone()).unwrap())).await.unwrap();
    assert_eq!(store.snapshot().get(key).unwrap().status(), Some(&status));
}

#[tokio::test]
async fn the_ready_condition_changes_neither_the_generation_nor_the_resource() {
    let Some(fixture) = Fixture::start().await else { return };
    let store = fixture.open("test").await;
    let key = Key::new(MESH_TRACE, "default", "a.kuma-system");
    let put = |spec| Txn::new().put(key.clone(), Labels::new(), (MESH_TRACE.codec.decode)(spec).unwrap());
    let object = || store.policy_objects().remove(0);
    let ready = Condition::holds(READY, "Applied", "");
    store.commit(put(json!({"default": {}}))).await.unwrap();
    assert_eq!(fixture.get(TRACE).await["status"], json!({"observedGeneration": -1}));
    assert_eq!(store.snapshot().get(&key).unwrap().status, None);

    put_status(&store, &key, "First").await;
    let revision = store.snapshot().revision();
    store.set_ready(&object(), &ready).await.unwrap();
    eventually("the watch brings it", async || object().ready().is_some()).await.unwrap();
    assert_eq!(store.snapshot().revision(), revision);
    put_status(&store, &key, "Second").await;
    assert_eq!((object().generation, object().ready()), (1, Some(ready.clone())));

    let evaluated = object();
    store.commit(put(json!({"default": {"tags": []}}))).await.unwrap();
    store.set_ready(&evaluated, &Condition::fails(READY, "Late", "")).await.unwrap();
    assert_eq!((object().generation, object().ready()), (2, None));
    assert_eq!(fixture.get(TRACE).await["status"]["conditions"][1]["reason"], "Applied");

    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/meshtraces.kuma.io";
    let mut definition = fixture.get(path).await;
    definition["spec"]["versions"][0]["subresources"].take();
    fixture.request(Method::PUT, path, definition).await;
    let is_outdated =
        async || matches!(store.set_ready(&evaluated, &ready).await, Err(StatusWriteError::OutdatedDefinition));
    eventually("the subresource is gone", is_outdated).await.unwrap();
    put_status(&store, &key, "Third").await;
    check_key_sets(&store).await;
}

async fn check_key_sets(store: &KubernetesStore) {
    let key = Key::new(MESH_REQUEST_AUTHENTICATION, "default", "a.kuma-system");
    let rule = json!({"default": {"jwtRules": [{"issuer": "https://login.example", "audiences": ["a"]}]}});
    let spec = key.kind.codec.admit(json!({"rules": [rule]})).unwrap();
    store.commit(Txn::new().put(key.clone(), Labels::new(), spec)).await.unwrap();
    for field in ["error", "jwks"] {
        let status = (key.kind.codec.decode_status)(json!({"keySets": [{"issuer": "a", field: "b"}]})).unwrap();
        store.commit(Txn::new().put_status(key.clone(), status.clone())).await.unwrap();
        assert_eq!(store.snapshot().get(&key).unwrap().status, Some(status));
    }
}
