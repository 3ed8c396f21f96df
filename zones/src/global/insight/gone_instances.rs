//! Marks connections in ZoneInsights as closed when the global instance that served them is no longer running. An instance that
//! shuts down gracefully marks its own connections as closed.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use model::kinds::zone_insight::{KdsSubscription, ZoneInsight};
use model::registry::ZONE_INSIGHT;
use store::Store;

use super::writes::{Missing, edit};

/// The instances of this control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveInstances {
    /// The IDs of the instances that responded.
    pub ids: BTreeSet<String>,
    /// Whether `ids` lists all instances. If not, an instance that did not respond may still hold connections.
    pub is_complete: bool,
}

/// Finds out which instances of the global control plane are running.
pub trait GlobalInstances: Send + Sync + 'static {
    /// Asks every instance whether it is running.
    fn live(&self) -> BoxFuture<'_, LiveInstances>;
}

/// Detects zone connections that are still recorded as open although their global instance is no longer running.
#[derive(Clone, Debug, Default)]
pub struct GoneInstances {
    /// The heartbeat counter of each open connection at the previous check, by zone and connection ID.
    heartbeats: BTreeMap<(String, String), u32>,
}

impl GoneInstances {
    /// Marks a connection as closed if its instance is gone, or if its heartbeat counter has not changed since the previous
    /// call of this method.
    pub async fn close(&mut self, store: &dyn Store, instances: &LiveInstances) {
        let previous = std::mem::take(&mut self.heartbeats);
        let state = store.snapshot();
        for insight in state.list_kind(ZONE_INSIGHT) {
            let zone = &*insight.key.name;
            let subscriptions = insight.spec::<ZoneInsight>().map_or(&[][..], |insight| &insight.subscriptions);
            let mut gone = BTreeSet::new();
            for open in subscriptions.iter().filter(|subscription| subscription.is_online()) {
                let place = (zone.to_owned(), open.id.clone());
                let is_silent = previous.get(&place) == Some(&open.generation);
                if is_silent || instances.is_complete && !instances.ids.contains(&open.global_instance_id) {
                    gone.insert(open.id.as_str());
                } else {
                    self.heartbeats.insert(place, open.generation);
                }
            }
            if !gone.is_empty() {
                tracing::info!(
                    zone,
                    "marking a zone as disconnected, because the instance that held its connection is gone"
                );
                mark_disconnected(store, zone, &gone).await;
            }
        }
    }
}

async fn mark_disconnected(store: &dyn Store, zone: &str, gone: &BTreeSet<&str>) {
    let now = Some(clock::now().into());
    let change = |insight: &mut ZoneInsight| {
        let is_gone =
            |subscription: &&mut KdsSubscription| subscription.is_online() && gone.contains(subscription.id.as_str());
        insight.subscriptions.iter_mut().filter(is_gone).for_each(|subscription| subscription.disconnect_time = now);
    };
    if let Err(error) = edit(store, zone, Missing::Skip, change).await {
        tracing::warn!(zone, %error, "could not mark a zone as disconnected in its ZoneInsight");
    }
}

#[cfg(test)]
mod tests {
    use model::registry::ZONE;
    use model::{Key, Labels, Spec};
    use serde_json::json;
    use store::{MemoryStore, Txn};

    use super::*;

    /// Writes a ZoneInsight for zone `east` with one open connection for each pair of instance ID and heartbeat counter.
    async fn connect(store: &MemoryStore, connections: &[(&str, u32)]) {
        let subscriptions = connections.iter().map(|(instance, generation)| KdsSubscription {
            id: format!("to-{instance}"),
            global_instance_id: (*instance).to_owned(),
            connect_time: Some(model::Timestamp::UNIX_EPOCH.into()),
            generation: *generation,
            ..KdsSubscription::default()
        });
        let insight = ZoneInsight { subscriptions: subscriptions.collect(), ..ZoneInsight::default() };
        let zone = (ZONE.codec.decode)(json!({})).unwrap();
        let txn = Txn::new().put(Key::global(ZONE, "east"), Labels::new(), zone);
        let txn = txn.put(Key::global(ZONE_INSIGHT, "east"), Labels::new(), Spec::from_typed(insight).unwrap());
        store.commit(txn).await.unwrap();
    }

    fn open(store: &MemoryStore) -> Vec<String> {
        let state = store.snapshot();
        let insight = state.get(&Key::global(ZONE_INSIGHT, "east")).and_then(|insight| insight.spec::<ZoneInsight>());
        let subscriptions = insight.unwrap().subscriptions.iter().filter(|subscription| subscription.is_online());
        subscriptions.map(|subscription| subscription.global_instance_id.clone()).collect()
    }

    #[tokio::test]
    async fn connections_of_instances_that_are_gone_are_closed() {
        let store = MemoryStore::new();
        connect(&store, &[("gone", 1), ("here", 1)]).await;
        let mut instances = LiveInstances { ids: ["here".to_owned()].into(), is_complete: false };
        let mut gone = GoneInstances::default();
        gone.close(&store, &instances).await;
        assert_eq!(open(&store), ["gone", "here"], "an instance that does not answer may be alive");
        connect(&store, &[("gone", 1), ("here", 2)]).await;
        gone.close(&store, &instances).await;
        assert_eq!(open(&store), ["here"], "it sent no heartbeat meanwhile");
        connect(&store, &[("gone", 1), ("here", 3)]).await;
        instances.is_complete = true;
        GoneInstances::default().close(&store, &instances).await;
        assert_eq!(open(&store), ["here"], "all instances answered");
    }
}
