//! Tests of the exchange between two stores, without a network.

mod repair;

use std::sync::Arc;

use model::labels::{ENABLED, KDS_SYNC, ORIGIN, ZONE as ZONE_LABEL};
use model::registry::{
    CONFIG, DATAPLANE, MESH, MESH_EXTERNAL_SERVICE, MESH_SERVICE, MESH_TIMEOUT, MESH_ZONE_ADDRESS, SECRET, ZONE,
};
use model::{Key, Kind, Labels, Meta, Resource, Spec, Timestamp};
use serde_json::{Value, json};
use store::{MemoryStore, Store, Txn};
use wire::zone_link as proto;

use super::*;
use crate::flow::{ZoneIdentity, ZonePeer, to_global};

/// A global control plane and one zone.
struct World {
    global: Arc<dyn Store>,
    zone: Arc<dyn Store>,
}

/// The labels that cause a Secret to be sent to all zones.
const TO_ALL: &[(&str, &str)] = &[(KDS_SYNC, ENABLED)];

/// The number of messages and resources that one exchange sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sent {
    messages: usize,
    resources: usize,
}

impl World {
    async fn new() -> Self {
        let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
        write(&global, ZONE, "", "east", &[], json!({})).await;
        Self { global, zone: Arc::new(MemoryStore::new()) }
    }

    /// Simulates one connection to the zone: sends all pending changes of the global control plane, and stores them in the zone.
    async fn to_zone(&self) -> Sent {
        let receiver = Receiver::Zone(ZonePeer::new("east"));
        exchange(&self.global, receiver, &self.zone, Sender::Global { term: 1 }).await
    }

    async fn to_global(&self) -> Sent {
        let receiver = Receiver::Global(ZoneIdentity::new("east"));
        exchange(&self.zone, receiver, &self.global, Sender::Zone { name: "east".into() }).await
    }
}

async fn exchange(from: &Arc<dyn Store>, receiver: Receiver, to: &Arc<dyn Store>, sender: Sender) -> Sent {
    let mut inbox = Inbox::new(Arc::clone(to), sender);
    let mut outbox = Outbox::new(Arc::clone(from), store_id(&**from).await.unwrap(), receiver, inbox.position());
    drain(&mut outbox, &mut inbox).await
}

/// Sends, stores and acknowledges messages until the outbox is empty. Messages that contain only a digest are not counted.
async fn drain(outbox: &mut Outbox, inbox: &mut Inbox) -> Sent {
    let mut sent = Sent::default();
    while let Some(message) = outbox.next_ready().await {
        sent.messages += usize::from(message.full || message.digest.is_none());
        sent.resources += message.puts.len() + message.deletes.len();
        if let Some(answer) = inbox.receive(message).await.unwrap() {
            outbox.resync_requests().update(answer.resyncs);
        }
    }
    sent
}

async fn write(store: &Arc<dyn Store>, kind: Kind, mesh: &str, name: &str, labels: &[(&str, &str)], spec: Value) {
    let labels: Labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let txn = Txn::new().put(Key::new(kind, mesh, name), labels, (kind.codec.decode)(spec).unwrap());
    store.commit(txn).await.unwrap();
}

fn resource(name: &str, labels: Labels) -> Resource {
    let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
    let spec = (MESH_SERVICE.codec.decode)(json!({})).unwrap();
    Resource { key: Key::new(MESH_SERVICE, "default", name), meta, spec, status: None }
}

fn timeout(connect: &str) -> Value {
    json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": connect}}]})
}

/// A MeshExternalService that refers to a Secret.
fn external(secret: &str) -> Value {
    let source = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": secret}});
    let endpoint = json!({"address": "192.0.2.1", "port": 443});
    json!({"match": {"port": 443, "protocol": "tcp", "type": "HostnameGenerator"}, "endpoints": [endpoint],
        "tls": {"enabled": true, "verification": {"caCert": source}}})
}

fn names(store: &Arc<dyn Store>, kind: Kind) -> Vec<String> {
    store.snapshot().list_kind(kind).map(|resource| resource.key.name.to_string()).collect()
}

#[tokio::test]
async fn a_link_goes_on_where_it_stopped() {
    let world = World::new().await;
    write(&world.global, MESH, "", "default", &[], json!({})).await;
    write(&world.global, MESH_TIMEOUT, "default", "slow", &[], timeout("1s")).await;
    assert_eq!(world.to_zone().await.resources, 2);
    assert_eq!(world.to_zone().await, Sent::default(), "nothing changed");
    write(&world.global, MESH_TIMEOUT, "default", "slow", &[], timeout("2s")).await;
    write(&world.global, MESH_TIMEOUT, "default", "fast", &[], timeout("1s")).await;
    assert_eq!(world.to_zone().await, Sent { messages: 2, resources: 2 });
    world.global.commit(Txn::new().delete(Key::new(MESH_TIMEOUT, "default", "slow"))).await.unwrap();
    assert_eq!(world.to_zone().await, Sent { messages: 1, resources: 1 });
    let left = names(&world.zone, MESH_TIMEOUT);
    assert!(left.len() == 1 && left[0].starts_with("fast-"), "{left:?}");
}

#[tokio::test]
async fn a_store_that_was_made_anew_is_received_from_the_start() {
    let mut world = World::new().await;
    write(&world.global, MESH, "", "default", &[], json!({})).await;
    write(&world.global, MESH, "", "old", &[], json!({})).await;
    world.to_zone().await;
    world.global = World::new().await.global;
    for _ in 0..9 {
        write(&world.global, MESH, "", "default", &[], json!({})).await;
    }
    world.to_zone().await;
    assert_eq!(names(&world.zone, MESH), ["default"]);
}

#[tokio::test]
async fn what_a_zone_wrote_stays_its_own() {
    let world = World::new().await;
    let own = [(ORIGIN, "zone"), (ZONE_LABEL, "east")];
    write(&world.zone, MESH_SERVICE, "default", "api", &own, json!({})).await;
    write(&world.zone, MESH_TIMEOUT, "default", "mine", &own, timeout("1s")).await;
    assert_eq!(world.to_global().await.resources, 2);
    assert_eq!(names(&world.global, MESH_TIMEOUT).len(), 1);
    world.to_zone().await;
    assert_eq!(names(&world.zone, MESH_TIMEOUT), ["mine"], "it does not come back as a copy");
    // Deleting the Zone also deletes the copies of the zone's resources and the stored position, so the zone sends everything
    // again.
    world.global.commit(Txn::new().delete(Key::global(ZONE, "east"))).await.unwrap();
    assert!(names(&world.global, MESH_TIMEOUT).is_empty());
    write(&world.global, ZONE, "", "east", &[], json!({})).await;
    world.to_global().await;
    assert_eq!(names(&world.global, MESH_TIMEOUT).len(), 1);
}

#[tokio::test]
async fn an_invalid_resource_keeps_no_other_back() {
    let world = World::new().await;
    write(&world.global, MESH, "", "default", &[], json!({})).await;
    let invalid = Spec::from_typed(json!({"selector": 5})).unwrap();
    let labels: Labels = [(ORIGIN.to_owned(), "global".to_owned())].into();
    let txn = Txn::new().put(Key::global(model::registry::HOSTNAME_GENERATOR, "bad"), labels, invalid);
    world.global.commit(txn).await.unwrap();
    write(&world.global, MESH, "", "later", &[], json!({})).await;
    world.to_zone().await;
    assert_eq!(names(&world.zone, MESH), ["default", "later"]);
    let stored = position::ExchangeState::read(&world.zone.snapshot(), None);
    assert_eq!(stored.refused.iter().map(|refused| refused.kind.as_str()).collect::<Vec<_>>(), ["HostnameGenerator"]);
}

#[tokio::test]
async fn a_mesh_in_use_is_not_lost_when_its_zone_joins_a_global_control_plane() {
    let world = World::new().await;
    for mesh in ["configured", "empty", "used"] {
        write(&world.zone, MESH, "", mesh, &[], json!({})).await;
    }
    write(&world.zone, DATAPLANE, "used", "web", &[], json!({"networking": {"address": "10.0.0.1"}})).await;
    write(&world.zone, MESH_TIMEOUT, "configured", "slow", &[(ORIGIN, "zone")], timeout("1s")).await;
    world.to_zone().await;
    assert_eq!(names(&world.zone, MESH), ["configured", "used"]);
}

#[tokio::test]
async fn a_mesh_with_proxies_stays_however_the_global_control_plane_withdraws_it() {
    let world = World::new().await;
    for mesh in ["deleted", "labelled", "unused"] {
        write(&world.global, MESH, "", mesh, &[], json!({})).await;
    }
    world.to_zone().await;
    for mesh in ["deleted", "labelled"] {
        write(&world.zone, DATAPLANE, mesh, "web", &[], json!({"networking": {"address": "10.0.0.1"}})).await;
    }
    world.global.commit(Txn::new().delete(Key::global(MESH, "deleted"))).await.unwrap();
    for mesh in ["labelled", "unused"] {
        write(&world.global, MESH, "", mesh, &[(KDS_SYNC, "disabled")], json!({})).await;
    }
    let refused = || position::ExchangeState::read(&world.zone.snapshot(), None).refused.len();
    world.to_zone().await;
    assert_eq!(names(&world.zone, MESH), ["deleted", "labelled"]);
    assert_eq!(refused(), 2);

    write(&world.global, MESH, "", "labelled", &[], json!({})).await;
    world.to_zone().await;
    assert_eq!(refused(), 1);
}

#[tokio::test]
async fn secrets_of_a_zone_are_not_deleted_with_their_mesh_on_the_global_control_plane() {
    let world = World::new().await;
    for mesh in ["with", "without"] {
        write(&world.global, MESH, "", mesh, &[], json!({})).await;
    }
    world.to_zone().await;
    write(&world.zone, SECRET, "with", "key", &[(ORIGIN, "zone")], json!({"data": "YQ=="})).await;
    let deleted = Txn::new().delete(Key::global(MESH, "with")).delete(Key::global(MESH, "without"));
    world.global.commit(deleted).await.unwrap();
    world.to_zone().await;
    assert_eq!(names(&world.zone, MESH), ["with"]);
}

#[tokio::test]
async fn a_zone_replaces_no_policy_of_the_global_control_plane_that_has_its_label() {
    let world = World::new().await;
    let name = model::names::synced_name("default", "audit", &["west", "shop"]);
    let place = [(ZONE_LABEL, "west"), (model::labels::NAMESPACE, "shop"), (model::labels::DISPLAY_NAME, "audit")];
    let of_zone = [&place[..], &[(ORIGIN, "zone"), (model::labels::POLICY_ROLE, "producer")]].concat();
    let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "api"}});
    let of_producer = |time| json!({"to": [{"targetRef": target, "default": {"connectionTimeout": time}}]});
    let received = async || {
        world.to_zone().await;
        world.zone.snapshot().get(&Key::new(MESH_TIMEOUT, "default", &name)).unwrap().spec.json().to_owned()
    };
    write(&world.global, MESH_TIMEOUT, "default", &name, &of_zone, of_producer("1s")).await;
    assert!(received().await.contains("1s"));
    write(&world.global, MESH_TIMEOUT, "default", "audit", &place, timeout("7s")).await;
    write(&world.global, MESH_TIMEOUT, "default", &name, &of_zone, of_producer("2s")).await;
    assert!(received().await.contains("7s"));
    world.global.commit(Txn::new().delete(Key::new(MESH_TIMEOUT, "default", &name))).await.unwrap();
    assert!(received().await.contains("7s"));
}

#[test]
fn a_zone_that_waits_does_not_replace_what_another_has_stored_meanwhile() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build().unwrap();
    let global = runtime.block_on(World::new()).global;
    let mut inbox = Inbox::new(Arc::clone(&global), Sender::Zone { name: "east".into() });
    let copy = to_global(&resource("pay", Labels::new()), &ZoneIdentity::new("east")).unwrap();
    runtime
        .block_on(inbox.receive(proto::Changes { puts: vec![message::resource(&copy)], ..Default::default() }))
        .unwrap();
    // Occupy the only blocking thread, so that validation has to wait until the zone west has stored the same name.
    let (release, released) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || released.recv());
    let complete = inbox.receive(proto::Changes { position: Some(Default::default()), ..Default::default() });
    let of_west =
        write(&global, MESH_SERVICE, "default", &copy.key.name, &[(ORIGIN, "zone"), (ZONE_LABEL, "west")], json!({}));
    let of_west = async {
        of_west.await;
        drop(release);
    };
    assert!(runtime.block_on(futures::future::join(complete, of_west)).0.is_err());
    assert_eq!(global.snapshot().get(&copy.key).unwrap().label(ZONE_LABEL), Some("west"));
}

#[tokio::test]
async fn a_disabled_zone_keeps_its_services_in_the_others_but_no_address() {
    let world = World::new().await;
    let of_west = [(ORIGIN, "zone"), (ZONE_LABEL, "west")];
    write(&world.global, MESH_SERVICE, "default", "api", &of_west, json!({})).await;
    write(&world.global, MESH_ZONE_ADDRESS, "default", "in", &of_west, json!({"address": "10.0.0.1", "port": 1})).await;
    for (enabled, counts) in [(true, [1, 1]), (false, [1, 0]), (true, [1, 1])] {
        write(&world.global, ZONE, "", "west", &[], json!({"enabled": enabled})).await;
        world.to_zone().await;
        assert_eq!([MESH_SERVICE, MESH_ZONE_ADDRESS].map(|kind| names(&world.zone, kind).len()), counts);
    }
}

fn two_services() -> store::Quota {
    store::Quota::new(|count| if count == "bytes" { 18_000 } else { 0 })
}

/// Builds a message with services of the zone `east`. Two such services fit into a quota of 18,000 bytes, but three do not.
fn services(names: &[&str]) -> proto::Changes {
    let put = |name: &&str| {
        let labels: Labels = (0..108).map(|n| (format!("text-{n}"), "x".repeat(50))).collect();
        message::resource(&to_global(&resource(name, labels), &ZoneIdentity::new("east")).unwrap())
    };
    let position = Some(proto::Position { store: "east".to_owned(), revision: 1, fingerprint: None });
    proto::Changes { puts: names.iter().map(put).collect(), position, ..proto::Changes::default() }
}

#[tokio::test]
async fn what_is_stored_of_a_zone_is_limited() {
    let world = World::new().await;
    let mut inbox =
        Inbox::new(Arc::clone(&world.global), Sender::Zone { name: "east".into() }).limited_to(two_services());
    let received = inbox.receive(services(&["a", "b", "c"])).await.unwrap().unwrap();
    assert_eq!((names(&world.global, MESH_SERVICE).len(), received.refused.len()), (2, 1));
    assert!(received.refused[0].reason.contains("quotas.zone.bytes"));
    // A new connection counts the copies that are already stored toward the quota.
    let mut inbox =
        Inbox::new(Arc::clone(&world.global), Sender::Zone { name: "east".into() }).limited_to(two_services());
    let received = inbox.receive(services(&["c"])).await.unwrap().unwrap();
    assert_eq!(received.refused.len(), 1);
    let deletes = services(&["a"]).puts.into_iter().filter_map(|put| put.id).collect();
    let received = inbox.receive(proto::Changes { deletes, ..services(&["c"]) }).await.unwrap().unwrap();
    assert_eq!((names(&world.global, MESH_SERVICE).len(), received.refused.len()), (2, 0));
    // Deletions are applied first and free quota for the new copies, even if the deleted names sort after the new names.
    let received = inbox.receive(proto::Changes { full: true, ..services(&["a", "aa"]) }).await.unwrap().unwrap();
    assert_eq!((names(&world.global, MESH_SERVICE).len(), received.refused.len()), (2, 0));
}

#[tokio::test]
async fn a_status_that_a_zone_does_not_send_any_more_takes_no_room() {
    let global = World::new().await.global;
    let mut inbox = Inbox::new(Arc::clone(&global), Sender::Zone { name: "east".into() }).limited_to(two_services());
    let long = json!({"addresses": [{"hostname": "x".repeat(15_000)}]}).to_string();
    for (name, label, status) in [("a", "one", Some(&long)), ("a", "two", None), ("b", "one", Some(&long))] {
        let copy = to_global(&resource(name, [(label.into(), "x".into())].into()), &ZoneIdentity::new("east")).unwrap();
        let puts = vec![proto::Resource { status: status.cloned(), ..message::resource(&copy) }];
        inbox.receive(proto::Changes { puts, position: Some(Default::default()), ..Default::default() }).await.unwrap();
    }
    assert_eq!(names(&global, MESH_SERVICE).len(), 2);
}

#[tokio::test]
async fn a_resource_that_is_too_long_keeps_no_other_back() {
    let world = World::new().await;
    write(&world.global, SECRET, "default", "long", TO_ALL, json!({"data": "A".repeat(4_000_000)})).await;
    write(&world.global, SECRET, "default", "short", TO_ALL, json!({"data": "AAAA"})).await;
    world.to_zone().await;
    assert_eq!(names(&world.zone, SECRET), ["short"]);
}

#[tokio::test]
async fn a_secret_is_in_a_zone_as_long_as_something_refers_to_it() {
    let world = World::new().await;
    for name in ["a", "b", "c"] {
        write(&world.global, SECRET, "default", name, &[], json!({"data": "AAEC"})).await;
    }
    assert_eq!(world.to_zone().await.resources, 0);
    write(&world.global, MESH_EXTERNAL_SERVICE, "default", "bank", &[], external("a")).await;
    assert_eq!(world.to_zone().await, Sent { messages: 1, resources: 2 }, "both come together");
    assert_eq!(names(&world.zone, SECRET), ["a"]);
    // The zone misses several changes of the external service. Afterwards the zone has only the Secret that the latest version of
    // the service refers to.
    for secret in ["b", "c"] {
        write(&world.global, MESH_EXTERNAL_SERVICE, "default", "bank", &[], external(secret)).await;
    }
    world.global.commit(Txn::new().delete(Key::new(SECRET, "default", "a"))).await.unwrap();
    world.to_zone().await;
    assert_eq!(names(&world.zone, SECRET), ["c"]);
    // A reference from the zone's own resource does not cause a Secret to be sent, but a label that names the zone does.
    let own = [(ORIGIN, "zone"), (ZONE_LABEL, "east")];
    write(&world.zone, MESH_EXTERNAL_SERVICE, "default", "own", &own, external("b")).await;
    world.to_global().await;
    world.to_zone().await;
    assert_eq!(names(&world.zone, SECRET), ["c"]);
    write(&world.global, SECRET, "default", "b", &[("zone.kuma.io/east", ENABLED)], json!({"data": "AAEC"})).await;
    world.to_zone().await;
    assert_eq!(names(&world.zone, SECRET), ["b", "c"]);
    world.global.commit(Txn::new().delete(Key::new(MESH_EXTERNAL_SERVICE, "default", "bank"))).await.unwrap();
    assert_eq!(world.to_zone().await, Sent { messages: 1, resources: 2 });
    assert_eq!(names(&world.zone, SECRET), ["b"]);
}

#[tokio::test]
async fn only_one_connection_of_a_zone_stores_its_changes() {
    let world = World::new().await;
    let receiver = || Receiver::Global(ZoneIdentity::new("east"));
    let sender = || Sender::Zone { name: "east".into() };
    let id = store_id(&*world.zone).await.unwrap();
    write(&world.zone, MESH_SERVICE, "default", "api", &[], json!({})).await;
    let mut outbox = Outbox::new(Arc::clone(&world.zone), id, receiver(), None);
    let message = outbox.next().await.unwrap();
    assert!(world.global.snapshot().list_kind(CONFIG).next().is_none());
    let mut inbox = Inbox::new(Arc::clone(&world.global), sender());
    inbox.receive(message).await.unwrap();
    let late = Inbox::new(Arc::clone(&world.global), sender());
    assert_eq!(late.position(), inbox.position());
}

#[tokio::test]
async fn no_position_gives_a_zone_secrets_that_it_would_not_get_now() {
    let global = World::new().await.global;
    let id = store_id(&*global).await.unwrap();
    let hidden = json!({"data": "AAAA"});
    let shown = json!({"data": "BBBB"});
    for name in ["deleted", "moved", "replaced"] {
        write(&global, SECRET, "default", name, TO_ALL, hidden.clone()).await;
    }
    let mut inline = external("");
    inline["tls"]["verification"] =
        json!({"clientKey": {"type": "InsecureInline", "insecureInline": {"value": "AAAA"}}});
    write(&global, MESH_EXTERNAL_SERVICE, "default", "bank", &[], inline).await;
    write(&global, MESH_EXTERNAL_SERVICE, "default", "bank", &[], external("unused")).await;
    write(&global, MESH_EXTERNAL_SERVICE, "default", "bank", &[], external("replaced")).await;
    write(&global, SECRET, "default", "unused", &[], hidden.clone()).await;
    write(&global, SECRET, "default", "moved", &[("zone.kuma.io/west", ENABLED)], hidden.clone()).await;
    global.commit(Txn::new().delete(Key::new(SECRET, "default", "deleted"))).await.unwrap();
    write(&global, SECRET, "default", "replaced", TO_ALL, shown.clone()).await;
    for revision in 0..global.snapshot().revision().0 {
        let fingerprint = global.snapshot().fingerprint_at(store::Revision(revision)).map(|it| it.0);
        let zone = Receiver::Zone(ZonePeer::new("east"));
        let position = Position { store: id.clone(), revision, fingerprint };
        let mut outbox = Outbox::new(Arc::clone(&global), id.clone(), zone, Some(position));
        let mut specs = Vec::new();
        while let Some(message) = outbox.next_ready().await {
            specs.extend(message.puts.into_iter().map(|put| put.spec));
        }
        assert!(specs.contains(&shown.to_string()) && !specs.concat().contains("AAAA"), "{revision}: {specs:?}");
    }
}

#[tokio::test]
async fn little_is_stored_about_the_exchange_with_a_zone() {
    let global = World::new().await.global;
    let long = "x".repeat(990);
    let id = |n| proto::ResourceId { r#type: long.clone(), mesh: long.clone(), name: format!("{n}{long}") };
    let puts = (0..100).map(|n| proto::Resource { id: Some(id(n)), ..Default::default() }).collect();
    let position = Some(proto::Position { store: long.repeat(100), revision: 1, fingerprint: None });
    let mut inbox = Inbox::new(Arc::clone(&global), Sender::Zone { name: "east".into() });
    inbox.receive(proto::Changes { puts, position, ..Default::default() }).await.unwrap();
    assert!(global.snapshot().get(&Position::key(Some("east"))).unwrap().spec.json().len() < 40_000);
}

/// Refuses transactions with more than three operations, and resources whose names begin with `bad`.
struct SmallTransactions(MemoryStore);

#[async_trait::async_trait]
impl Store for SmallTransactions {
    fn snapshot(&self) -> store::Snapshot {
        self.0.snapshot()
    }

    async fn consistent(&self) -> Result<store::Snapshot, store::ReadError> {
        self.0.consistent().await
    }

    async fn commit(&self, txn: Txn) -> Result<store::Committed, store::CommitError> {
        let is_bad = |op: &store::Op| matches!(op, store::Op::Put(put) if put.key.name.starts_with("bad"));
        if txn.ops.len() > 3 || txn.ops.iter().any(is_bad) {
            return Err(store::CommitError::Refused("too large".to_owned()));
        }
        self.0.commit(txn).await
    }

    fn watch(&self, from: Option<store::Revision>, filter: store::KindFilter) -> store::Watch {
        self.0.watch(from, filter)
    }

    fn leadership(&self) -> tokio::sync::watch::Receiver<store::Leadership> {
        self.0.leadership()
    }
}

#[tokio::test]
async fn a_transaction_that_is_too_large_does_not_stop_the_link() {
    let world = World { zone: Arc::new(SmallTransactions(MemoryStore::new())), ..World::new().await };
    for name in ["a", "b", "bad", "c", "d", "e", "f", "g"] {
        write(&world.global, MESH, "", name, &[], json!({})).await;
    }
    world.to_zone().await;
    assert_eq!(names(&world.zone, MESH), ["a", "b", "c", "d", "e", "f", "g"]);
    assert_eq!(position::ExchangeState::read(&world.zone.snapshot(), None).refused[0].name, "bad");
    assert!(position::ExchangeState::read(&world.zone.snapshot(), None).position.is_some());
}

#[tokio::test]
async fn what_the_store_has_refused_takes_no_room() {
    let global: Arc<dyn Store> = Arc::new(SmallTransactions(MemoryStore::new()));
    write(&global, ZONE, "", "east", &[], json!({})).await;
    let mut inbox = Inbox::new(Arc::clone(&global), Sender::Zone { name: "east".into() }).limited_to(two_services());
    for sent in [["a", "bad"], ["b", "c"]] {
        inbox.receive(services(&sent)).await.unwrap();
    }
    let refused: Vec<_> = inbox.refused().iter().map(|refused| refused.reason.contains("quotas.zone.bytes")).collect();
    assert_eq!((names(&global, MESH_SERVICE).len(), refused), (2, vec![false, true]));
}

#[tokio::test]
async fn no_resource_makes_a_message_too_long_for_the_link() {
    let world = World::new().await;
    write(&world.global, SECRET, "default", "long", TO_ALL, json!({"data": "A".repeat(17 << 20)})).await;
    let receiver = Receiver::Zone(ZonePeer::new("east"));
    let message = Outbox::new(Arc::clone(&world.global), "global".to_owned(), receiver, None).next().await.unwrap();
    assert!(prost::Message::encoded_len(&message) < 1 << 20);
    world.to_zone().await;
    let refused = position::ExchangeState::read(&world.zone.snapshot(), None).refused;
    assert!(refused[0].reason.contains("a copy has at most"), "{refused:?}");
}
