//! The components of this process that know what is in effect.

use std::sync::Arc;

use model::labels::Site;
use model::{Expiry, Fault};
use store::Store;

use super::group::Group;
use super::running::RunningControlPlane;
use crate::questions::peers::{ReplicaPeers, ZoneConnections};

/// Returns what a component of this process cannot apply now.
pub type UnappliedSource = Arc<dyn Fn() -> Vec<Fault> + Send + Sync>;

/// Returns the credentials that a component of this process uses now.
pub type ExpirySource = Arc<dyn Fn() -> Vec<Expiry> + Send + Sync>;

/// The input of [`crate::StatusService::new`].
pub struct StatusComponents {
    pub store: Arc<dyn Store>,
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
    /// Whether this replica has receivers of notifications.
    pub has_receivers: bool,
}

impl StatusComponents {
    /// A process with nothing but a store. The caller sets the other components that it has.
    pub fn new(store: Arc<dyn Store>, site: Site, instance_id: String) -> Self {
        Self {
            store,
            site,
            instance_id,
            running: None,
            zones: None,
            group: None,
            peers: None,
            unapplied_sources: Vec::new(),
            expiry_sources: Vec::new(),
            has_receivers: false,
        }
    }
}
