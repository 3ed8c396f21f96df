//! Tests of a zone whose resources exceed its quota on the global control plane.

use model::registry::{MESH, MESH_SERVICE};
use serde_json::json;
use store::MemoryStore;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn what_was_refused_comes_when_there_is_room() {
    let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let zone: Arc<dyn Store> = Arc::new(MemoryStore::new());
    write(&global, MESH, "", "default", json!({})).await;
    let one_port = store::Quota::new(|count| usize::from(count == "ports"));
    let context = context_with(&["global-1"], &global, &ConnectedZones::default(), ZoneAuthentication::None, one_port);
    connect("east", &zone, &listen(&context, Protocol::Link).await, None);
    until(&zone, "the mesh comes", |state| state.count(MESH) == 1).await;
    for name in ["first", "second"] {
        write(&zone, MESH_SERVICE, "default", name, json!({"ports": [{"port": 80}]})).await;
        until(&global, "the first one comes", |state| state.count(MESH_SERVICE) == 1).await;
    }
    zone.commit(Txn::new().delete(Key::new(MESH_SERVICE, "default", "first"))).await.unwrap();
    let has_second =
        |state: &State| state.list_kind(MESH_SERVICE).any(|service| service.key.name.starts_with("second"));
    until(&global, "the second one comes", has_second).await;
}
