//! Proxies connect to a control plane that has no quorum, or was just restored.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use actors::{ActorSettings, Authentication, ControlPlane};
use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use identity::token::{DataplaneClaims, token_id};
use model::Key;
use model::kinds::dataplane::Registration;
use model::registry::DATAPLANE;
use store::{Atomicity, MemoryStore, ReconnectPeriod, Store, Txn};
use xds::ResourceType;

use crate::admission::{RESOURCE, world_with_tokens};
use crate::world::{Proxy, TIMEOUT, World, dataplane_document, settings};

/// A store that has no quorum at first. Its atomicity says whether it stands for Raft or for Kubernetes.
pub(crate) struct CutOffStore {
    store: Arc<MemoryStore>,
    atomicity: Atomicity,
    has_quorum: AtomicBool,
}

impl CutOffStore {
    pub(crate) fn new(store: &Arc<MemoryStore>, atomicity: Atomicity) -> Self {
        Self { store: Arc::clone(store), atomicity, has_quorum: AtomicBool::new(false) }
    }
}

#[async_trait::async_trait]
impl Store for CutOffStore {
    fn snapshot(&self) -> store::Snapshot {
        self.store.snapshot()
    }

    async fn consistent(&self) -> Result<store::Snapshot, store::ReadError> {
        self.has_quorum
            .load(Ordering::SeqCst)
            .then(|| self.snapshot())
            .ok_or(store::ReadError::NoLeader { waited_ms: 0 })
    }

    async fn commit(&self, txn: Txn) -> Result<store::Committed, store::CommitError> {
        self.consistent().await.map_err(|_| store::CommitError::NoLeader { waited_ms: 0 })?;
        self.store.commit(txn).await
    }

    fn watch(&self, from: Option<store::Revision>, filter: store::KindFilter) -> store::Watch {
        self.store.watch(from, filter)
    }

    fn leadership(&self) -> tokio::sync::watch::Receiver<store::Leadership> {
        self.store.leadership()
    }

    fn atomicity(&self) -> Atomicity {
        self.atomicity
    }
}

async fn start_agent(world: &World, agent: &str, token: &str, labels: &[(&str, &str)]) -> Proxy {
    let document = dataplane_document("web", labels);
    let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, &document)], &[token]).await;
    proxy.set_dynamic_metadata("agentId", agent);
    proxy.begin().await;
    proxy
}

#[tokio::test(flavor = "multi_thread")]
async fn a_known_proxy_restarts_without_a_quorum_and_is_registered_later() {
    let settings = || ActorSettings { deregistration_delay: 2 * TIMEOUT, ..settings() };
    let (first, issue) = world_with_tokens(settings()).await;
    let claims = DataplaneClaims { name: "web".into(), mesh: "default".into(), ..Default::default() };
    let token = issue(claims.clone());
    let renewed = issue(claims);
    start_agent(&first, "first", &token, &[]).await.next_clusters().await;
    first.control_plane.drain(TIMEOUT).await;

    let store = Arc::new(CutOffStore::new(&first.store, Atomicity::Transaction));
    let authentication = Authentication::Token { public_keys: Vec::new(), use_secrets: true, in_memory: false };
    let control_plane = ControlPlane::start(store.clone(), ActorSettings { authentication, ..settings() }).unwrap();
    let world = World::serve(Arc::clone(&first.store), control_plane).await;
    let changed = start_agent(&world, "changed", &token, &[("version", "2")]).await.end().await;
    assert_eq!(changed.code(), tonic::Code::Unavailable, "{changed}");
    for (agent, token) in [("second", &token), ("third", &renewed)] {
        store.has_quorum.store(false, Ordering::SeqCst);
        let mut proxy = start_agent(&world, agent, token, &[]).await;
        proxy.next_clusters().await;
        store.has_quorum.store(true, Ordering::SeqCst);
        let is_own = |it: &Registration| it.agent_id == agent && it.token_id == token_id(token);
        world
            .until_stored(|state| {
                state.get(&Key::new(DATAPLANE, "default", "web")).unwrap().status().is_some_and(is_own)
            })
            .await;
        proxy.close().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_restore_a_running_proxy_serves_and_keeps_its_configuration_while_a_new_one_starts() {
    let store = Arc::new(MemoryStore::new());
    store
        .commit(Txn::new().put_record(&ReconnectPeriod::RECORD, &ReconnectPeriod::AfterRestore).unwrap())
        .await
        .unwrap();
    let world = World::serve(Arc::clone(&store), ControlPlane::start(store, settings()).unwrap()).await;
    let document = dataplane_document("running", &[]);
    let mut running = Proxy::open(world.channel().await, "default.running", &[(RESOURCE, &document)]).await;
    let type_url = ResourceType::Cluster.type_url().to_owned();
    let initial_resource_versions = [("known".to_owned(), "1".to_owned())].into();
    running.send(DeltaDiscoveryRequest { type_url, initial_resource_versions, ..Default::default() }).await;
    world.until_serving("running").await;
    let mut new = world.settled_proxy("new").await.accept_all();

    world.service("late", 80).await;
    new.until(|clusters| clusters.keys().any(|name| name.contains("late"))).await;
    world.store.commit(Txn::new().delete(ReconnectPeriod::key())).await.unwrap();
    assert!(running.next_clusters().await.iter().any(|name| name.contains("late")), "it got an earlier configuration");
}
