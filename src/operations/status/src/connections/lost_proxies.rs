//! Stores the disconnect of proxies that no replica has. A replica that crashes cannot do that for its own proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use controllers::stale_insights::close_subscriptions;
use futures::future::join_all;
use model::Key;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::DATAPLANE_INSIGHT;
use serde::{Deserialize, Serialize};
use store::{State, Txn};
use tokio::time::{Instant, sleep};

use super::live_insights::StreamFinder;
use crate::questions::question::{NoAnswer, Question};

/// The most insights in one transaction.
const BATCH_LEN_MAX: usize = 128;

/// The names of proxies, by mesh.
type ProxyNames = BTreeMap<String, BTreeSet<String>>;

/// Asks a replica for the names of all its proxies.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ConnectedProxiesQuestion;

impl Question for ConnectedProxiesQuestion {
    type Answer = ProxyNames;
    const NAME: &'static str = "connectedProxies";
    const TIMEOUT: Duration = Duration::from_secs(5);
}

/// The insights that are online although no replica has their proxies.
#[derive(Debug)]
struct Unclaimed {
    /// The version of each insight, and since when it has had this version and no replica.
    since: BTreeMap<Key, (u64, Instant)>,
    previous_round: Instant,
}

impl Unclaimed {
    fn new(now: Instant) -> Self {
        Self { since: BTreeMap::new(), previous_round: now }
    }

    /// Records the answers of one round, and returns the insights that have been unclaimed for `timeout`. A write restarts that
    /// time, because Kuma's replicas rewrite the insights of their proxies, and are not asked.
    fn update(&mut self, state: &State, connected: &[ProxyNames], now: Instant, timeout: Duration) -> Vec<Key> {
        let is_claimed =
            |key: &Key| connected.iter().any(|it| it.get(&*key.mesh).is_some_and(|it| it.contains(&*key.name)));
        let previous = std::mem::take(&mut self.since);
        let previous_round = std::mem::replace(&mut self.previous_round, now);
        for insight in state.list_kind(DATAPLANE_INSIGHT) {
            if insight.spec().is_some_and(DataplaneInsight::is_online) && !is_claimed(&insight.key) {
                let known = previous.get(&insight.key).filter(|(version, _)| *version == insight.meta.version);
                self.since
                    .insert(insight.key.clone(), known.copied().unwrap_or((insight.meta.version, previous_round)));
            }
        }
        self.since.iter().filter(|(_, (_, since))| now - *since >= timeout).map(|(key, _)| key.clone()).collect()
    }
}

impl StreamFinder {
    /// Answers [`ConnectedProxiesQuestion`].
    pub(crate) fn list_own_proxies(&self) -> ProxyNames {
        let mut names = ProxyNames::new();
        for id in self.running.iter().flat_map(|running| running.list_streams()) {
            names.entry(id.mesh.to_string()).or_default().insert(id.name.to_string());
        }
        names
    }

    /// The proxies of each replica; `None` if a running replica does not tell.
    ///
    /// A member of a Raft group that is unreachable counts as having none: it stays a member when it has crashed. With other
    /// stores, a replica that has crashed leaves the list of replicas.
    async fn collect_connected(&self) -> Option<Vec<ProxyNames>> {
        let replies = join_all(self.peers.send_to_replicas(&ConnectedProxiesQuestion)).await;
        let of_others = replies.into_iter().map(|reply| match reply.answer {
            Err(NoAnswer::Offline(_)) if self.is_raft_group => Some(ProxyNames::new()),
            answer => answer.ok(),
        });
        of_others.chain([Some(self.list_own_proxies())]).collect()
    }
}

/// Stores the disconnect of each proxy that no replica has had for `timeout`. Runs on the leader of a term, and never returns.
pub async fn disconnect_lost_proxies(streams: &StreamFinder, term: u64, timeout: Duration) {
    let mut unclaimed = Unclaimed::new(Instant::now());
    loop {
        sleep(timeout / 3).await;
        // The state is read first, so that the insight of a proxy that connects meanwhile fails the transaction.
        let state = streams.store.snapshot();
        let Some(connected) = streams.collect_connected().await else {
            unclaimed = Unclaimed::new(Instant::now());
            continue;
        };
        for batch in unclaimed.update(&state, &connected, Instant::now(), timeout).chunks(BATCH_LEN_MAX) {
            match streams.store.commit(close_insights(&state, batch).require_term(term)).await {
                Ok(_) => {
                    tracing::info!(count = batch.len(), "stored proxies as disconnected, because no replica has them")
                }
                Err(error) => tracing::debug!(%error, "could not store proxies as disconnected, will retry"),
            }
        }
    }
}

fn close_insights(state: &State, keys: &[Key]) -> Txn {
    let mut txn = Txn::new();
    for insight in keys.iter().filter_map(|key| state.get(key)) {
        let Some(closed) = close_subscriptions(insight, clock::now()) else { continue };
        txn = txn.require_as_in(state, insight.key.clone());
        txn = txn.put(insight.key.clone(), insight.meta.labels.clone(), closed);
    }
    txn
}

#[cfg(test)]
mod tests {
    use model::Labels;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_insight_is_closed_when_no_replica_has_had_its_proxy_for_the_timeout() {
        let mut state = State::new();
        let put = |state: &mut State, name: &str, generation: u32| {
            let spec = json!({"subscriptions": [{"connectTime": "2020-01-01T00:00:00Z", "generation": generation}]});
            let key = Key::new(DATAPLANE_INSIGHT, "m", name);
            let txn = Txn::new().put(key, Labels::new(), DATAPLANE_INSIGHT.codec.admit(spec).unwrap());
            state.apply(&txn, model::Timestamp::UNIX_EPOCH, 1).unwrap();
        };
        ["connected", "lost", "late"].into_iter().for_each(|name| put(&mut state, name, 0));
        let start = Instant::now();
        let mut unclaimed = Unclaimed::new(start);
        for (second, connected, expected) in [
            (10, vec!["connected"], vec![]),
            (20, vec!["connected", "late"], vec![]),
            (30, vec!["connected"], vec!["lost"]),
            (40, vec!["connected"], vec![]),
            (50, vec!["connected"], vec!["late"]),
        ] {
            put(&mut state, "at-kuma", second);
            let names = ProxyNames::from([("m".to_owned(), connected.into_iter().map(str::to_owned).collect())]);
            let now = start + Duration::from_secs(second.into());
            let lost = unclaimed.update(&state, &[names], now, Duration::from_secs(30));
            assert_eq!(Vec::from_iter(lost.iter().map(|key| &*key.name)), expected, "after {second} s");
            if !lost.is_empty() {
                state.apply(&close_insights(&state, &lost), model::Timestamp::UNIX_EPOCH, 1).unwrap();
            }
        }
    }
}
