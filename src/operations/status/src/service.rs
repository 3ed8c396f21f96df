//! Builds the jobs of this crate, and gives each the components that it needs.

use std::sync::Arc;

use model::labels::Site;
use store::Store;
use tokio::sync::watch;

use crate::ask::PeerClient;
use crate::components::all::StatusComponents;
use crate::components::group::Group;
use crate::components::running::RunningControlPlane;
use crate::connections::live_insights::StreamFinder;
use crate::connections::load::ReplicaLoad;
use crate::faults::gateway_denials::DenialFinder;
use crate::faults::own::FaultCollector;
use crate::propagation::own::PropagationCollector;
use crate::reports::traffic::CallReader;

/// The facts about this replica, and the jobs that report on it. Code that does one of these jobs takes only its field.
pub struct StatusService {
    pub store: Arc<dyn Store>,
    /// Global, or the zone.
    pub site: Site,
    /// `hostname-xxxx`, different at every start.
    pub instance_id: String,
    /// The part that serves proxies; `None` if this process serves none.
    pub running: Option<Arc<dyn RunningControlPlane>>,
    /// The Raft group that keeps the store; `None` for other stores.
    pub group: Option<Arc<dyn Group>>,
    /// Whether this replica has receivers of notifications.
    pub has_receivers: bool,
    pub peers: PeerClient,
    pub faults: Arc<FaultCollector>,
    pub denials: DenialFinder,
    pub propagation: PropagationCollector,
    pub streams: Arc<StreamFinder>,
    pub load: ReplicaLoad,
    pub calls: CallReader,
}

impl StatusService {
    pub fn new(components: StatusComponents) -> Self {
        let StatusComponents {
            store,
            site,
            instance_id,
            running,
            zones,
            group,
            peers: replicas,
            unapplied_sources,
            expiry_sources,
            has_receivers,
        } = components;
        let peers = PeerClient { store: Arc::clone(&store), replicas, zones };
        let denials = DenialFinder {
            store: Arc::clone(&store),
            site: site.clone(),
            running: running.clone(),
            peers: peers.clone(),
        };
        let faults = Arc::new(FaultCollector {
            started: clock::now(),
            store: Arc::clone(&store),
            site: site.clone(),
            instance_id: instance_id.clone(),
            running: running.clone(),
            group: group.clone(),
            peers: peers.clone(),
            denials: denials.clone(),
            unapplied_sources,
            expiry_sources,
            refused_joins: Arc::default(),
            waiting_steps: watch::Sender::default(),
        });
        let propagation = PropagationCollector {
            store: Arc::clone(&store),
            site: site.clone(),
            running: running.clone(),
            peers: peers.clone(),
            faults: Arc::clone(&faults),
        };
        let streams = Arc::new(StreamFinder {
            store: Arc::clone(&store),
            site: site.clone(),
            running: running.clone(),
            peers: peers.clone(),
            is_raft_group: group.is_some(),
        });
        let load = ReplicaLoad { running: running.clone(), peers: peers.clone(), listener: watch::Sender::default() };
        let calls = CallReader {
            store: Arc::clone(&store),
            site: site.clone(),
            running: running.clone(),
            peers: peers.clone(),
            stored_callers: Arc::default(),
            charts: Arc::default(),
        };
        Self {
            store,
            site,
            instance_id,
            running,
            group,
            has_receivers,
            peers,
            faults,
            denials,
            propagation,
            streams,
            load,
            calls,
        }
    }
}
