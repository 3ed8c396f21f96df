//! Who leads.

use std::time::Duration;

use http::Method;
use kubernetes_store::{ElectionSettings, KubernetesStore};
use model::registry::CONFIG;
use model::{Key, Labels, Spec};
use serde_json::json;
use store::{CommitError, GuardFailure, Leadership, Store, Txn};
use test_cluster::SharedCluster;

use crate::cluster::{Fixture, SYSTEM};

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/kuma-system/leases/cp-leader-lease";

async fn open(fixture: &Fixture, identity: &str, lease_s: u64) -> KubernetesStore {
    let lease_duration = Duration::from_secs(lease_s);
    let election =
        ElectionSettings { identity: identity.to_owned(), lease_duration, renew_deadline: lease_duration * 4 / 5 };
    KubernetesStore::open(fixture.api().await, SYSTEM, "zone", election).await.unwrap()
}

async fn until(store: &KubernetesStore, leads: bool) -> Leadership {
    let mut leadership = store.leadership();
    let changed = leadership.wait_for(|now| now.leads == leads);
    *tokio::time::timeout(Duration::from_secs(30), changed).await.unwrap().unwrap()
}

#[test]
fn the_lease_decides_who_leads() {
    let Some(shared) = SharedCluster::start(Fixture::start()) else { return };
    shared.run(one_leads_and_another_follows_when_it_ends);
    shared.run(the_duration_in_the_lease_decides_when_it_is_free);
    shared.run(a_leader_that_lost_the_lease_writes_nothing_any_more);
}

async fn one_leads_and_another_follows_when_it_ends(fixture: &Fixture) {
    // The Lease does not expire, however slow the API server is.
    let first = open(fixture, "test", 600).await;
    let term = until(&first, true).await.term;
    let second = open(fixture, "second", 600).await;
    assert_eq!(*second.leadership().borrow(), Leadership { term, leads: false });
    first.close().await;
    assert!(!first.leadership().borrow().leads);
    assert!(until(&second, true).await.term > term);
    let lease = fixture.get(LEASE).await;
    assert_eq!(lease["spec"]["holderIdentity"], "second");
    second.close().await;
}

async fn the_duration_in_the_lease_decides_when_it_is_free(fixture: &Fixture) {
    let spec = json!({"holderIdentity": "crashed", "leaseDurationSeconds": 1});
    let (directory, name) = LEASE.rsplit_once('/').unwrap();
    fixture.request(Method::POST, directory, json!({"metadata": {"name": name}, "spec": spec})).await;
    let store = open(fixture, "patient", 600).await;
    until(&store, true).await;
    store.close().await;
}

async fn a_leader_that_lost_the_lease_writes_nothing_any_more(fixture: &Fixture) {
    let store = open(fixture, "test", 10).await;
    let term = until(&store, true).await.term;
    // Somebody who does not renew it either.
    fixture.request(Method::PATCH, LEASE, json!({"spec": {"holderIdentity": "thief", "leaseTransitions": term}})).await;
    until(&store, false).await;
    let spec = Spec::from_typed(json!({"config": "x"})).unwrap();
    let txn = Txn::new().require_term(term).put(Key::global(CONFIG, "c"), Labels::new(), spec);
    let fenced = store.commit(txn).await;
    assert!(matches!(fenced, Err(CommitError::Guard(GuardFailure::Term { .. }))), "{fenced:?}");
    assert!(until(&store, true).await.term > term + 1);
}
