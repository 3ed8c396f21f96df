//! Keeps the callers that proxies have accepted in the store of their zone, and reads them back.
//!
//! Each replica merges those of its own proxies into a fixed number of Configs, so a change of the leader loses nothing.

use std::pin::pin;
use std::time::Duration;

use actors::read_traffic_clock;
use api_types::UnreachablePeer;
use call_stats::{CALLER_RETENTION_S, CallerHistory, TrafficTable, WorkloadPort};
use model::kinds::config::Record;
use serde::{Deserialize, Serialize};
use store::{CommitError, Store, Txn};
use tokio::time::{Instant, timeout};

use super::traffic::CallReader;
use crate::components::stored_callers::{NAME_PREFIX, copy_mesh, decode};
use crate::questions::question::Question;

const SAVE_INTERVAL: Duration = Duration::from_mins(1);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
/// Half of what a ConfigMap holds.
const SHARD_BYTES_MAX: usize = 512 << 10;
const MEMORY_BYTES_MAX: usize = 16 << 20;
/// How long a replica keeps the exact time of a call that is stored.
const MEMORY_S: u32 = 24 * 3600;
/// A replica deletes nothing until it has run this long, which leaves time to fix a wrong clock.
const EXPIRY_AFTER: Duration = Duration::from_hours(48);

/// Asks a replica for the callers in a mesh that it may not have stored yet.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaCallersQuestion(pub(crate) String);

impl Question for ReplicaCallersQuestion {
    type Answer = CallerHistory;
    const NAME: &'static str = "callers";
    const TIMEOUT: Duration = Duration::from_secs(3);
}

#[derive(Debug, thiserror::Error)]
enum SaveError {
    #[error(transparent)]
    Commit(#[from] CommitError),
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
}

impl CallReader {
    /// The callers of some ports in a mesh of this zone, except those of the last minute at other replicas.
    /// It may have to parse all that are stored.
    pub fn read_callers(&self, mesh: &str, is_wanted: &dyn Fn(&WorkloadPort) -> bool) -> CallerHistory {
        let mut all = self.read_recent_callers(mesh, is_wanted);
        all.merge(self.stored_callers.read(&self.store.snapshot(), mesh, is_wanted));
        all
    }

    /// What [`Self::read_callers`] lacks, and the replicas that did not answer.
    pub async fn ask_for_recent_callers(&self, mesh: &str) -> (CallerHistory, Vec<UnreachablePeer>) {
        let mut all = CallerHistory::default();
        let others = self.peers.ask_replicas(&ReplicaCallersQuestion(mesh.to_owned())).await;
        others.answers.into_values().for_each(|history| all.merge(history));
        (all, others.unreachable)
    }

    pub(crate) fn read_recent_callers(&self, mesh: &str, is_wanted: &dyn Fn(&WorkloadPort) -> bool) -> CallerHistory {
        self.running.as_ref().map(|it| copy_mesh(&it.traffic().lock_callers(), mesh, is_wanted)).unwrap_or_default()
    }

    /// Stores the callers of this replica every minute, and a last time when `shutdown` completes.
    pub async fn save_callers(&self, table: &TrafficTable, shutdown: impl Future<Output = ()>) {
        let started = Instant::now();
        let save_now = || save(&*self.store, table, read_traffic_clock(), started.elapsed() > EXPIRY_AFTER);
        let repeat = async {
            loop {
                tokio::time::sleep(SAVE_INTERVAL).await;
                if let Err(error) = save_now().await {
                    tracing::warn!(%error, "could not store the callers of services; retrying in a minute");
                }
            }
        };
        futures::future::select(pin!(repeat), pin!(shutdown)).await;
        // If it fails, the proxies repeat their callers to the next replica.
        drop(timeout(SHUTDOWN_TIMEOUT, save_now()).await);
    }
}

async fn save(store: &dyn Store, table: &TrafficTable, now: u32, may_expire: bool) -> Result<(), SaveError> {
    table.lock_callers().shrink_to(MEMORY_BYTES_MAX);
    let recent = table.lock_callers().clone();
    let mut has_conflict = false;
    for (number, shard) in recent.clone().into_shards().into_iter().enumerate() {
        let state = store.snapshot();
        let record = Record::<CallerHistory>::named(format!("{NAME_PREFIX}{number}"));
        let stored = state.get(&record.key()).map(|it| decode(it)).unwrap_or_default();
        let mut merged = stored.clone();
        merged.merge(shard);
        let has_expired = may_expire && merged.expire(now.saturating_sub(CALLER_RETENTION_S));
        merged.shrink_to(SHARD_BYTES_MAX);
        if has_expired || merged.is_ahead_of(&stored) {
            match store.commit(Txn::new().require_as_in(&state, record.key()).put_record(&record, &merged)?).await {
                Err(CommitError::Guard(_)) => has_conflict = true,
                result => drop(result?),
            }
        }
    }
    if !has_conflict {
        // A proxy that was disconnected for long may have reported old calls in the meantime.
        table.lock_callers().ports.retain(|port, own| {
            let is_saved = |caller: &String, time: u32| {
                recent.ports.get(port).is_some_and(|it| it.last_calls.get(caller) == Some(&time))
            };
            own.last_calls.retain(|caller, time| now.saturating_sub(*time) < MEMORY_S || !is_saved(caller, *time));
            !own.last_calls.is_empty()
        });
        table.lock_callers().lost_until.take_if(|time| now.saturating_sub(*time) >= MEMORY_S);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use call_stats::PortSection;
    use store::MemoryStore;

    use super::*;
    use crate::components::stored_callers::StoredCallers;

    #[tokio::test]
    async fn replicas_add_to_the_stored_callers_with_few_writes() {
        let store = MemoryStore::new();
        let cache = StoredCallers::default();
        let port =
            WorkloadPort { mesh: "m".into(), labels: [].into(), section: PortSection::OtherPorts, claimed_by: None };
        let late = 2 * CALLER_RETENTION_S;
        for (caller, now, may_expire, writes, kept) in [
            ("job", 10, true, 1, 1),
            ("web", 20, true, 2, 2),
            ("web", 900, true, 2, 2),
            ("web", CALLER_RETENTION_S, true, 3, 2),
            ("web", late, false, 4, 2),
            ("web", late, true, 5, 1),
        ] {
            let table = TrafficTable::new(0, 0);
            table.lock_callers().add(port.clone(), format!("spiffe://a/{caller}"), now);
            save(&store, &table, now, may_expire).await.unwrap();
            let state = store.snapshot();
            let stored = cache.read(&state, "m", &|_| true);
            assert!(cache.read(&state, "other", &|_| true).ports.is_empty());
            assert_eq!((state.revision().0, stored.ports[&port].last_calls.len()), (writes, kept), "{caller} at {now}");
        }
    }
}
