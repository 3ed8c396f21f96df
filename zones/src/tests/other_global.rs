//! Tests of a zone that connects to a global control plane with another cluster ID.

use model::kinds::config::CLUSTER_ID_RECORD;
use model::registry::{CONFIG, MESH, MESH_SERVICE, MESH_TIMEOUT, SECRET};
use serde_json::json;
use store::MemoryStore;

use super::*;
use crate::link::{ConfirmGlobalError, confirm_global, refused_by_zone};

async fn create_store(cluster_id: &str) -> Arc<dyn Store> {
    let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
    write(&store, CONFIG, "", &CLUSTER_ID_RECORD.key().name, json!({"config": cluster_id})).await;
    write(&store, MESH, "", "default", json!({})).await;
    store
}

async fn write_timeout(store: &Arc<dyn Store>, name: &str, value: &str) {
    let spec = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": value}}]});
    write(store, MESH_TIMEOUT, "default", name, spec).await;
}

fn list_timeouts(state: &State) -> Vec<&'static str> {
    let has = |value: &&str| state.list_kind(MESH_TIMEOUT).any(|policy| policy.spec.json().contains(value));
    ["1s", "2s", "3s", "4s"].into_iter().filter(has).collect()
}

/// Ends the previous connection of a zone, and connects it to this global control plane.
async fn switch(zone: &Arc<dyn Store>, global: &Arc<dyn Store>, protocol: Protocol, stop: &mut CancellationToken) {
    std::mem::take(stop).cancel();
    let address = serve(global, &ConnectedZones::default(), protocol, ZoneAuthentication::None).await;
    connect_until("east", zone, &address, None, stop.clone());
}

async fn until_refused(zone: &Arc<dyn Store>, cluster_id: &str) {
    let command = format!("`kumactl confirm-global {cluster_id}`");
    until(zone, "the refusal", |state| refused_by_zone(state).iter().any(|it| it.reason.contains(&command))).await;
}

#[tokio::test]
async fn another_global_control_plane_changes_nothing_until_it_is_confirmed() {
    for protocol in [Protocol::Link, Protocol::Kds] {
        let zone = create_store("standalone").await;
        let first = create_store("first").await;
        let second = create_store("second").await;
        let stop = &mut CancellationToken::new();
        write(&zone, MESH_SERVICE, "default", "api", json!({})).await;
        write_timeout(&first, "only-first", "1s").await;
        write_timeout(&first, "both", "2s").await;
        write_timeout(&second, "both", "3s").await;
        switch(&zone, &first, protocol, stop).await;
        until(&zone, "a standalone zone needs no confirmation", |state| list_timeouts(state) == ["1s", "2s"]).await;
        assert!(matches!(confirm_global(&zone.snapshot(), "second"), Err(ConfirmGlobalError::NoneWaits)));

        switch(&zone, &second, protocol, stop).await;
        until_refused(&zone, "second").await;
        write_timeout(&second, "later", "4s").await;
        until(&second, "the zone still sends", |state| state.count(MESH_SERVICE) == 1).await;
        assert_eq!(list_timeouts(&zone.snapshot()), ["1s", "2s"], "{protocol:?}");

        switch(&zone, &first, protocol, stop).await;
        until(&zone, "the first one needs no confirmation", |state| refused_by_zone(state).is_empty()).await;
        switch(&zone, &second, protocol, stop).await;
        until_refused(&zone, "second").await;
        assert!(matches!(confirm_global(&zone.snapshot(), "third"), Err(ConfirmGlobalError::OtherId(_))));
        assert_eq!(list_timeouts(&zone.snapshot()), ["1s", "2s"], "{protocol:?}");

        zone.commit(confirm_global(&zone.snapshot(), "second").unwrap()).await.unwrap();
        until(&zone, "the confirmed one", |state| list_timeouts(state) == ["3s", "4s"]).await;
        assert_eq!(refused_by_zone(&zone.snapshot()), []);
        stop.cancel();
    }
}

#[tokio::test]
async fn secrets_that_fill_a_transaction_wait_for_the_cluster_id() {
    let zone: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let stop = &mut CancellationToken::new();
    switch(&zone, &create_store("first").await, Protocol::Link, stop).await;
    until(&zone, "the mesh comes", |state| state.count(MESH) == 1).await;

    let second = create_store("second").await;
    let labels = Labels::from([(model::labels::KDS_SYNC.to_owned(), model::labels::ENABLED.to_owned())]);
    let spec = (SECRET.codec.decode)(json!({"data": "A".repeat(1 << 20)})).unwrap();
    let add = |txn: Txn, name| txn.put(Key::new(SECRET, "default", name), labels.clone(), spec.clone());
    second.commit(["a", "b", "c", "d", "e"].into_iter().fold(Txn::new(), add)).await.unwrap();
    switch(&zone, &second, Protocol::Link, stop).await;
    until_refused(&zone, "second").await;
    assert_eq!(zone.snapshot().count(SECRET), 0);
    zone.commit(confirm_global(&zone.snapshot(), "second").unwrap()).await.unwrap();
    until(&zone, "the Secrets come", |state| state.count(SECRET) == 5).await;
}

#[tokio::test]
async fn a_restore_of_another_cluster_changes_nothing_until_the_id_is_back() {
    let zone: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let global = create_store("first").await;
    write_timeout(&global, "slow", "1s").await;
    switch(&zone, &global, Protocol::Link, &mut CancellationToken::new()).await;
    until(&zone, "the policy comes", |state| list_timeouts(state) == ["1s"]).await;

    let other_id = (CONFIG.codec.decode)(json!({"config": "second"})).unwrap();
    let restore = Txn::new().put(CLUSTER_ID_RECORD.key(), Labels::new(), other_id);
    global.commit(restore.delete(Key::new(MESH_TIMEOUT, "default", "slow"))).await.unwrap();
    until_refused(&zone, "second").await;
    assert_eq!(list_timeouts(&zone.snapshot()), ["1s"]);

    write_timeout(&global, "slow", "2s").await;
    write(&global, CONFIG, "", &CLUSTER_ID_RECORD.key().name, json!({"config": "first"})).await;
    until(&zone, "the discarded change comes", |state| list_timeouts(state) == ["2s"]).await;
}
