//! The replica of a zone ingress: what it gets, what it may report, and what it serves alone.

use std::path::Path;
use std::sync::Arc;

use actors::{ControlPlane, GroupDialer, IngressReplica, IngressReplicaError};
use envoy_types::pb::envoy::config::core::v3::Node;
use futures::StreamExt;
use identity::token::{DataplaneClaims, secret_spec};
use identity::x509::{CertificateSubject, generate_authority};
use model::labels::LISTENER_ZONE_INGRESS;
use model::registry::{DATAPLANE, MESH_EXTERNAL_SERVICE, MESH_HEALTH_CHECK, MESH_PROXY_PATCH, MESH_TRUST, SECRET};
use model::{FaultReason, Key};
use serde_json::{Value, json};
use store::{Atomicity, MemoryStore, Store};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use crate::admission::world_with_tokens;
use crate::grants::{identity, put_ready, revoke};
use crate::outages::CutOffStore;
use crate::rejections::{is_traced_to_the_patch, put_patch, refuse};
use crate::world::{Proxy, TIMEOUT, World, settings};

struct Dialer(Option<Channel>);

#[async_trait::async_trait]
impl GroupDialer for Dialer {
    async fn dial(&self) -> Result<(Channel, Option<String>), Box<dyn std::error::Error + Send + Sync>> {
        Ok((self.0.clone().ok_or("down")?, None))
    }
}

/// The Envoy of a replica, and the task of that replica.
async fn start(log: &Path, group: Option<Channel>) -> (Proxy, AbortOnDropHandle<IngressReplicaError>) {
    let replica = IngressReplica::open(log.to_owned()).unwrap();
    let mut envoy = Proxy::with(replica.ads(), Some("default.edge"), &[], &[]).await;
    envoy.begin().await;
    (envoy, AbortOnDropHandle::new(tokio::spawn(async move { replica.follow(&Dialer(group)).await })))
}

/// Stores the ingress `edge` with these further fields of `networking`.
async fn put_ingress(world: &World, mut networking: Value) {
    networking["address"] = json!("192.0.2.1");
    networking["listeners"] = json!([{"type": "ZoneIngress", "address": "192.0.2.1", "port": 10001}]);
    let labels = [(LISTENER_ZONE_INGRESS, "enabled"), ("kuma.io/workload", "edge")];
    world.put_labelled(DATAPLANE, "edge", &labels, json!({"networking": networking})).await;
}

fn has_answered(control_plane: &ControlPlane) -> bool {
    let standing = control_plane.standing();
    standing.folded && standing.acked == 1
}

fn find_lag_ms(control_plane: &ControlPlane) -> Option<u64> {
    control_plane.find_stream(&actors::ProxyId::parse("default.edge").unwrap()).map(|stream| stream.lag_ms)
}

fn is_degraded(control_plane: &ControlPlane) -> bool {
    control_plane.proxies().iter().flat_map(|it| &*it.unapplied).any(|it| it.reason == FaultReason::ReplicaDegraded)
}

#[tokio::test(flavor = "multi_thread")]
async fn what_envoy_has_acknowledged_is_served_again_without_the_group() {
    let world = World::new().await;
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    put_ingress(&world, json!({})).await;
    world.service("old", 80).await;
    let (envoy, task) = start(&log, Some(world.channel().await)).await;
    let mut envoy = envoy.accept_all();
    world.until(has_answered).await;
    world.delete(model::registry::MESH_SERVICE, "old").await;
    world.service("new", 80).await;
    world.until(has_answered).await;
    envoy.until(|clusters| clusters.len() == 1 && clusters.keys().all(|name| name.contains("_new_"))).await;
    assert!(!is_degraded(&world.control_plane));
    assert_eq!(find_lag_ms(&world.control_plane), Some(0));
    let clusters = envoy.clusters();
    drop(envoy);
    world.until(|control_plane| control_plane.proxies().is_empty()).await;
    drop(task);
    let (envoy, task) = start(&log, None).await;
    envoy.accept_all().until(|served| *served == clusters).await;
    drop(task);

    // The group returns with another history, at a lower revision.
    let restored = World::new().await;
    put_ingress(&restored, json!({})).await;
    restored.service("old", 80).await;
    let (envoy, _task) = start(&log, Some(restored.channel().await)).await;
    envoy.accept_all().until(|served| served.len() == 1 && served.keys().all(|name| name.contains("_old_"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_group_learns_of_silence_rejections_and_a_failing_disk() {
    let world = World::new().await;
    let dir = tempfile::tempdir().unwrap();
    put_ingress(&world, json!({})).await;
    put_patch(&world, "added").await;
    let revision = world.store.snapshot().revision();
    let (mut envoy, _task) = start(&dir.path().join("missing/log"), Some(world.channel().await)).await;
    world.until(is_degraded).await;
    assert_eq!(world.control_plane.propagation(&[revision]).pending.len(), 1);
    assert!(find_lag_ms(&world.control_plane) > Some(0), "Envoy has not answered");
    refuse(&mut envoy, "added", 1).await;
    world.until(is_traced_to_the_patch).await;
    assert_eq!(world.control_plane.propagation(&[revision]).rejected.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_gets_no_secret_and_no_policy_of_others() {
    let world = World::new().await;
    let dir = tempfile::tempdir().unwrap();
    put_ready(&world, "ca", identity(json!({}), json!({}))).await;
    world.put(SECRET, "hidden", secret_spec(b"hidden")).await;
    let external =
        json!({"match": {"port": 80, "protocol": "tcp"}, "endpoints": [{"address": "192.0.2.9", "port": 80}]});
    world.put(MESH_EXTERNAL_SERVICE, "hidden", external).await;
    world.put(MESH_HEALTH_CHECK, "hidden", json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {}}]})).await;
    let web = json!({"kind": "Dataplane", "labels": {"app": "web"}});
    world.put(MESH_PROXY_PATCH, "hidden", json!({"targetRef": web, "default": {"appendModifications": []}})).await;
    let outbound = json!({"port": 1, "backendRef": {"kind": "MeshService", "name": "hidden", "port": 1}});
    let spec = json!({"networking": {"address": "192.0.2.7", "inbound": [{"port": 80}], "outbound": [outbound]}});
    world.put_labelled(DATAPLANE, "web", &[("app", "web")], spec.clone()).await;
    let status = (DATAPLANE.codec.restore_status)(r#"{"tokenId": "hidden", "agentId": "hidden"}"#).unwrap();
    let txn = store::Txn::new().put_status(Key::new(DATAPLANE, "default", "web"), status);
    let txn = txn.put(Key::new(DATAPLANE, "other", "hidden"), Default::default(), DATAPLANE.codec.admit(spec).unwrap());
    let ca = generate_authority(CertificateSubject::Named("corp"), clock::now()).unwrap();
    let bundles = [format!("{}{}", ca.certificate_pem, ca.key_pem), ca.certificate_pem];
    let bundles = bundles.map(|pem| json!({"type": "Pem", "pem": {"value": pem}}));
    let trust = (MESH_TRUST.codec.decode)(json!({"trustDomain": "corp", "caBundles": bundles})).unwrap();
    let txn = txn.put(Key::new(MESH_TRUST, "default", "of-kuma"), Default::default(), trust);
    world.store.commit(txn).await.unwrap();
    world.service("web", 80).await;
    put_ingress(&world, json!({})).await;
    let (envoy, _task) = start(&dir.path().join("log"), Some(world.channel().await)).await;
    let _envoy = envoy.accept_all();
    world.until(has_answered).await;
    assert!(!is_degraded(&world.control_plane));
    let log = std::fs::read_to_string(dir.path().join("log")).unwrap();
    assert!(["192.0.2.7", "of-kuma", "BEGIN CERTIFICATE"].iter().all(|public| log.contains(public)));
    for secret in ["hidden", "PRIVATE KEY", "MeshIdentity", "Secret"] {
        assert!(!log.contains(secret), "{secret}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ingress_with_a_workload_gets_no_replica() {
    let world = World::new().await;
    let dir = tempfile::tempdir().unwrap();
    put_ingress(&world, json!({"inbound": [{"port": 80}]})).await;
    let (_envoy, task) = start(&dir.path().join("log"), Some(world.channel().await)).await;
    let error = tokio::time::timeout(TIMEOUT, task).await.unwrap().unwrap();
    assert!(error.to_string().contains("only a zone ingress"), "{error}");
}

#[derive(prost::Message)]
struct RawRequest {
    #[prost(message, optional, tag = "1")]
    node: Option<Node>,
    #[prost(string, tag = "1000")]
    report: String,
}

/// A replica in the hands of an attacker.
struct Hostile {
    requests: mpsc::UnboundedSender<RawRequest>,
    entries: Streaming<String>,
}

impl Hostile {
    async fn open(world: &World, name: &str, token: &str) -> Self {
        let (requests, receiver) = mpsc::unbounded_channel();
        let mut request = tonic::Request::new(tokio_stream::wrappers::UnboundedReceiverStream::new(receiver));
        request.metadata_mut().insert("authorization", token.parse().unwrap());
        let mut client = tonic::client::Grpc::new(world.channel().await);
        client.ready().await.unwrap();
        let path = "/envoy.service.discovery.v3.AggregatedDiscoveryService/ReplicateToIngress".parse().unwrap();
        let entries = client.streaming(request, path, tonic_prost::ProstCodec::default()).await.unwrap().into_inner();
        let hostile = Self { requests, entries };
        hostile.report(name, &json!({}));
        hostile
    }

    fn report(&self, name: &str, report: &Value) {
        let node = Node { id: format!("default.{name}"), metadata: Some(Default::default()), ..Node::default() };
        self.requests.send(RawRequest { node: Some(node), report: report.to_string() }).unwrap();
    }

    async fn next(&mut self) -> Result<String, Status> {
        tokio::time::timeout(TIMEOUT, self.entries.next()).await.unwrap().unwrap()
    }

    async fn end(mut self) -> Status {
        loop {
            if let Err(status) = self.next().await {
                return status;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_valid_token_of_an_ingress_gets_entries() {
    let (world, issue) = world_with_tokens(settings()).await;
    let token = |name: &str| issue(DataplaneClaims { name: name.into(), mesh: "default".into(), ..Default::default() });
    put_ingress(&world, json!({})).await;
    world.dataplane("web").await;
    for (name, token) in [("edge", String::new()), ("edge", token("web")), ("edge", token("")), ("web", token("web"))] {
        Hostile::open(&world, name, &token).await.next().await.unwrap_err();
    }
    let own = token("edge");
    let mut replica = Hostile::open(&world, "edge", &own).await;
    replica.next().await.unwrap();
    revoke(&world, &own).await;
    assert!(replica.end().await.message().contains("revoked"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_reports_only_on_its_own_proxy_and_on_what_it_was_sent() {
    let world = World::new().await;
    world.put(SECRET, "key", secret_spec(b"key")).await;
    world.dataplane("web").await;
    put_ingress(&world, json!({})).await;
    let before = world.store.snapshot().revision();
    let mut replica = Hostile::open(&world, "edge", "").await;
    replica.next().await.unwrap();
    let rejection = json!({"type_url": xds::ResourceType::Cluster.type_url(), "name": "x", "version": 1, "message": "",
        "spans": [[0, u64::MAX]], "causes": [["Secret", "key"]]});
    replica.report("edge", &json!({"rejections": [rejection]}));
    world.until(|control_plane| !control_plane.standing().rejected.is_empty()).await;
    let rejected = Arc::clone(&world.control_plane.proxies()[0].rejections);
    assert!(rejected[0].causes.is_empty() && !rejected[0].rejection.covers(before.0 + 1000));
    replica.report("edge", &json!({"answered": 1000}));
    assert_eq!(replica.end().await.code(), Code::InvalidArgument);
    let replica = Hostile::open(&world, "edge", "").await;
    replica.report("web", &json!({}));
    assert!(replica.end().await.message().contains("web"));
    let state = world.store.snapshot();
    let written = state.since(before).unwrap().flat_map(|batch| &batch.changes);
    assert!(written.filter(|change| !change.key.mesh.is_empty()).all(|change| &*change.key.name == "edge"));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_group_with_a_quorum_feeds_replicas() {
    let world_with = async |atomicity| {
        let store = Arc::new(MemoryStore::new());
        let control_plane = ControlPlane::start(Arc::new(CutOffStore::new(&store, atomicity)), settings()).unwrap();
        let world = World::serve(store, control_plane).await;
        put_ingress(&world, json!({})).await;
        world
    };
    let cut_off = world_with(Atomicity::Transaction).await;
    assert_eq!(Hostile::open(&cut_off, "edge", "").await.next().await.unwrap_err().code(), Code::Unavailable);
    let kubernetes = world_with(Atomicity::Resource).await;
    let dir = tempfile::tempdir().unwrap();
    let (_envoy, task) = start(&dir.path().join("log"), Some(kubernetes.channel().await)).await;
    let error = tokio::time::timeout(TIMEOUT, task).await.unwrap().unwrap();
    assert!(error.to_string().contains("has no Raft group"), "{error}");
}
