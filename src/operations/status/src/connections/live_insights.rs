//! Completes stored DataplaneInsights with the current replica, message counts and certificate of each proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actors::{LiveStream, OtherReplicas, ProxyId};
use api_types::UnreachablePeer;
use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::labels::{Site, ZONE};
use model::registry::DATAPLANE;
use model::{Key, Resource, Spec};
use serde::{Deserialize, Serialize};
use store::Store;

use crate::ask::PeerClient;
use crate::components::running::RunningControlPlane;
use crate::global_names::name_at_global;
use crate::questions::peers::ReplicaReply;
use crate::questions::question::{NoAnswer, Question};

/// Each replica that did not answer becomes a response header, so a zone can name only this many.
const UNKNOWN_PER_ZONE_MAX: usize = 5;

/// Streams by the node ID of their proxy, which is `MESH.NAME`.
type Streams = BTreeMap<String, LiveStream>;

/// Asks a replica for the streams of the proxies with these node IDs.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaStreamsQuestion(pub(crate) BTreeSet<String>);

impl Question for ReplicaStreamsQuestion {
    type Answer = Streams;
    const NAME: &'static str = "streams";
    const TIMEOUT: Duration = Duration::from_secs(2);
}

/// Asks a zone for the streams of proxies, by the node IDs that their names at the global control plane give.
#[derive(Debug, Serialize, Deserialize)]
pub struct ZoneStreamsQuestion(BTreeSet<String>);

impl Question for ZoneStreamsQuestion {
    type Answer = FoundStreams;
    const NAME: &'static str = "streams";
    const TIMEOUT: Duration = Duration::from_secs(3);
}

/// The streams that were found, and who may have the others.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct FoundStreams {
    streams: Streams,
    unknown: Vec<UnreachablePeer>,
}

impl FoundStreams {
    /// Removes what the answer of a zone says about other zones and their proxies.
    fn confine(mut self, zone: &str, asked: &BTreeSet<String>) -> Self {
        self.streams.retain(|id, _| asked.contains(id));
        let unknown = self.unknown.into_iter().take(UNKNOWN_PER_ZONE_MAX).map(|peer| peer.in_zone(zone)).collect();
        Self { streams: self.streams, unknown }
    }
}

/// Insights with the current state of their streams.
#[derive(Debug, Default)]
pub struct LiveInsights {
    completed: BTreeMap<Key, Arc<Resource>>,
    /// [`LiveStream::lag_ms`] for each completed insight.
    pub(crate) lags_ms: BTreeMap<Key, u64>,
    /// The replicas and zones that did not answer. The insights of their proxies are as they were stored.
    pub unknown: Vec<UnreachablePeer>,
}

impl LiveInsights {
    /// The completed form of a stored resource, or else the resource itself.
    pub fn complete<'a>(&'a self, stored: &'a Arc<Resource>) -> &'a Arc<Resource> {
        self.completed.get(&stored.key).unwrap_or(stored)
    }
}

fn to_node_id(key: &Key) -> String {
    format!("{}.{}", key.mesh, key.name)
}

/// Finds the streams of proxies, at whichever replica or zone has them.
pub struct StreamFinder {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    /// `None` if this process serves no proxies.
    pub(crate) running: Option<Arc<dyn RunningControlPlane>>,
    pub(crate) peers: PeerClient,
    pub(crate) is_raft_group: bool,
}

impl StreamFinder {
    /// Completes the insights of connected proxies among `resources`. Other resources are ignored.
    pub async fn collect_live_insights(&self, resources: &[&Arc<Resource>]) -> LiveInsights {
        let mut by_zone = BTreeMap::<_, BTreeSet<_>>::new();
        for stored in resources.iter().filter(|it| it.spec().is_some_and(DataplaneInsight::is_online)) {
            let zone = stored.label(ZONE).filter(|_| self.peers.zones.is_some()).map(str::to_owned);
            by_zone.entry(zone).or_default().insert(to_node_id(&stored.key));
        }
        let mut live = LiveInsights::default();
        let mut streams = Streams::new();
        for found in join_all(by_zone.into_iter().map(|(zone, proxies)| self.find_streams_in(zone, proxies))).await {
            streams.extend(found.streams);
            live.unknown.extend(found.unknown);
        }
        for stored in resources {
            let Some(insight) = stored.spec::<DataplaneInsight>() else { continue };
            let Some(stream) = streams.remove(&to_node_id(&stored.key)) else { continue };
            live.lags_ms.insert(stored.key.clone(), stream.lag_ms);
            let mut insight = insight.clone();
            stream.apply_to(&mut insight);
            let Ok(spec) = Spec::from_typed(insight) else { continue };
            live.completed.insert(stored.key.clone(), Arc::new(Resource { spec, ..Resource::clone(stored) }));
        }
        live
    }

    async fn find_streams_in(&self, zone: Option<String>, proxies: BTreeSet<String>) -> FoundStreams {
        let Some(zone) = zone else { return self.find_streams(proxies).await };
        let question = ZoneStreamsQuestion(proxies);
        match self.peers.ask_zone(&zone, &question).await {
            Ok(found) => found.confine(&zone, &question.0),
            // Kuma stores the counts of its streams.
            Err(NoAnswer::Unsupported(_)) => FoundStreams::default(),
            Err(why) => FoundStreams { unknown: vec![why.for_zone(&zone)], ..FoundStreams::default() },
        }
    }

    /// Answers [`ZoneStreamsQuestion`].
    pub async fn report_streams_to_global(&self, ZoneStreamsQuestion(wanted): ZoneStreamsQuestion) -> FoundStreams {
        let state = self.store.snapshot();
        let global_ids: BTreeMap<String, String> = (state.list_kind(DATAPLANE))
            .map(|it| (to_node_id(&it.key), format!("{}.{}", it.key.mesh, name_at_global(&self.site, it))))
            .filter(|(_, global_id)| wanted.contains(global_id))
            .collect();
        let FoundStreams { streams, unknown } = self.find_streams(global_ids.keys().cloned().collect()).await;
        let renamed = streams.into_iter().filter_map(|(id, stream)| Some((global_ids.get(&id)?.clone(), stream)));
        FoundStreams { streams: renamed.collect(), unknown }
    }

    /// Answers [`ReplicaStreamsQuestion`].
    pub(crate) fn find_own_streams(&self, proxies: &BTreeSet<String>) -> Streams {
        let find = |id: &String| Some((id.clone(), self.running.as_ref()?.find_stream(&ProxyId::parse(id).ok()?)?));
        proxies.iter().filter_map(find).collect()
    }

    /// Finds the streams of proxies at all replicas. A replica that does not answer is awaited only while a proxy is missing.
    async fn find_streams(&self, mut missing: BTreeSet<String>) -> FoundStreams {
        let mut found = FoundStreams { streams: self.find_own_streams(&missing), unknown: Vec::new() };
        missing.retain(|id| !found.streams.contains_key(id));
        if missing.is_empty() {
            return found;
        }
        let mut replies =
            FuturesUnordered::from_iter(self.peers.send_to_replicas(&ReplicaStreamsQuestion(missing.clone())));
        while let Some(ReplicaReply { id, address, answer }) = replies.next().await {
            match answer {
                Ok(streams) => found.streams.extend(streams.into_iter().filter(|(id, _)| missing.remove(id))),
                Err(why) => found.unknown.push(why.for_replica(id, address)),
            }
            if missing.is_empty() {
                found.unknown.clear();
                break;
            }
        }
        found
    }
}

/// Lets the actors of proxies ask the other replicas. The reference is weak, because the finder owns the actors.
#[derive(Debug)]
pub struct ReplicaLookup(pub std::sync::Weak<StreamFinder>);

impl OtherReplicas for ReplicaLookup {
    fn exist(&self) -> bool {
        let peers = self.0.upgrade().and_then(|finder| finder.peers.replicas.clone());
        peers.is_some_and(|peers| peers.members().iter().any(|member| !member.is_own))
    }

    fn find_connected(&self, proxies: Vec<ProxyId>) -> BoxFuture<'_, BTreeSet<ProxyId>> {
        async move {
            let Some(finder) = self.0.upgrade() else { return BTreeSet::new() };
            let found = finder.find_streams(proxies.iter().map(ToString::to_string).collect()).await;
            proxies.into_iter().filter(|id| found.streams.contains_key(&id.to_string())).collect()
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_reports_only_on_itself() {
        let stream = LiveStream { subscription: Default::default(), mtls: None, lag_ms: 0 };
        let streams = ["default.own", "default.other"].map(|id| (id.to_owned(), stream.clone())).into();
        let blamed = UnreachablePeer::Zone { zone: "east".to_owned(), why: String::new(), unsupported: false };
        let found = FoundStreams { streams, unknown: vec![blamed; 100] };
        let confined = found.confine("west", &["default.own".to_owned()].into());
        assert_eq!(Vec::from_iter(confined.streams.keys()), ["default.own"]);
        assert_eq!(Vec::from_iter(confined.unknown.iter().map(UnreachablePeer::zone)), ["west"; UNKNOWN_PER_ZONE_MAX]);
    }
}
