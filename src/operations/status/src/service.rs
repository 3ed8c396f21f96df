//! The components of this process that know what is in effect.

use std::net::SocketAddr;
use std::sync::Arc;

use api_types::StoreType;
use model::labels::Site;
use model::{Expiry, Fault};
use store::{Revision, Store};
use tokio::sync::watch;

use crate::components::group::Group;
use crate::components::running::RunningControlPlane;
use crate::components::stored_callers::StoredCallers;
use crate::questions::peers::{ReplicaPeers, ZoneConnections};

/// Returns what a component of this process cannot apply now.
pub type UnappliedSource = Arc<dyn Fn() -> Vec<Fault> + Send + Sync>;

/// Returns the credentials that a component of this process uses now.
pub type ExpirySource = Arc<dyn Fn() -> Vec<Expiry> + Send + Sync>;

/// Reports on this replica, and asks the other replicas and the zones.
pub struct StatusService {
    pub store: Arc<dyn Store>,
    pub store_type: StoreType,
    /// Global, or the zone.
    pub site: Site,
    /// `hostname-xxxx`, different at every start.
    pub instance_id: String,
    /// The part that serves proxies; `None` if this process serves none.
    pub running: Option<Arc<dyn RunningControlPlane>>,
    /// The connected zones; `None` if this is not a global control plane.
    pub zones: Option<Arc<dyn ZoneConnections>>,
    /// The Raft group that keeps the store; `None` for other stores.
    pub group: Option<Arc<dyn Group>>,
    /// The other replicas of this control plane; `None` if the store cannot be shared.
    pub peers: Option<Arc<dyn ReplicaPeers>>,
    /// Further components that know of resources that are not in effect.
    pub unapplied_sources: Vec<UnappliedSource>,
    /// Components whose tokens or certificates expire.
    pub expiry_sources: Vec<ExpirySource>,
    /// The joins that this replica has refused.
    pub refused_joins: Arc<join_server::RefusedJoins>,
    /// Where other replicas may send proxies; `None` while this one is unhealthy or stops.
    pub proxy_listener: watch::Sender<Option<SocketAddr>>,
    /// Whether this replica has receivers of notifications.
    pub has_receivers: bool,
    /// Who new CAs wait for. It is current only on the leader.
    pub(crate) trust_waits: watch::Sender<Vec<Fault>>,
    /// The parsed records of callers.
    pub(crate) stored_callers: StoredCallers,
}

impl StatusService {
    /// A service without components. Set those that the process has before you share it.
    pub fn new(store: Arc<dyn Store>, store_type: StoreType, site: Site, instance_id: String) -> Self {
        Self {
            store,
            store_type,
            site,
            instance_id,
            running: None,
            zones: None,
            group: None,
            peers: None,
            unapplied_sources: Vec::new(),
            expiry_sources: Vec::new(),
            refused_joins: Arc::default(),
            proxy_listener: watch::Sender::default(),
            has_receivers: false,
            trust_waits: watch::Sender::default(),
            stored_callers: StoredCallers::default(),
        }
    }
}

/// Computes on a blocking thread. A panic goes on in the caller, because an empty answer would pass for a healthy mesh.
pub async fn run_blocking<T: Send + 'static>(compute: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(compute).await.unwrap_or_else(|error| std::panic::resume_unwind(Box::new(error)))
}

/// Why there is no report.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatusError {
    /// The process has neither proxies nor zones, as in tests that serve the API from a store.
    #[error("this control plane serves no proxies")]
    NoProxies,
    /// Zones were asked for, but this is not a global control plane.
    #[error("only a global control plane has zones")]
    NoZones,
    /// The awaited revision did not arrive in time.
    #[error("revision {revision} is not known here, the newest is {newest}")]
    UnknownRevision { revision: Revision, newest: Revision },
    /// Nothing shows that the awaited revision is in the history of this store.
    #[error(
        "revision {0} was lost in a restore, or is too old: check that the resource has your change, \
         and wait for it with 'kumactl wait TYPE NAME'"
    )]
    LostRevision(Revision),
}
