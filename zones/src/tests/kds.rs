//! Tests of a zone and its global control plane when one side supports only KDS.

use std::sync::Arc;

use model::Key;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{DATAPLANE, MESH, MESH_TIMEOUT, ZONE, ZONE_INSIGHT};
use serde_json::json;
use store::{MemoryStore, Store, Txn};
use wire::kds::kds_sync_service_client::KdsSyncServiceClient;
use wire::zone_link::request::Question;
use wire::zone_link::{AdminQuestion, Stats, admin_question};

use super::*;
use crate::global::QuestionError;

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_falls_back_to_kds() {
    let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let zone: Arc<dyn Store> = Arc::new(MemoryStore::new());
    write(&global, MESH, "", "default", json!({})).await;
    write(&zone, DATAPLANE, "default", "web", json!({"networking": {"address": "10.0.0.1"}})).await;
    let connected = ConnectedZones::default();
    let address = serve(&global, &connected, Protocol::Kds, ZoneAuthentication::None).await;
    connect("east", &zone, &address, None);
    until(&zone, "the mesh comes", |state| state.count(MESH) == 1).await;
    until(&global, "the Dataplane comes", |state| state.count(DATAPLANE) == 1).await;
    let timeout = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "1s"}}]});
    write(&global, MESH_TIMEOUT, "default", "slow", timeout).await;
    until(&zone, "the policy comes", |state| state.count(MESH_TIMEOUT) == 1).await;
    global.commit(Txn::new().delete(Key::new(MESH_TIMEOUT, "default", "slow"))).await.unwrap();
    until(&zone, "the policy goes", |state| state.count(MESH_TIMEOUT) == 0).await;

    until(&global, "all streams are noted", |state| {
        let insight = state.get(&Key::global(ZONE_INSIGHT, "east")).and_then(|insight| insight.spec::<ZoneInsight>());
        let streams = insight.and_then(|insight| insight.kds_streams.as_ref());
        state.get(&Key::global(ZONE, "east")).is_some()
            && insight.is_some_and(|insight| insight.is_online() && insight.health_check.is_some())
            && streams.is_some_and(|streams| streams.stats.is_some() && streams.zone_to_global.is_some())
    })
    .await;
    let ask = |dataplane: &str| {
        let page = Some(admin_question::Page::Stats(Stats::default()));
        let question = AdminQuestion { mesh: "default".to_owned(), dataplane: dataplane.to_owned(), page };
        connected.ask("east", Question::Admin(question))
    };
    assert_eq!(ask("web").await, Ok(b"default/web".to_vec()));
    assert_eq!(ask("other").await, Err(QuestionError::Refused("no".to_owned())));
    assert_eq!(connected.status()["east"].version, "3.0.0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_is_too_long_after_decompression_ends_the_stream() {
    let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let address = serve(&global, &ConnectedZones::default(), Protocol::Kds, ZoneAuthentication::None).await;
    let channel = tonic::transport::Endpoint::from_shared(address.replace("grpc:", "http:")).unwrap().connect_lazy();
    let mut client = KdsSyncServiceClient::new(channel).send_compressed(tonic::codec::CompressionEncoding::Gzip);
    let long = wire::kds::DeltaDiscoveryResponse { nonce: "0".repeat(11 << 20), ..Default::default() };
    let mut call = tonic::Request::new(futures::stream::iter([long]));
    call.metadata_mut().insert("client-id", "east".parse().unwrap());
    call.metadata_mut().insert("features", crate::kds::HASH_SUFFIX.parse().unwrap());
    let requests = client.zone_to_global_sync(call).await.unwrap().into_inner();
    let error = futures::TryStreamExt::try_collect::<Vec<_>>(requests).await.unwrap_err();
    assert!(error.message().contains("multizone.global.kds.maxMsgSize"), "{error}");
}
