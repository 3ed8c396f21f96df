//! Tests of KDS without a network.

use std::collections::VecDeque;
use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3;
use envoy_types::pb::google::protobuf::Any;
use model::labels::{ENABLED, KDS_SYNC, ORIGIN, ZONE as ZONE_LABEL};
use model::registry::{
    CONFIG, DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET, MESH, MESH_EXTERNAL_SERVICE, MESH_SERVICE, MESH_TIMEOUT,
    MESH_ZONE_ADDRESS, SECRET, ZONE,
};
use model::{Form, Key, Kind, Labels, registry};
use prost::Message;
use serde_json::{Value, json};
use store::{MemoryStore, Store, Txn};
use wire::kds::{ControlPlane, DeltaDiscoveryRequest, DeltaDiscoveryResponse, ErrorDetail, Resource};

use super::node::NodeMetadata;
use super::publisher::{Publisher, UnexpectedRequest};
use super::stream::{QUEUE_LEN_MAX, StreamEnd, send};
use super::subscriber::Subscriber;
use super::{codec, node};
use crate::flow::{self, Direction, ResourceCopy, SigningKeys, ZoneIdentity, ZonePeer};
use crate::link::{Inbox, Receiver, RefusedResource, Sender, UnreadableResource};

mod first_response;
mod own_fields;

/// The maximum message size in bytes that receivers accept in these tests.
const LEN_MAX: usize = 16 << 10;

/// Specs with every field that KDS carries.
fn examples() -> Vec<(Kind, Value)> {
    let time = "2026-03-01T10:00:00.250Z";
    let stats = json!({"responsesSent": "3", "responsesAcknowledged": "2", "responsesRejected": "1"});
    let signal = json!({
        "enabled": true, "envAllowed": true, "envInputPresent": true, "state": "ready", "overrideKinds": ["a"],
        "missingFields": ["b"], "blockedReasons": ["c"],
    });
    let labels = json!({"a": "1", "b": "2", "c": "3"});
    let dataplane = json!({"networking": {
        "address": "10.0.0.1",
        "inbound": [{
            "port": 80, "servicePort": 8080, "serviceAddress": "127.0.0.2", "address": "10.0.0.2",
            "health": {"ready": true},
            "serviceProbe": {"interval": "10s", "timeout": "0.500s", "unhealthyThreshold": 3, "healthyThreshold": 1, "tcp": {}},
            "state": "NotReady", "name": "main", "protocol": "http",
        }],
        "outbound": [{
            "address": "127.0.0.1", "port": 81,
            "backendRef": {"kind": "MeshService", "name": "api", "port": 80, "labels": labels},
        }],
        "transparentProxying": {
            "redirectPortInbound": 15006, "redirectPortOutbound": 15001, "directAccessServices": ["*"],
            "reachableBackends": {"refs": [
                {"kind": "MeshService", "name": "api", "namespace": "shop", "port": 80, "labels": labels},
            ]},
        },
        "admin": {"port": 9901},
        "listeners": [{"type": "ZoneIngress", "address": "10.0.0.3", "port": 10001, "name": "in", "state": "NotReady"}],
    }});
    let insight = json!({
        "subscriptions": [{
            "id": "1", "controlPlaneInstanceId": "cp", "connectTime": time, "disconnectTime": time,
            "status": {"lastUpdateTime": time, "total": stats, "cds": stats, "eds": stats, "lds": stats, "rds": stats},
            "version": {
                "kumaDp": {"version": "3.0.0", "gitTag": "t", "gitCommit": "c", "buildDate": "d", "kumaCpCompatible": true},
                "envoy": {"version": "1.39.0", "build": "b", "kumaDpCompatible": true},
                "dependencies": {"coredns": "1.0"},
            },
            "generation": 7,
        }],
        "mTLS": {
            "certificateExpirationTime": time, "lastCertificateRegeneration": time, "certificateRegenerations": 2,
            "issuedBackend": "i", "supportedBackends": ["s"],
        },
        "metadata": {"port": 9901, "ratio": 0.5, "list": [1, "two", null], "nested": {"a": true}},
        "openTelemetry": {"backends": [{"name": "otel", "traces": signal, "logs": signal, "metrics": signal}]},
    });
    vec![
        (CONFIG, json!({"config": "text"})),
        (DATAPLANE, dataplane),
        (DATAPLANE_INSIGHT, insight),
        (GLOBAL_SECRET, json!({"data": "AAEC"})),
        (MESH, json!({"meshServices": {"mode": "Exclusive"}, "skipCreatingInitialPolicies": ["*"]})),
        (SECRET, json!({"data": "AAEC"})),
    ]
}

fn copy(kind: Kind, spec: Value) -> ResourceCopy {
    let labels = Labels::from([("b".to_owned(), "2".to_owned()), ("a".to_owned(), "1".to_owned())]);
    let status = kind.has_status.then(|| (kind.codec.decode_status)(json!({})).unwrap());
    ResourceCopy {
        key: Key::new(kind, "default", "with.dots"),
        labels,
        spec: (kind.codec.decode)(spec).unwrap(),
        status,
    }
}

#[test]
fn resources_of_every_kind_come_back_as_they_were() {
    let exchanged = |kind: &&Kind| {
        let flows = flow::flows(**kind, Direction::ToZone) || flow::flows(**kind, Direction::ToGlobal);
        flows && codec::is_exchanged(**kind)
    };
    let empty = registry::KINDS.iter().filter(exchanged).map(|kind| (*kind, json!({})));
    for (kind, spec) in empty.chain(examples()) {
        let copy = copy(kind, spec.clone());
        assert_eq!(serde_json::from_str::<Value>(copy.spec.json()).unwrap_or_default().get("spec"), None);
        let encoded = codec::encode(&copy).unwrap();
        assert_eq!(codec::key(kind, &encoded.name), copy.key);
        let decoded = codec::decode(kind, &encoded.encode_to_vec()).unwrap();
        assert_eq!(decoded.copy, Ok(copy), "{kind}");
        if kind.form == Form::Proto && spec != json!({}) {
            let canonical = (kind.codec.decode)(spec.clone()).unwrap();
            assert_eq!(serde_json::from_str::<Value>(canonical.json()).unwrap(), spec, "{kind}: a field is not tested");
        }
    }
}

#[test]
fn insights_with_many_values_are_not_read() {
    for (count, is_read) in [(1000, true), (10_000, false)] {
        let encoded = codec::encode(&copy(DATAPLANE_INSIGHT, json!({"metadata": {"a": vec![1; count]}}))).unwrap();
        assert_eq!(codec::decode(DATAPLANE_INSIGHT, &encoded.encode_to_vec()).unwrap().copy.is_ok(), is_read);
    }
}

#[test]
fn a_response_without_an_answer_keeps_no_resources_of_other_kinds() {
    let ResourceCopy { key, labels, spec, .. } = copy(CONFIG, json!({}));
    let txn = Txn::new().put(key.clone(), labels, spec);
    let mut state = store::State::new();
    state.apply(&txn, model::Timestamp::UNIX_EPOCH, 1).unwrap();
    let former = Arc::downgrade(state.get(&key).unwrap());
    let mut publisher = Publisher::new("global", Receiver::Zone(ZonePeer::new("east")), state.clone().into(), LEN_MAX);
    publisher.request(DeltaDiscoveryRequest { type_url: MESH.name.to_owned(), ..Default::default() }).unwrap();
    state.apply(&txn, model::Timestamp::UNIX_EPOCH, 1).unwrap();
    state = state.without_history();
    publisher.advance(state.into());
    assert!(former.upgrade().is_none());
}

#[test]
fn long_resources_are_not_read() {
    let packed =
        Any { type_url: "type.googleapis.com/kuma.mesh.v1alpha1.KumaResource".to_owned(), value: vec![0; 4 << 20] };
    let resource = Resource { name: "web.default".to_owned(), resource: Some(packed), ..Resource::default() };
    let received = codec::decode(DATAPLANE, &resource.encode_to_vec()).unwrap();
    assert_eq!((received.id.name.as_str(), received.copy), ("web", Err(UnreadableResource::TooLong(4 << 20))));
}

#[test]
fn messages_are_those_of_delta_xds() {
    let subscriber = Subscriber::new("east", Direction::ToZone);
    let own = NodeMetadata::own("cp-1", "3.0.0", "{}");
    let request = subscriber.subscribe(&own).remove(0);
    let request = v3::DeltaDiscoveryRequest::decode(&*request.encode_to_vec()).unwrap();
    let node = request.node.unwrap();
    assert_eq!((node.id.as_str(), &*request.resource_names_subscribe), ("east", &["*".to_owned()][..]));
    assert!(node.metadata.unwrap().fields.contains_key("features"));
    let refused = DeltaDiscoveryRequest {
        response_nonce: "7".to_owned(),
        error_detail: Some(ErrorDetail { message: "no".to_owned() }),
        ..DeltaDiscoveryRequest::default()
    };
    let refused = v3::DeltaDiscoveryRequest::decode(&*refused.encode_to_vec()).unwrap();
    assert_eq!((refused.response_nonce.as_str(), &*refused.error_detail.unwrap().message), ("7", "no"));

    let resource = codec::encode(&copy(DATAPLANE, json!({}))).unwrap();
    let response = DeltaDiscoveryResponse {
        resources: vec![resource.encode_to_vec().into()],
        type_url: "Dataplane".to_owned(),
        nonce: "8".to_owned(),
        removed_resources: vec!["gone.default".to_owned()],
        control_plane: Some(ControlPlane { identifier: "global".to_owned() }),
    };
    let read = v3::DeltaDiscoveryResponse::decode(&*response.encode_to_vec()).unwrap();
    assert_eq!(
        (&read.type_url, &read.nonce, &read.removed_resources),
        (&response.type_url, &response.nonce, &response.removed_resources)
    );
    assert_eq!(read.control_plane.unwrap().identifier, "global");
    let read = &read.resources[0];
    assert_eq!((&read.name, &read.version, &read.resource), (&resource.name, &resource.version, &resource.resource));
}

#[test]
fn equal_resources_have_equal_versions() {
    let version = |address: &str| {
        let copy = copy(DATAPLANE, json!({"networking": {"address": address}}));
        codec::encode(&copy).unwrap().version
    };
    assert_eq!(version("10.0.0.1"), version("10.0.0.1"));
    assert_ne!(version("10.0.0.1"), version("10.0.0.2"));
}

#[test]
fn a_control_plane_says_who_it_is() {
    let own = NodeMetadata::own("cp-1", "3.0.0", "{}");
    assert_eq!(NodeMetadata::read(Some(&own.node("east"))), own);
    assert!(own.features.contains(node::PRODUCER_POLICIES));
    assert_eq!(NodeMetadata::read(None), NodeMetadata::default());
}

/// A global control plane and one zone, with a stream in each direction.
struct World {
    global: Arc<dyn Store>,
    zone: Arc<dyn Store>,
}

/// One KDS stream, whose messages the test delivers manually.
struct Exchange {
    from: Arc<dyn Store>,
    publisher: Publisher,
    subscriber: Subscriber,
    inbox: Inbox,
    /// Responses that were sent.
    responses: Vec<Response>,
    /// The resources that the receiver has rejected.
    refused: Vec<RefusedResource>,
}

/// A summary of a response: its kind, and the numbers of sent and removed resources.
#[derive(Debug, PartialEq, Eq)]
struct Response {
    kind: String,
    resources: usize,
    removed: usize,
}

impl World {
    async fn new() -> Self {
        let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
        write(&global, ZONE, "", "east", &[], json!({})).await;
        Self { global, zone: Arc::new(MemoryStore::new()) }
    }

    async fn to_zone(&self) -> Exchange {
        let peer = ZonePeer { signing_keys: SigningKeys::Whole, ..ZonePeer::new("east") };
        Exchange::open(&self.global, Receiver::Zone(peer), &self.zone, Sender::Global { term: 1 }).await
    }

    async fn to_global(&self) -> Exchange {
        let receiver = Receiver::Global(ZoneIdentity::new("east"));
        Exchange::open(&self.zone, receiver, &self.global, Sender::Zone { name: "east".into() }).await
    }
}

impl Exchange {
    async fn open(from: &Arc<dyn Store>, receiver: Receiver, to: &Arc<dyn Store>, sender: Sender) -> Self {
        let direction = if matches!(receiver, Receiver::Zone(_)) { Direction::ToZone } else { Direction::ToGlobal };
        let mut inbox = Inbox::new(Arc::clone(to), sender);
        inbox.begin().await.unwrap();
        let mut exchange = Self {
            from: Arc::clone(from),
            publisher: Publisher::new("cp", receiver, from.snapshot(), LEN_MAX),
            subscriber: Subscriber::new("east", direction),
            inbox,
            responses: Vec::new(),
            refused: Vec::new(),
        };
        let requests = exchange.subscriber.subscribe(&NodeMetadata::default());
        for request in requests {
            exchange.request(request).await;
        }
        exchange
    }

    /// Delivers a request to the publisher, and then delivers all resulting responses and acknowledgments.
    async fn request(&mut self, request: DeltaDiscoveryRequest) {
        let responses = self.publisher.request(request).unwrap().1;
        self.deliver(responses).await;
    }

    /// Delivers responses to the subscriber in order, including any further responses that their acknowledgments trigger.
    async fn deliver(&mut self, responses: Vec<DeltaDiscoveryResponse>) {
        let mut on_the_way = VecDeque::from(responses);
        while let Some(response) = on_the_way.pop_front() {
            on_the_way.extend(self.respond(response).await);
        }
    }

    async fn respond(&mut self, response: DeltaDiscoveryResponse) -> Vec<DeltaDiscoveryResponse> {
        self.responses.push(Response {
            kind: response.type_url.clone(),
            resources: response.resources.len(),
            removed: response.removed_resources.len(),
        });
        let nonce = response.nonce.clone();
        let changes = self.subscriber.read(response).unwrap();
        let kind = changes.kind;
        let refused = self.inbox.receive_kind(changes).await.unwrap();
        let answer = self.subscriber.answer(kind, nonce, &refused);
        assert_eq!(answer.error_detail.is_some(), !refused.is_empty());
        self.refused.extend(refused);
        self.publisher.request(answer).unwrap().1
    }

    /// Delivers all changes since the last synchronization, and returns a summary of each response that was sent.
    async fn run(&mut self) -> Vec<Response> {
        self.responses.clear();
        let responses = self.publisher.advance(self.from.snapshot());
        self.deliver(responses).await;
        std::mem::take(&mut self.responses)
    }
}

async fn write(store: &Arc<dyn Store>, kind: Kind, mesh: &str, name: &str, labels: &[(&str, &str)], spec: Value) {
    let labels: Labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let txn = Txn::new().put(Key::new(kind, mesh, name), labels, (kind.codec.decode)(spec).unwrap());
    store.commit(txn).await.unwrap();
}

fn timeout(connect: &str) -> Value {
    json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": connect}}]})
}

fn names(store: &Arc<dyn Store>, kind: Kind) -> Vec<String> {
    store.snapshot().list_kind(kind).map(|resource| resource.key.name.to_string()).collect()
}

fn response(kind: Kind, resources: usize, removed: usize) -> Response {
    Response { kind: kind.name.to_owned(), resources, removed }
}

#[tokio::test]
async fn changes_are_sent_once() {
    let world = World::new().await;
    write(&world.global, MESH, "", "default", &[], json!({})).await;
    let mut stream = world.to_zone().await;
    assert!(stream.responses.iter().any(|sent| *sent == response(MESH, 1, 0)));
    assert!(stream.run().await.is_empty(), "nothing changed");
    write(&world.global, MESH_TIMEOUT, "default", "slow", &[], timeout("1s")).await;
    write(&world.global, MESH_TIMEOUT, "default", "fast", &[], timeout("1s")).await;
    assert_eq!(stream.run().await, [response(MESH_TIMEOUT, 2, 0)]);
    world.global.commit(Txn::new().delete(Key::new(MESH_TIMEOUT, "default", "slow"))).await.unwrap();
    assert_eq!(stream.run().await, [response(MESH_TIMEOUT, 0, 1)]);
    let left = names(&world.zone, MESH_TIMEOUT);
    assert!(left.len() == 1 && left[0].starts_with("fast-"), "{left:?}");
}

#[tokio::test]
async fn a_new_stream_makes_up_for_what_was_missed() {
    let world = World::new().await;
    write(&world.zone, MESH_SERVICE, "default", "old", &[], json!({})).await;
    write(&world.zone, MESH_SERVICE, "default", "api", &[], json!({})).await;
    world.to_global().await;
    assert_eq!(names(&world.global, MESH_SERVICE).len(), 2);
    world.zone.commit(Txn::new().delete(Key::new(MESH_SERVICE, "default", "old"))).await.unwrap();
    // This service belongs to another zone, so the new stream from `east` must not delete it.
    let west = [(ORIGIN, "zone"), (ZONE_LABEL, "west")];
    write(&world.global, MESH_SERVICE, "default", "web", &west, json!({})).await;
    world.to_global().await;
    let left = names(&world.global, MESH_SERVICE);
    assert!(left.len() == 2 && left[0].starts_with("api-") && left[1] == "web", "{left:?}");
}

#[tokio::test]
async fn only_the_newest_stream_of_a_zone_is_stored() {
    let world = World::new().await;
    let mut earlier = world.to_global().await;
    world.to_global().await;
    write(&world.zone, MESH_SERVICE, "default", "api", &[], json!({})).await;
    let late = earlier.publisher.advance(world.zone.snapshot()).remove(0);
    let changes = earlier.subscriber.read(late).unwrap();
    assert!(earlier.inbox.receive_kind(changes).await.is_err());
}

#[tokio::test]
async fn a_disabled_zone_has_no_address_in_the_others() {
    let world = World::new().await;
    write(&world.global, ZONE, "", "west", &[], json!({})).await;
    let of_west = [(ORIGIN, "zone"), (ZONE_LABEL, "west")];
    write(&world.global, MESH_ZONE_ADDRESS, "default", "in", &of_west, json!({"address": "10.0.0.1", "port": 1})).await;
    let mut stream = world.to_zone().await;
    write(&world.global, ZONE, "", "west", &[], json!({"enabled": false})).await;
    assert_eq!(stream.run().await, [response(MESH_ZONE_ADDRESS, 0, 1)]);
    write(&world.global, ZONE, "", "west", &[], json!({"enabled": true})).await;
    assert_eq!(stream.run().await, [response(MESH_ZONE_ADDRESS, 1, 0)]);
}

#[tokio::test]
async fn a_secret_of_the_zone_stays_and_is_reported_once() {
    let world = World::new().await;
    for name in ["ca", "other"] {
        write(&world.global, SECRET, "default", name, &[(KDS_SYNC, ENABLED)], json!({"data": "AAEC"})).await;
    }
    write(&world.zone, SECRET, "default", "ca", &[], json!({"data": "AQ=="})).await;
    let refused = world.to_zone().await.refused;
    assert_eq!(refused.iter().map(|refused| refused.name.as_str()).collect::<Vec<_>>(), ["ca"]);
    assert_eq!(names(&world.zone, SECRET), ["ca", "other"], "no other is kept back");
    assert_eq!(world.to_zone().await.refused, []);
}

#[tokio::test]
async fn an_unknown_kind_gets_no_answer() {
    let world = World::new().await;
    let mut publisher =
        Publisher::new("global", Receiver::Zone(ZonePeer::new("east")), world.global.snapshot(), LEN_MAX);
    let mut subscribe = |type_url: &str| {
        publisher.request(DeltaDiscoveryRequest { type_url: type_url.to_owned(), ..Default::default() }).unwrap().1
    };
    assert!(subscribe("MeshNovelty").is_empty());
    assert!(subscribe(DATAPLANE.name).is_empty(), "zones do not get it");
}

#[tokio::test]
async fn everything_is_sent_once_until_it_is_answered() {
    let world = World::new().await;
    let mut publisher =
        Publisher::new("global", Receiver::Zone(ZonePeer::new("east")), world.global.snapshot(), LEN_MAX);
    let request = |nonce: &str| DeltaDiscoveryRequest {
        type_url: MESH.name.to_owned(),
        response_nonce: nonce.to_owned(),
        ..Default::default()
    };
    let nonce = publisher.request(request("")).unwrap().1.remove(0).nonce;
    assert_eq!(publisher.request(request("unknown")), Ok((None, Vec::new())), "nobody asked for that");
    assert_eq!(publisher.request(request("")), Err(UnexpectedRequest::SubscribedTwice(MESH)));
    assert!(publisher.request(request(&nonce)).unwrap().0.is_some());
    assert_eq!(publisher.request(request(&nonce)), Ok((None, Vec::new())), "it is answered already");
    assert!(publisher.request(request("")).is_err(), "everything is sent only once");
}

#[tokio::test]
async fn a_peer_that_does_not_read_is_cut_off() {
    let (queue, _unread) = tokio::sync::mpsc::channel(QUEUE_LEN_MAX);
    assert_eq!((0..9999).filter(|message| send(&queue, *message).is_ok()).count(), QUEUE_LEN_MAX);
    assert!(matches!(send(&queue, 0), Err(StreamEnd::Unread)));
}

#[tokio::test]
async fn many_changes_come_in_several_responses() {
    let world = World::new().await;
    let mut stream = world.to_zone().await;
    let data = json!({"data": "A".repeat(400_000)});
    let mut txn = Txn::new();
    for name in 0..10 {
        let key = Key::new(SECRET, "default", &name.to_string());
        let labels = Labels::from([(KDS_SYNC.to_owned(), ENABLED.to_owned())]);
        txn = txn.put(key, labels, (SECRET.codec.decode)(data.clone()).unwrap());
    }
    world.global.commit(txn).await.unwrap();
    let responses = stream.run().await;
    assert!(responses.len() > 1 && responses.iter().map(|sent| sent.resources).sum::<usize>() == 10, "{responses:?}");
    assert_eq!(names(&world.zone, SECRET).len(), 10);
}

/// The spec of a MeshExternalService that reads its CA certificate from the Secret `secret`.
fn external(secret: &str) -> Value {
    let source = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": secret}});
    let endpoint = json!({"address": "192.0.2.1", "port": 443});
    json!({"match": {"port": 443, "protocol": "tcp", "type": "HostnameGenerator"}, "endpoints": [endpoint],
        "tls": {"enabled": true, "verification": {"caCert": source}}})
}

#[tokio::test]
async fn a_secret_comes_before_what_refers_to_it_and_goes_after_it() {
    let world = World::new().await;
    for name in ["a", "b"] {
        write(&world.global, SECRET, "default", name, &[], json!({"data": "AAEC"})).await;
    }
    let mut stream = world.to_zone().await;
    assert!(names(&world.zone, SECRET).is_empty(), "nothing refers to them");
    write(&world.global, MESH_EXTERNAL_SERVICE, "default", "bank", &[], external("a")).await;
    assert_eq!(stream.run().await, [response(SECRET, 1, 0), response(MESH_EXTERNAL_SERVICE, 1, 0)]);
    write(&world.global, MESH_EXTERNAL_SERVICE, "default", "bank", &[], external("b")).await;
    let [added, moved, removed] =
        [response(SECRET, 1, 0), response(MESH_EXTERNAL_SERVICE, 1, 0), response(SECRET, 0, 1)];
    assert_eq!(stream.run().await, [added, moved, removed]);
    assert_eq!(names(&world.zone, SECRET), ["b"]);
    world.global.commit(Txn::new().delete(Key::new(MESH_EXTERNAL_SERVICE, "default", "bank"))).await.unwrap();
    assert_eq!(stream.run().await, [response(MESH_EXTERNAL_SERVICE, 0, 1), response(SECRET, 0, 1)]);
}

#[tokio::test]
async fn what_refers_to_a_secret_waits_while_that_waits() {
    let world = World::new().await;
    for name in ["a", "b"] {
        write(&world.global, SECRET, "default", name, &[], json!({"data": "AAEC"})).await;
    }
    let mut stream = world.to_zone().await;
    write(&world.global, MESH_EXTERNAL_SERVICE, "default", "one", &[], external("a")).await;
    let mut first = stream.publisher.advance(world.global.snapshot());
    let of_service = first.remove(1);
    let of_secret = first.remove(0);
    stream.respond(of_service).await;
    // The response with the first Secret has not been acknowledged yet.
    write(&world.global, MESH_EXTERNAL_SERVICE, "default", "two", &[], external("b")).await;
    assert!(stream.publisher.advance(world.global.snapshot()).is_empty());
    stream.responses.clear();
    stream.deliver(vec![of_secret]).await;
    assert_eq!(stream.responses[1..], [response(SECRET, 1, 0), response(MESH_EXTERNAL_SERVICE, 1, 0)]);
}
