//! Tests of operator mistakes: each side reports what is wrong, and no data is lost.

use model::kinds::zone_insight::ZoneInsight;
use model::labels::{ORIGIN, ORIGIN_GLOBAL};
use model::registry::{DATAPLANE, MESH, MESH_TIMEOUT};
use serde_json::json;
use store::MemoryStore;
use tokio::io::AsyncWriteExt;

use super::*;
use crate::zone::forget_global;

async fn zone_with(dataplane: &str) -> Arc<dyn Store> {
    let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
    write(&store, DATAPLANE, "default", dataplane, json!({"networking": {"address": "10.0.0.1"}})).await;
    store
}

fn says(why: &'static str) -> impl FnMut(&GlobalStatus) -> bool {
    move |status| status.error.as_ref().is_some_and(|error| error.contains(why))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_zone_of_the_same_name_takes_nothing_from_the_first() {
    for protocol in [Protocol::Link, Protocol::Kds] {
        let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
        write(&global, MESH, "", "default", json!({})).await;
        let connected = ConnectedZones::default();
        let both = &["global-1", "global-2"];
        let address = serve_as(both, &global, &connected, protocol, ZoneAuthentication::None).await;
        let connected_to_other = ConnectedZones::default();
        let other = &["global-2", "global-1"];
        let other = serve_as(other, &global, &connected_to_other, protocol, ZoneAuthentication::None).await;
        let first = zone_with("first").await;
        let second = zone_with("second").await;
        let mut status = connect("east", &first, &address, None);
        until(&global, "the first zone is there", |state| state.count(DATAPLANE) == 1).await;
        for address in [address, other] {
            let mut refused = connect("east", &second, &address, None);
            until_status(&mut refused, says("there is another zone \"east\"")).await;
        }
        until_status(&mut status, |status| status.connected).await;
        let state = global.snapshot();
        let insight: &ZoneInsight = state.spec(&ZoneInsight::key("east")).unwrap();
        assert_eq!(insight.subscriptions.len(), 1, "the first stays connected");
        let names: Vec<_> = state.list_kind(DATAPLANE).map(|dataplane| dataplane.key.name.to_string()).collect();
        assert!(names.len() == 1 && names[0].starts_with("first-"), "{names:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_without_tls_is_told_from_one_with_it() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("grpc://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            // Respond with the TLS alert `decode_error`, as a TLS server might respond to plaintext.
            stream.write_all(&[21, 3, 3, 0, 2, 2, 50]).await.unwrap();
        }
    });
    let mut status = connect("east", &zone_with("web").await, &address, None);
    until_status(&mut status, says("use grpcs://")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_token_file_is_named() {
    let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let address = serve(&global, &ConnectedZones::default(), Protocol::Link, ZoneAuthentication::ZoneToken).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut status = connect("east", &zone_with("web").await, &address, Some(file.path().to_owned()));
    until_status(&mut status, says("is empty")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_that_was_alone_for_a_while_gets_everything_again() {
    let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
    write(&global, MESH, "", "default", json!({})).await;
    let timeout = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "1s"}}]});
    write(&global, MESH_TIMEOUT, "default", "slow", timeout).await;
    let address = serve(&global, &ConnectedZones::default(), Protocol::Link, ZoneAuthentication::None).await;
    let zone = zone_with("web").await;
    let stop = CancellationToken::new();
    connect_until("east", &zone, &address, None, stop.clone());
    until(&zone, "the policy comes", |state| state.count(MESH_TIMEOUT) == 1).await;
    stop.cancel();

    let term = zone.leadership().borrow().term;
    forget_global(&*zone, term).await;
    let copy = zone.snapshot().list_kind(MESH_TIMEOUT).next().unwrap().clone();
    assert_eq!(copy.label(ORIGIN), Some(ORIGIN_GLOBAL), "it stays");
    zone.commit(Txn::new().delete(copy.key.clone())).await.unwrap();
    connect("east", &zone, &address, None);
    until(&zone, "the policy comes again", |state| state.count(MESH_TIMEOUT) == 1).await;
}
