//! Collects the calls that proxies have reported to the replicas of a zone, or of all zones.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api_types::UnreachablePeer;
use call_stats::{SeriesFilter, TrafficQuery, TrafficSnapshot};
use model::Key;
use model::labels::Site;
use model::registry::DATAPLANE;
use serde::{Deserialize, Serialize};
use store::Store;

use super::charts::Charts;
use crate::ask::PeerClient;
use crate::blocking::run_blocking;
use crate::components::running::RunningControlPlane;
use crate::components::stored_callers::StoredCallers;
use crate::questions::question::{Gathered, Question};

/// Asks a replica for a part of its table.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaTrafficQuestion(pub(crate) TrafficQuery);

impl Question for ReplicaTrafficQuestion {
    type Answer = TrafficSnapshot;
    const NAME: &'static str = "calls";
    const TIMEOUT: Duration = Duration::from_secs(3);
}

/// Asks a zone for the sum of its replicas, and for those that did not answer.
#[derive(Debug, Serialize, Deserialize)]
pub struct ZoneTrafficQuestion(pub TrafficQuery);

impl Question for ZoneTrafficQuestion {
    type Answer = (TrafficSnapshot, Vec<UnreachablePeer>);
    const NAME: &'static str = "calls";
    const TIMEOUT: Duration = Duration::from_secs(5);
}

/// Reads the calls that proxies have reported, from this replica and from the others. Clones share the parsed callers and the charts.
#[derive(Clone)]
pub struct CallReader {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    /// `None` if this process serves no proxies.
    pub(crate) running: Option<Arc<dyn RunningControlPlane>>,
    pub(crate) peers: PeerClient,
    pub(crate) stored_callers: Arc<StoredCallers>,
    pub(crate) charts: Arc<Mutex<Charts>>,
}

impl CallReader {
    /// The calls of this zone, or of all zones of a global control plane, by zone.
    pub async fn collect_traffic(&self, query: TrafficQuery) -> Gathered<TrafficSnapshot> {
        if let Some(zone) = self.site.zone() {
            let (snapshot, unreachable) = self.collect_zone_traffic(query).await;
            return Gathered { answers: [(zone.to_owned(), snapshot)].into(), unreachable };
        }
        let zones = self.peers.zone_names(&self.store.snapshot());
        let Gathered { answers, unreachable } = self.peers.ask_zones(zones, &ZoneTrafficQuestion(query)).await;
        let mut all = Gathered { answers: BTreeMap::new(), unreachable };
        for (zone, (snapshot, replicas)) in answers {
            all.unreachable.extend(replicas.into_iter().map(|replica| replica.in_zone(&zone)));
            all.answers.insert(zone, snapshot);
        }
        all
    }

    /// Answers a [`ZoneTrafficQuestion`].
    pub async fn collect_zone_traffic(&self, query: TrafficQuery) -> (TrafficSnapshot, Vec<UnreachablePeer>) {
        let (mut all, unreachable) = self.ask_tables(query.clone()).await;
        if matches!(query.series, SeriesFilter::History) {
            all.ports = self.read_archive(query, std::mem::take(&mut all.ports)).await;
        }
        (all, unreachable)
    }

    /// The sum of the tables of all replicas, and the replicas that did not answer.
    pub(super) async fn ask_tables(&self, mut query: TrafficQuery) -> (TrafficSnapshot, Vec<UnreachablePeer>) {
        if let (SeriesFilter::Suspects(thresholds), Some(peers)) = (&mut query.series, &self.peers.replicas) {
            thresholds.replicas = u32::try_from(peers.members().len()).unwrap_or(u32::MAX).max(1);
        }
        let question = ReplicaTrafficQuestion(query.clone());
        let (own, others) = futures::join!(self.read_own_traffic(query), self.peers.ask_replicas(&question));
        let mut all = TrafficSnapshot::merge(others.answers.into_values().chain([own]).collect());
        let state = self.store.snapshot();
        all.lost.retain(|proxy| !state.is_proxy_online(&Key::new(DATAPLANE, &proxy.mesh, &proxy.name)));
        (all, others.unreachable)
    }

    pub(crate) async fn read_own_traffic(&self, query: TrafficQuery) -> TrafficSnapshot {
        let Some(table) = self.running.as_ref().map(|running| running.traffic()) else {
            return TrafficSnapshot::default();
        };
        let now = actors::read_traffic_clock();
        let is_history = matches!(query.series, SeriesFilter::History);
        let previous = if is_history { self.read_previous_table(query.clone()).await } else { Vec::new() };
        let mut snapshot = run_blocking(move || table.query(now, &query)).await;
        snapshot.ports.extend(previous);
        snapshot
    }
}
