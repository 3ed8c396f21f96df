//! Tests in which a zone connects while an earlier connection of the same zone still appears to be open.

use model::kinds::zone_insight::{KdsStream, KdsStreams, KdsSubscription, ZoneInsight};
use model::registry::{MESH, ZONE};
use model::{Spec, Timestamp};
use serde_json::json;
use store::MemoryStore;
use wire::kds::global_kds_service_client::GlobalKdsServiceClient;

use super::*;

fn store() -> Arc<dyn Store> {
    Arc::new(MemoryStore::new())
}

/// If the machine of a zone's leader dies, its connection stays open until pings time out. The next leader must not have to wait
/// for that timeout.
#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_of_a_zone_takes_over_at_once_from_any_instance() {
    let global = store();
    let zone = store();
    write(&global, MESH, "", "default", json!({})).await;
    let mut addresses = Vec::new();
    for instances in [&["global-1", "global-2"], &["global-2", "global-1"]] {
        let connected = ConnectedZones::default();
        addresses.push(serve_as(instances, &global, &connected, Protocol::Link, ZoneAuthentication::None).await);
    }
    let mut former = connect("east", &zone, &addresses[0], None);
    until_status(&mut former, |status| status.connected).await;
    until(&zone, "the former one received", |state| state.count(MESH) == 1).await;
    let mut next = connect("east", &zone, &addresses[1], None);
    until_status(&mut next, |status| status.connected).await;
    until_status(&mut former, |status| status.error.as_ref().is_some_and(|error| error.contains("took over"))).await;
}

/// Anyone can read a zone's instance ID from the ZoneInsight, so the ID must not count as proof of identity. In these tests, all
/// clients that connect as `east` have the same instance ID.
#[tokio::test(flavor = "multi_thread")]
async fn the_name_of_an_instance_does_not_displace_a_zone() {
    let global = store();
    let mut addresses = Vec::new();
    for instances in [&["global-1", "global-2"], &["global-2", "global-1"]] {
        let connected = ConnectedZones::default();
        addresses.push(serve_as(instances, &global, &connected, Protocol::Link, ZoneAuthentication::None).await);
    }
    let mut real = connect("east", &store(), &addresses[0], None);
    until_status(&mut real, |status| status.connected).await;
    let mut thief = connect("east", &store(), &addresses[1], None);
    until_status(&mut thief, |status| status.error.is_some()).await;
    assert!(real.borrow().connected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_whose_global_instance_died_connects_to_another_one() {
    for protocol in [Protocol::Link, Protocol::Kds] {
        let global = store();
        let instance = "global-0".to_owned();
        let since = Some(Timestamp::UNIX_EPOCH.into());
        let stream = KdsStream { global_instance_id: instance.clone(), connect_time: since };
        let subscription = KdsSubscription { global_instance_id: instance, connect_time: since, ..Default::default() };
        let insight = ZoneInsight {
            subscriptions: vec![subscription],
            kds_streams: Some(KdsStreams { zone_to_global: Some(stream), ..Default::default() }),
            ..Default::default()
        };
        write(&global, MESH, "", "default", json!({})).await;
        write(&global, ZONE, "", "east", json!({})).await;
        let txn = Txn::new().put(ZoneInsight::key("east"), Labels::new(), Spec::from_typed(insight).unwrap());
        global.commit(txn).await.unwrap();
        let address = serve(&global, &ConnectedZones::default(), protocol, ZoneAuthentication::None).await;
        let mut status = connect("east", &store(), &address, None);
        until_status(&mut status, |status| status.connected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_sends_everything_again_after_somebody_has_sent_for_it() {
    let global = store();
    write(&global, MESH, "", "default", json!({})).await;
    let address = serve(&global, &ConnectedZones::default(), Protocol::Link, ZoneAuthentication::None).await;
    let _status = connect("east", &store(), &address, None);
    let exchange = crate::link::Position::key(Some("east"));
    let has_all = |state: &State| state.get(&exchange).is_some_and(|own| own.spec.json().contains("revision"));
    until(&global, "the zone has sent everything", has_all).await;
    let sender = crate::link::Sender::Zone { name: "east".into() };
    crate::link::Inbox::new(Arc::clone(&global), sender).begin().await.unwrap();
    until(&global, "it has done so again", has_all).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_that_is_slow_to_answer_loses_its_zone_only_to_that_zone() {
    let global = store();
    let zone = store();
    let mut addresses = Vec::new();
    for instances in [&["silent", "global-2"], &["global-2", "silent"]] {
        let connected = ConnectedZones::default();
        addresses.push(serve_as(instances, &global, &connected, Protocol::Link, ZoneAuthentication::None).await);
    }
    until_status(&mut connect("east", &zone, &addresses[0], None), |status| status.connected).await;
    let mut thief = connect("east", &store(), &addresses[1], None);
    until_status(&mut thief, |status| status.connected || status.error.is_some()).await;
    assert!(thief.borrow().error.as_ref().is_some_and(|error| error.contains("there is another zone")));
    until_status(&mut connect("east", &zone, &addresses[1], None), |status| status.connected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_health_check_is_written_for_a_zone_with_a_link_at_another_instance() {
    let global = store();
    let mut addresses = Vec::new();
    for instances in [&["global-1", "global-2"], &["global-2", "global-1"]] {
        let connected = ConnectedZones::default();
        addresses.push(serve_as(instances, &global, &connected, Protocol::Link, ZoneAuthentication::None).await);
    }
    until_status(&mut connect("east", &store(), &addresses[0], None), |status| status.connected).await;
    let mut client = GlobalKdsServiceClient::new(
        tonic::transport::Endpoint::new(addresses[1].replace("grpc", "http")).unwrap().connect_lazy(),
    );
    for (zone, expected) in [("west", Ok(())), ("east", Err(tonic::Code::AlreadyExists))] {
        let mut call = tonic::Request::new(wire::kds::ZoneHealthCheckRequest {});
        call.metadata_mut().insert("client-id", zone.parse().unwrap());
        call.metadata_mut().insert("features", crate::kds::HASH_SUFFIX.parse().unwrap());
        assert_eq!(client.health_check(call).await.map(drop).map_err(|status| status.code()), expected);
    }
}
