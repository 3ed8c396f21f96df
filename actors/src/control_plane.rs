//! The part of a control plane that serves proxies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use controllers::services::drain::DrainAction;
use http::HeaderMap;
use model::registry::MESH;
use server::limits::Client;
use store::{KindFilter, ReconnectPeriod, Revision, Store};
use tokio_util::sync::CancellationToken;
use xds::MeshView;

use crate::admission::{TokenCheck, admit_reporter, check_name, check_token, follow_token_secrets};
use crate::ads::AdsService;
use crate::arbiters::{Arbiters, RuntimeError};
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};
use crate::dataplane::expire_traffic;
use crate::health::{self, HealthService, InboundReachability, InstanceState, MachineDrainError, Watchers};
use crate::insights::{LiveStream, OtherReplicas};
use crate::mesh;
use crate::propagation::commit_latency::PropagationLatency;
use crate::propagation::{ConnectedProxy, Propagation, RevisionQuery};
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// Interval at which shutdown checks whether all streams have ended.
const DRAIN_STEP: Duration = Duration::from_millis(20);
/// The longest wait for the end of a [`ReconnectPeriod`], which follows a restore from a backup. Running proxies get no updates
/// during that period. Normally the leader ends the period before this timeout. Without a leader, the timeout ends the wait,
/// because the proxies still need new certificates.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(150);

/// Runs the mesh actors and the actors of connected proxies. Clones are handles to the same actors.
#[derive(Clone, Debug)]
pub struct ControlPlane {
    shared: Arc<SharedContext>,
    /// Notifies health streams when their Dataplanes change.
    watchers: Arc<Watchers>,
}

impl ControlPlane {
    /// Starts the actors on their own threads, and their background tasks on the current tokio runtime.
    ///
    /// # Errors
    /// When the threads of the actors cannot start.
    pub fn start(store: Arc<dyn Store>, settings: ActorSettings) -> Result<Self, RuntimeError> {
        let arbiters = Arbiters::start(settings.arbiters)?;
        let mut shared = SharedContext::new(settings, store, arbiters);
        shared.mesh_arbiters = Arbiters::start(shared.settings.arbiters)?;
        Ok(Self::start_tasks(Arc::new(shared)))
    }

    /// Starts everything on the current thread, which must run a tokio `LocalSet`. This is for deterministic tests.
    pub fn start_local(store: Arc<dyn Store>, settings: ActorSettings) -> Self {
        Self::start_tasks(Arc::new(SharedContext::new(settings, store, Arbiters::Local)))
    }

    fn start_tasks(shared: Arc<SharedContext>) -> Self {
        shared.spawn(background::named("mesh supervisor", mesh::supervise(Arc::clone(&shared))));
        shared.start_insight_writer();
        shared.spawn(background::named("token secrets", follow_token_secrets(Arc::clone(&shared))));
        shared.spawn(background::named("reconnect period", wait_for_reconnects(Arc::clone(&shared))));
        shared.spawn(background::named("traffic expiry", expire_traffic(Arc::clone(&shared))));
        let watchers = Arc::<Watchers>::default();
        shared.spawn(background::named("health checks", health::follow(Arc::clone(&shared), Arc::clone(&watchers))));
        Self { shared, watchers }
    }

    /// The ADS gRPC service for proxies.
    pub fn ads(&self) -> AdsService {
        AdsService::new(Arc::clone(&self.shared))
    }

    /// The gRPC service that receives health reports of proxies; `None` when health checks are disabled.
    pub fn health(&self) -> Option<HealthService> {
        self.shared.settings.health?;
        Some(HealthService::new(Arc::clone(&self.shared), Arc::clone(&self.watchers)))
    }

    /// Handles the notice that a proxy is about to stop, by moving the proxy's callers to other instances. `headers` contain
    /// the proxy's token.
    ///
    /// # Errors
    /// When the token does not belong to the proxy, or a process other than `agent_id` has registered the Dataplane.
    pub async fn stops(&self, headers: &HeaderMap, id: &ProxyId, agent_id: &str) -> Result<(), AdmissionError> {
        health::handle_stop_notice(&self.shared, headers, id, agent_id).await
    }

    /// Drains or undrains an instance at the request of its machine. `headers` contain the proxy's token.
    ///
    /// # Errors
    /// When the token has not registered the Dataplane, the action is refused, or the store is unavailable.
    pub async fn change_drain(
        &self,
        headers: &HeaderMap,
        id: &ProxyId,
        action: DrainAction<'_>,
    ) -> Result<(), MachineDrainError> {
        health::handle_drain_request(&self.shared, headers, id, action).await
    }

    /// Returns whether the proxy is already among the endpoints that its callers use. `agent_id` identifies the `kuma-dp`
    /// process that runs the proxy, and `headers` contain the proxy's token. A negative answer is held back for up to `wait`.
    ///
    /// # Errors
    /// When the token does not belong to the proxy.
    pub async fn instance_state(
        &self,
        headers: &HeaderMap,
        id: &ProxyId,
        agent_id: &str,
        wait: Duration,
    ) -> Result<InstanceState, AdmissionError> {
        health::read_instance_state(&self.shared, &self.watchers, headers, id, agent_id, wait).await
    }

    /// Connects to the inbounds of a proxy whose request has come from `peer`.
    ///
    /// # Errors
    /// The token in `headers` is not valid for the proxy.
    pub async fn check_inbounds(
        &self,
        headers: &HeaderMap,
        id: &ProxyId,
        peer: std::net::IpAddr,
    ) -> Result<InboundReachability, AdmissionError> {
        health::check_inbounds(&self.shared, headers, id, peer).await
    }

    /// Checks that the token in `headers` is valid for the stored Dataplane of this proxy.
    ///
    /// # Errors
    /// The token is not valid for the Dataplane, or the Dataplane does not exist.
    pub fn authenticate(&self, headers: &HeaderMap, id: &ProxyId) -> Result<(), AdmissionError> {
        let token = PresentedToken::from_headers(headers, clock::now())?;
        admit_reporter(&self.shared, token, id).map(drop)
    }

    /// Checks that `token` is valid for a proxy with this name, whether or not its Dataplane exists.
    ///
    /// # Errors
    /// The token is invalid or belongs to another proxy, or Kubernetes could not review it.
    pub async fn authenticate_name(&self, client: &Client, token: String, id: &ProxyId) -> Result<(), AdmissionError> {
        check_name(&self.shared, client, &PresentedToken::new(token, clock::now()), id).await
    }

    /// Checks whether a proxy could use the token in `headers` for its next connection.
    pub fn check_token(&self, headers: &HeaderMap, id: &ProxyId) -> TokenCheck {
        check_token(&self.shared, headers, id)
    }

    /// The expiry times of the tokens of the proxies that are connected to this process.
    pub fn token_expiries(&self) -> Vec<model::Expiry> {
        self.shared.token_lifetimes.list()
    }

    /// The proxies that this process rejects, with the reasons.
    pub fn lockouts(&self) -> Vec<model::Fault> {
        let state = self.shared.store.snapshot();
        self.shared.lockouts.report(|key| state.is_proxy_online(key))
    }

    /// The newest view of a mesh, and the last revision at which it is known to be current; `None` before the first view.
    pub fn view(&self, mesh: &str) -> Option<(Arc<MeshView>, Revision)> {
        self.shared.existing_publisher(mesh)?.current_view()
    }

    /// The traffic statistics reported by the proxies that are connected to this process. Times in the table come from
    /// [`crate::read_traffic_clock`].
    pub fn traffic(&self) -> Arc<call_stats::TrafficTable> {
        Arc::clone(&self.shared.traffic)
    }

    /// The proxies connected to this process, by mesh and name.
    pub fn proxies(&self) -> Vec<ConnectedProxy> {
        self.shared.publishers().iter().flat_map(|publisher| publisher.list_connected(None)).collect()
    }

    /// The proxies that have an open stream to this process.
    pub fn list_streams(&self) -> Vec<ProxyId> {
        self.shared.insights.list_connected()
    }

    /// The proxies whose streams have just ended here, and that may be connecting to another replica. A proxy is listed for about
    /// a second, or for up to 30 seconds while many reconnect.
    pub fn list_reconnecting(&self) -> Vec<ProxyId> {
        self.shared.insights.list_reconnecting()
    }

    /// The stream of a proxy, if it is connected to this process.
    pub fn find_stream(&self, id: &ProxyId) -> Option<LiveStream> {
        self.shared.insights.find_stream(id)
    }

    /// Sets the replicas to ask before a proxy is stored as disconnected. Only the first call has an effect.
    pub fn set_replicas(&self, replicas: impl OtherReplicas) {
        self.shared.insights.replicas.get_or_init(|| Box::new(replicas));
    }

    /// Returns the connected proxies in `mesh` whose names are in `names`.
    pub fn find_proxies(&self, mesh: &str, names: &BTreeSet<String>) -> Vec<ConnectedProxy> {
        self.shared.existing_publisher(mesh).map(|publisher| publisher.list_connected(Some(names))).unwrap_or_default()
    }

    /// Returns the faults that explain why resources could not be applied, across all meshes. The result does not depend on
    /// which proxies are connected.
    pub fn unapplied(&self) -> Vec<model::Fault> {
        let state = self.shared.store.snapshot();
        let publishers = state.list_kind(MESH).filter_map(|mesh| self.shared.existing_publisher(&mesh.key.name));
        publishers.flat_map(|publisher| publisher.list_unapplied()).collect()
    }

    /// The faults from [`Self::unapplied`] that concern the resources `keys` of a mesh. The result may also contain faults of
    /// other resources.
    pub fn list_unapplied_for(&self, mesh: &str, keys: &[model::Key]) -> Vec<model::Fault> {
        let published = self.shared.existing_publisher(mesh).and_then(|publisher| publisher.newest());
        published.map(|it| it.list_unapplied_for(keys)).unwrap_or_default()
    }

    /// Reports which of the proxies connected to this process have applied these revisions, which are in ascending order.
    pub fn propagation(&self, revisions: &[Revision]) -> Propagation {
        self.ask(RevisionQuery::Exactly(revisions))
    }

    /// Reports which of the proxies connected to this process have applied the newest revision.
    pub fn standing(&self) -> Propagation {
        self.ask(RevisionQuery::UpTo(self.shared.store.snapshot().revision()))
    }

    fn ask(&self, query: RevisionQuery<'_>) -> Propagation {
        let state = self.shared.store.snapshot();
        let mut total = Propagation { folded: state.revision() >= query.revision(), ..Propagation::default() };
        for mesh in state.list_kind(MESH) {
            self.shared.publisher(&mesh.key.name).propagation(query, &mut total);
        }
        total
    }

    /// Waits until all connected proxies affected by `revisions` have ACKed or NACKed them, or until one proxy has rejected a
    /// resource of one. They are in ascending order, and `None` means the newest revision. This method does not poll: each answer
    /// from a proxy wakes it.
    pub async fn settled(&self, revisions: Option<&[Revision]>) {
        let store = &self.shared.store;
        let query = revisions.map_or_else(|| RevisionQuery::UpTo(store.snapshot().revision()), RevisionQuery::Exactly);
        let mut feed = store.watch(None, KindFilter::All);
        while store.snapshot().revision() < query.revision() {
            if feed.next().await.is_none() {
                return;
            }
        }
        drop(feed);
        loop {
            let propagation_changed = self.shared.propagation_changed.notified();
            let state = store.snapshot();
            if state.list_kind(MESH).all(|mesh| self.shared.publisher(&mesh.key.name).is_settled(query)) {
                return;
            }
            propagation_changed.await;
        }
    }

    /// The number of differences found between incrementally computed and fully rebuilt results; always zero when
    /// [`ActorSettings::verify_views`] is off.
    pub fn differences(&self) -> u64 {
        self.shared.differences()
    }

    /// Number of proxies connected to this process.
    pub fn proxy_count(&self) -> usize {
        self.shared.publishers().iter().map(|publisher| publisher.len()).sum()
    }

    /// How long recent changes took from their commit until a proxy of this process acknowledged them.
    pub fn propagation_latency(&self) -> PropagationLatency {
        self.shared.commit_latency.percentiles()
    }

    /// Shuts down in two steps: ends all streams, so that proxies reconnect to other replicas, and then stores the
    /// disconnects of those that have not. Each step takes at most `deadline`. Dataplanes stay registered.
    pub async fn drain(&self, deadline: Duration) {
        self.shared.draining.cancel();
        let all_gone = async {
            while self.shared.publishers().iter().any(|publisher| !publisher.is_empty()) {
                tokio::time::sleep(DRAIN_STEP).await;
            }
        };
        // Proxies that are still connected after the deadline are disconnected.
        drop(tokio::time::timeout(deadline, all_gone).await);
        self.shared.insights.finish_writing(deadline).await;
    }

    /// Stops the actors, and the connections on [`Self::runtimes`].
    pub fn stop(&self) {
        self.shared.arbiters.stop();
        self.shared.mesh_arbiters.stop();
    }

    /// The runtimes on which the connections of proxies should run. Each connection then shares a thread with its actor,
    /// and does not compete with the API.
    pub fn runtimes(&self) -> Vec<tokio::runtime::Handle> {
        self.shared.arbiters.runtimes()
    }

    /// Cancelled when shutdown begins.
    pub fn draining(&self) -> CancellationToken {
        self.shared.draining.clone()
    }
}

async fn wait_for_reconnects(shared: Arc<SharedContext>) {
    drop(tokio::time::timeout(RECONNECT_TIMEOUT, ReconnectPeriod::wait_for_end(&*shared.store)).await);
    shared.endpoints_current.cancel();
}
