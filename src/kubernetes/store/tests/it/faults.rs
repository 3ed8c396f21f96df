//! API servers that are away, forget, or do not know this control plane.

use std::time::Duration;

use http::Method;
use kubernetes_store::{KubernetesStore, KubernetesStoreError};
use model::registry::{CONFIG, MESH};
use model::{Key, Labels, Spec};
use serde_json::{Value, json};
use store::{CommitError, Event, GuardFailure, KindFilter, Store, Txn};
use test_cluster::{SharedCluster, TestCluster};

use crate::cluster::{Fixture, SYSTEM, election};

fn config(name: &str, text: &str) -> Txn {
    Txn::new().put(Key::global(CONFIG, name), Labels::new(), Spec::from_typed(json!({"config": text})).unwrap())
}

#[test]
fn other_writers_and_missing_definitions_are_noticed() {
    let Some(shared) = SharedCluster::start(Fixture::start()) else { return };
    shared.run(two_processes_notice_each_others_writes);
    // Last, because it deletes a CRD.
    shared.run(missing_definitions_and_rights_are_named_with_what_mends_them);
}

async fn two_processes_notice_each_others_writes(fixture: &Fixture) {
    let one = fixture.open("test").await;
    let two = fixture.open("second").await;
    let c = Key::global(CONFIG, "c");
    one.commit(config("c", "1")).await.unwrap();
    // The second one may not know it yet, and learns it from the refusal.
    let created = two.commit(config("c", "2").require_absent(c.clone())).await;
    assert!(matches!(created, Err(CommitError::Guard(GuardFailure::Exists(_)))), "{created:?}");
    let version = two.snapshot().get(&c).unwrap().meta.version;
    one.commit(config("c", "3")).await.unwrap();
    let replaced = two
        .commit(
            config("a", "")
                .put(c.clone(), Labels::new(), Spec::from_typed(json!({"config": "4"})).unwrap())
                .require_version(c.clone(), version),
        )
        .await;
    assert!(matches!(replaced, Err(CommitError::Guard(GuardFailure::Version { .. }))), "{replaced:?}");
    // Without a guard the last one wins.
    two.commit(config("c", "5")).await.unwrap();
    one.commit(config("c", "6")).await.unwrap();
    assert_eq!(fixture.get("/api/v1/namespaces/kuma-system/configmaps/c").await["data"]["config"], "6");
}

#[tokio::test]
#[ignore = "long"]
async fn the_store_outlives_its_api_server() {
    let Some(mut cluster) = TestCluster::start_or_skip().await else { return };
    cluster.create_namespace(SYSTEM, json!({})).await.unwrap();
    cluster.install_definitions().await.unwrap();
    let api = kubernetes_client::connect(Some(cluster.config().await.unwrap())).await.unwrap();
    let store = KubernetesStore::open(api, SYSTEM, "zone", election("test")).await.unwrap();
    let mut watch = store.watch(Some(store.commit(config("c", "1")).await.unwrap().revision), KindFilter::All);
    cluster.stop_api_server().await.unwrap();
    assert_eq!(store.snapshot().count(CONFIG), 1);
    let written = store.commit(config("c", "2")).await;
    assert!(matches!(written, Err(CommitError::Unavailable(_) | CommitError::Unknown)), "{written:?}");
    store.leadership().wait_for(|now| !now.leads).await.unwrap();
    cluster.restart_api_server().await.unwrap();
    let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": "m"}});
    cluster.request(Method::POST, "/apis/kuma.io/v1alpha1/meshes", &mesh).await.unwrap();
    match tokio::time::timeout(Duration::from_secs(60), watch.next()).await {
        Ok(Some(Event::Batch(batch))) => assert_eq!(batch.changes[0].key, Key::global(MESH, "m")),
        other => panic!("{other:?}"),
    }
    let mut leadership = store.leadership();
    tokio::time::timeout(Duration::from_secs(60), leadership.wait_for(|now| now.leads)).await.unwrap().unwrap();
    store.commit(config("c", "3")).await.unwrap();
}

async fn missing_definitions_and_rights_are_named_with_what_mends_them(fixture: &Fixture) {
    let config = fixture.cluster.config_of("system:serviceaccount:kuma-system:nobody", &["system:authenticated"]).await;
    let api = kubernetes_client::connect(Some(config.unwrap())).await.unwrap();
    let error = KubernetesStore::open(api, SYSTEM, "zone", election("nobody")).await.err().unwrap();
    assert!(matches!(&error, KubernetesStoreError::MissingRights(missing) if missing.len() > 30), "{error}");
    let text = error.to_string();
    assert!(text.contains("list meshes") && text.contains("kumactl install control-plane"), "{text}");

    const DEFINITION: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/workloads.kuma.io";
    fixture.request(Method::DELETE, DEFINITION, Value::Null).await;
    let error = test_support::eventually("the definition is gone", async || {
        fixture.cluster.request(Method::GET, DEFINITION, &Value::Null).await.is_err()
    });
    error.await.unwrap();
    let error =
        KubernetesStore::open(fixture.api().await, SYSTEM, "zone", election("test")).await.err().unwrap().to_string();
    fixture.cluster.install_definitions().await.unwrap();
    assert!(error.contains("workloads.kuma.io") && error.contains("kumactl install crds"), "{error}");
}
