//! Dataplanes whose address is a host name.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actors::{ActorSettings, ControlPlane, DnsResolver};
use futures::future::{BoxFuture, FutureExt, pending, ready};
use identity::token::DataplaneClaims;
use model::kinds::dataplane::Registration;
use model::registry::{CONFIG, DATAPLANE, MESH_ZONE_ADDRESS};
use model::{Fault, FaultReason};
use serde_json::json;
use store::{Store, Txn};

use crate::admission::{RESOURCE, world_with_tokens};
use crate::world::{Proxy, World, dataplane_document, settings};

/// What names stand for. Those that end in `.silent` get no answer.
#[derive(Clone, Debug, Default)]
struct FakeResolver(Arc<Mutex<BTreeMap<String, IpAddr>>>);

impl FakeResolver {
    fn write(&self, name: &str, ip: &str) {
        self.0.lock().unwrap().insert(name.to_owned(), ip.parse().unwrap());
    }
}

impl DnsResolver for FakeResolver {
    fn look_up(&self, name: &str) -> BoxFuture<'static, Vec<IpAddr>> {
        if name.ends_with(".silent") {
            return pending().boxed();
        }
        ready(self.0.lock().unwrap().get(name).copied().into_iter().collect()).boxed()
    }
}

fn address(control_plane: &ControlPlane, name: &str) -> Option<String> {
    let (view, _) = control_plane.view("default")?;
    Some(view.dataplane(name)?.spec.address().to_owned())
}

fn north_has(control_plane: &ControlPlane, ip: &str) -> bool {
    let key = model::Key::new(MESH_ZONE_ADDRESS, "default", "north");
    control_plane
        .view("default")
        .is_some_and(|(view, _)| view.resource(&key).is_some_and(|north| north.spec.json().contains(ip)))
}

#[tokio::test(flavor = "multi_thread")]
async fn names_are_replaced_by_their_addresses_and_followed() {
    let resolver = FakeResolver::default();
    resolver.write("web.example", "10.0.0.7");
    let settings =
        ActorSettings { names: Arc::new(resolver.clone()), names_ttl: Duration::from_millis(1), ..settings() };
    let world = World::with(settings).await;
    for (name, host) in [("web", "web.example"), ("db", "db.example")] {
        let spec = json!({"networking": {"address": host, "inbound": [{"port": 8080}]}});
        world.put(DATAPLANE, name, spec).await;
    }
    world.until(|cp| address(cp, "web").as_deref() == Some("10.0.0.7")).await;
    assert_eq!(address(&world.control_plane, "db"), None, "what is not found is not there");

    resolver.write("db.example", "10.0.0.9");
    resolver.write("web.example", "10.0.0.8");
    world.until(|cp| address(cp, "db").as_deref() == Some("10.0.0.9")).await;
    world.until(|cp| address(cp, "web").as_deref() == Some("10.0.0.8")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_cannot_resolve_a_name_uses_the_stored_address_and_reports_that() {
    let [working, broken] = [FakeResolver::default(), FakeResolver::default()];
    working.write("north.example", "10.0.0.7");
    let settings = |names: &FakeResolver| ActorSettings {
        names: Arc::new(names.clone()),
        names_ttl: Duration::ZERO,
        ..settings()
    };
    let world = World::with(settings(&working)).await;
    world.put(MESH_ZONE_ADDRESS, "north", json!({"address": "north.example", "port": 10001})).await;
    world.until(|_| world.store.snapshot().list_kind(CONFIG).any(|it| it.spec.json().contains("10.0.0.7"))).await;

    let replica = ControlPlane::start(Arc::clone(&world.store) as _, settings(&broken)).unwrap();
    world.until(|_| replica.view("default").is_some()).await;
    let warns = || replica.unapplied().iter().any(|it| it.reason == FaultReason::DnsLookupFailed);
    assert!(north_has(&replica, "10.0.0.7") && warns());
    working.write("north.example", "10.0.0.8");
    world.until(|_| north_has(&replica, "10.0.0.8")).await;
    broken.write("north.example", "10.0.0.8");
    world.until(|_| !warns()).await;
    broken.0.lock().unwrap().clear();
    world.until(|_| warns()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_is_served_with_a_host_name_and_with_each_new_token() {
    let resolver = FakeResolver::default();
    resolver.write("web.example", "10.0.0.7");
    let deregistration_delay = Duration::from_secs(600);
    let (world, issue) =
        world_with_tokens(ActorSettings { names: Arc::new(resolver), deregistration_delay, ..settings() }).await;
    for address in ["web.example", "web.example", "10.0.0.8", "10.0.0.8"] {
        let token = issue(DataplaneClaims { mesh: "default".into(), ..Default::default() });
        let document = dataplane_document("web", &[]).replace("127.0.0.1", address);
        let mut proxy =
            Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, &document)], &[&token]).await;
        proxy.begin().await;
        proxy.next_clusters().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_names_of_a_zone_keep_no_other_name_and_no_first_view_back() {
    let resolver = FakeResolver::default();
    resolver.write("north.example", "10.0.0.7");
    let settings =
        || ActorSettings { names: Arc::new(resolver.clone()), names_ttl: Duration::from_millis(1), ..settings() };
    let world = World::with(settings()).await;
    let put = async |zone, name: &str, host: &str| {
        let spec = json!({"address": host, "port": 10001});
        world.put_labelled(MESH_ZONE_ADDRESS, name, &[("kuma.io/zone", zone)], spec).await;
    };
    for number in 0..500 {
        put("evil", &format!("evil-{number}"), &format!("h{number}.silent")).await;
    }
    put("evil", "a", "north.example").await;
    put("north", "north", "north.example").await;
    world.until(|cp| north_has(cp, "10.0.0.7")).await;
    resolver.write("north.example", "10.0.0.8");
    world.until(|cp| north_has(cp, "10.0.0.8")).await;
    let restarted = ControlPlane::start(Arc::clone(&world.store) as _, settings()).unwrap();
    world.until(|_| north_has(&restarted, "10.0.0.8")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_names_of_one_token_keep_no_other_proxy_waiting() {
    let resolver = FakeResolver::default();
    resolver.write("web.example", "10.0.0.7");
    let world = World::with(ActorSettings { names: Arc::new(resolver), ..settings() }).await;
    let spec = |address: &str| json!({"networking": {"address": address, "inbound": [{"port": 80}]}});
    let status =
        model::Spec::from_typed(Registration { token_id: "evil".to_owned(), ..Registration::default() }).unwrap();
    for number in 0..200 {
        let key = model::Key::new(DATAPLANE, "default", &format!("evil-{number}"));
        let spec = DATAPLANE.codec.admit(spec(&format!("h{number}.silent"))).unwrap();
        let txn = Txn::new().put(key.clone(), [].into(), spec).put_status(key, status.clone());
        world.store.commit(txn).await.unwrap();
    }
    let mut waiting = world.proxy("evil-0").await;
    waiting.begin().await;
    let says_why = |fault: &Fault| fault.message.contains("host name is not resolved");
    world.until(|cp| cp.proxies().iter().any(|proxy| proxy.unapplied.iter().any(says_why))).await;

    world.put(DATAPLANE, "web", spec("web.example")).await;
    let mut proxy = world.proxy("web").await;
    proxy.begin().await;
    proxy.next_clusters().await;
}
