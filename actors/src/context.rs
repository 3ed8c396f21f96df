//! The state that all actors of a control plane share, such as the settings, the store, the publishers and the certificate
//! issuer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use call_stats::TrafficTable;
use server::limits::{BlockingPool, OpenCalls, RequestQueue};
use store::Store;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::admission_rate::AdmissionRate;
use crate::arbiters::Arbiters;
use crate::identities::CertificateIssuer;
use crate::insights::{InsightRecorder, InsightWriter};
use crate::permits::Permits;
use crate::propagation::commit_latency::CommitLatency;
use crate::proxy_id::ProxyId;
use crate::publisher::MeshPublisher;
use crate::settings::ActorSettings;
use crate::token_status::{Lockouts, TokenLifetimes};

/// Maximum number of open streams for each combination of proxy and token. A proxy needs two streams, ADS and HDS, but the
/// streams of its previous connections may not have ended yet.
const STREAMS_OF_PROXY_MAX: usize = 8;

pub(crate) struct SharedContext {
    pub(crate) settings: ActorSettings,
    pub(crate) store: Arc<dyn Store>,
    /// The runtime of tasks that are not actors.
    pub(crate) runtime: Handle,
    /// The threads for dataplane actors and their connections.
    pub(crate) arbiters: Arbiters,
    /// The threads for mesh actors. These threads are separate so that a mesh actor never queues behind thousands of dataplane
    /// actors. An ingress replica has no such threads.
    pub(crate) mesh_arbiters: Arbiters,
    pub(crate) insights: InsightRecorder,
    pub(crate) certificate_issuer: CertificateIssuer,
    pub(crate) lockouts: Lockouts,
    last_ended_streams: Mutex<BTreeMap<ProxyId, u64>>,
    pub(crate) token_lifetimes: TokenLifetimes,
    /// Counts the open streams for each combination of proxy and token. If the token names a Dataplane, its streams are counted
    /// even before they are admitted.
    pub(crate) streams_by_token: OpenCalls,
    /// Limits concurrent TokenReviews, and shares the capacity fairly among client addresses.
    pub(crate) token_reviews: RequestQueue,
    /// Limits concurrent DNS lookups. The capacity is shared fairly among the zones and tokens that supplied the host names.
    pub(crate) dns_lookups: RequestQueue,
    /// Signals, by being cancelled, that the stored endpoints can be treated as up to date. The endpoints may be stale after
    /// the store is restored from a backup, see [`store::ReconnectPeriod`].
    pub(crate) endpoints_current: CancellationToken,
    /// Cancelled at shutdown: streams end, Dataplanes stay registered.
    pub(crate) draining: CancellationToken,
    /// Notified when the set of proxies that have ACKed or NACKed a revision may have changed.
    pub(crate) propagation_changed: Arc<Notify>,
    /// The threads that search for the causes of NACKs. The threads are shared fairly among the proxies' namespaces and tokens.
    pub(crate) nack_diagnoses: BlockingPool,
    pub(crate) admission_rate: AdmissionRate,
    pub(crate) start_permits: Permits,
    pub(crate) write_permits: Permits,
    /// Counts the changes of signing keys and of lists of revoked tokens.
    pub(crate) token_secrets: watch::Sender<u64>,
    /// The number of differences found between incrementally computed and fully rebuilt results, see
    /// [`ActorSettings::verify_views`].
    differences: AtomicU64,
    /// How long recent changes took to reach the proxies.
    pub(crate) commit_latency: CommitLatency,
    /// The traffic statistics that proxies have reported.
    pub(crate) traffic: Arc<TrafficTable>,
    publishers: Mutex<BTreeMap<Arc<str>, Arc<MeshPublisher>>>,
    streams: AtomicU64,
}

impl SharedContext {
    pub(crate) fn new(settings: ActorSettings, store: Arc<dyn Store>, arbiters: Arbiters) -> Self {
        let certificate_issuer = CertificateIssuer::new(&settings);
        Self {
            traffic: Arc::new(TrafficTable::new(rand::random(), settings.traffic_series_max)),
            settings,
            store,
            runtime: Handle::current(),
            admission_rate: AdmissionRate::default(),
            start_permits: Permits::for_new_streams(arbiters.count()),
            write_permits: Permits::for_responses(arbiters.count()),
            arbiters,
            mesh_arbiters: Arbiters::Local,
            insights: InsightRecorder::default(),
            certificate_issuer,
            lockouts: Lockouts::default(),
            last_ended_streams: Mutex::default(),
            token_lifetimes: TokenLifetimes::default(),
            streams_by_token: OpenCalls::at_most(STREAMS_OF_PROXY_MAX),
            token_reviews: RequestQueue::new("token_reviews", 32, 5),
            dns_lookups: RequestQueue::new("dns_lookups", 128, 16),
            endpoints_current: CancellationToken::new(),
            draining: CancellationToken::new(),
            propagation_changed: Arc::default(),
            nack_diagnoses: BlockingPool::new("nack_diagnoses"),
            token_secrets: watch::Sender::new(0),
            differences: AtomicU64::new(0),
            commit_latency: CommitLatency::default(),
            publishers: Mutex::default(),
            streams: AtomicU64::new(1),
        }
    }

    /// Returns the publisher of a mesh, creating the publisher on first use. That drops the publishers of deleted meshes, which
    /// neither an actor nor a stream refers to.
    pub(crate) fn publisher(&self, mesh: &Arc<str>) -> Arc<MeshPublisher> {
        let mut publishers = self.publishers.lock().unwrap_or_else(PoisonError::into_inner);
        if !publishers.contains_key(mesh) {
            let state = self.store.snapshot();
            let is_stored = |mesh: &str| state.get(&model::Key::global(model::registry::MESH, mesh)).is_some();
            publishers.retain(|mesh, publisher| Arc::strong_count(publisher) > 1 || is_stored(mesh));
        }
        let new = || Arc::new(MeshPublisher::new(Arc::clone(mesh), Arc::clone(&self.propagation_changed)));
        Arc::clone(publishers.entry(Arc::clone(mesh)).or_insert_with(new))
    }

    /// Looks up a publisher without creating it. Use this method if the mesh may not exist.
    pub(crate) fn existing_publisher(&self, mesh: &str) -> Option<Arc<MeshPublisher>> {
        self.publishers.lock().unwrap_or_else(PoisonError::into_inner).get(mesh).cloned()
    }

    pub(crate) fn publishers(&self) -> Vec<Arc<MeshPublisher>> {
        self.publishers.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }

    /// Starts a task that is not an actor.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        match &self.arbiters {
            Arbiters::Threads { .. } => drop(self.runtime.spawn(task)),
            Arbiters::Local => drop(tokio::task::spawn_local(task)),
        }
    }

    /// Starts a task that is not an actor, on the runtime of the caller.
    pub(crate) fn spawn_here(&self, task: impl Future<Output = ()> + Send + 'static) {
        match &self.arbiters {
            Arbiters::Threads { .. } => drop(tokio::spawn(Box::pin(task))),
            Arbiters::Local => self.spawn(task),
        }
    }

    /// Maps each proxy whose deregistration is pending to the number of its most recently ended stream.
    pub(crate) fn last_ended_streams(&self) -> MutexGuard<'_, BTreeMap<ProxyId, u64>> {
        self.last_ended_streams.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the task that writes insights until shutdown.
    pub(crate) fn start_insight_writer(self: &Arc<Self>) {
        let shared = Arc::clone(self);
        self.spawn(background::named("insight writer", async move {
            let Self { settings, store, insights, admission_rate, .. } = &*shared;
            InsightWriter { settings, store: &**store, insights, admission_rate }.run().await;
        }));
    }

    /// Counts a difference between an incrementally computed result and the fully rebuilt result.
    pub(crate) fn count_difference(&self, of: &'static str) {
        self.differences.fetch_add(1, Ordering::Relaxed);
        metrics::counter!("xds_verify_differences_total", "of" => of).increment(1);
    }

    /// The number of differences that [`Self::count_difference`] has counted.
    pub(crate) fn differences(&self) -> u64 {
        self.differences.load(Ordering::Relaxed)
    }

    /// Allocates the number of a new stream.
    pub(crate) fn next_stream(&self) -> u64 {
        self.streams.fetch_add(1, Ordering::Relaxed)
    }
}

impl std::fmt::Debug for SharedContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SharedContext").finish_non_exhaustive()
    }
}
