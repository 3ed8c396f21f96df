//! The bounds of the history. The leader deletes the oldest records beyond them, so that writes need not.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::HistoryAction;
use jiff::SignedDuration;
use model::kinds::config::is_history;
use model::kinds::mesh_rollout::RolloutStatus;
use model::registry::{CONFIG, DATAPLANE, MESH_ROLLOUT, MESH_SERVICE, WORKLOAD};
use model::{Key, Timestamp};
use store::{Event, ExpiredRecords, KindFilter, State, Store, Txn};

use crate::record::{RecordCache, StoredRecord};

/// How long a record is kept. Records name people and addresses, so they must expire.
pub const AGE_MAX_DAYS: i64 = 90;

/// How many records of one resource are kept. A resource that two tools keep overwriting must not replace the
/// history of all others.
pub const PER_RESOURCE_MAX: usize = 50;

/// Each replica has all records in memory, and on Kubernetes each is a ConfigMap.
pub(crate) const CONFIGURATION_RECORDS_MAX: usize = 1000;
const CONFIGURATION_BUDGET: Budget = Budget { records: CONFIGURATION_RECORDS_MAX, bytes: 16 << 20 };
/// Deployments write Dataplanes, MeshServices and Workloads all day, so these only replace each other.
const WORKLOAD_BUDGET: Budget = Budget { records: 250, bytes: 4 << 20 };

/// A burst of writes causes one pass in this time.
const PASS_PAUSE: Duration = Duration::from_secs(1);
/// Records also expire while nobody writes.
const IDLE_PAUSE: Duration = Duration::from_secs(3600);

struct Budget {
    records: usize,
    bytes: usize,
}

impl Budget {
    /// Takes the share of one record. After one has not fit, none does, so that the history has no holes.
    fn take(&mut self, bytes: usize) -> bool {
        let left = self.records.checked_sub(1).zip(self.bytes.checked_sub(bytes));
        (self.records, self.bytes) = left.unwrap_or_default();
        left.is_some()
    }
}

/// Removes the expired ones from `records`, which begin with the newest, and returns them. A record that was written after a recent
/// one has not expired: its time is from a wrong clock.
pub(crate) fn take_expired<'a>(records: &mut Vec<StoredRecord<'a>>, now: Timestamp) -> Vec<StoredRecord<'a>> {
    let start = now - SignedDuration::from_hours(24 * AGE_MAX_DAYS);
    let oldest_recent = records.iter().rposition(|record| (start..=now).contains(&record.entry.time));
    records.extract_if(oldest_recent.unwrap_or(0).., |record| record.entry.time < start).collect()
}

/// The records to delete. The newest always stays, because on Kubernetes the next number follows from it.
pub(crate) fn find_surplus(
    state: &State,
    cache: &mut RecordCache,
    waiting: &mut ExpiredRecords,
    now: Timestamp,
) -> BTreeSet<Key> {
    let mut records = cache.read(state);
    let needed = BTreeSet::from_iter(records.iter().filter(|it| has_created_open_rollout(state, it)).map(|it| it.key));
    let newest = records.first().map(|record| record.key);
    let over_budget = find_over_budget(&records);
    let expired = take_expired(&mut records, now).iter().map(|it| (it.key.clone(), it.key.clone())).collect();
    let surplus = over_budget.into_iter().chain(waiting.confirm(state, expired));
    surplus.filter(|key| Some(key) != newest && !needed.contains(key)).collect()
}

/// A rollout writes its policies in the name of the author of this record.
fn has_created_open_rollout(state: &State, record: &StoredRecord<'_>) -> bool {
    let rollout = record.entry.resource.key().filter(|key| key.kind == MESH_ROLLOUT).and_then(|key| state.get(&key));
    record.entry.action == HistoryAction::Created
        && rollout.is_some_and(|it| !RolloutStatus::from_rollout(it).phase.has_ended())
}

fn find_over_budget(records: &[StoredRecord<'_>]) -> Vec<Key> {
    let mut configuration = CONFIGURATION_BUDGET;
    let mut workloads = WORKLOAD_BUDGET;
    let mut counts = BTreeMap::<_, usize>::new();
    let mut surplus = Vec::new();
    for record in records {
        let resource = &record.entry.resource;
        let count = counts.entry(resource).or_default();
        *count += 1;
        let is_workload = [DATAPLANE, MESH_SERVICE, WORKLOAD].iter().any(|kind| kind.name == resource.kind);
        let budget = if is_workload { &mut workloads } else { &mut configuration };
        if *count > PER_RESOURCE_MAX || !budget.take(record.versions.len()) {
            surplus.push(record.key.clone());
        }
    }
    surplus
}

/// Deletes the records beyond the bounds. Run it on the leader. It returns when the store stops.
pub async fn prune(store: &dyn Store) {
    let mut cache = RecordCache::default();
    let mut expired = ExpiredRecords::default();
    loop {
        let (revision, surplus) = {
            let state = store.snapshot();
            (state.revision(), Vec::from_iter(find_surplus(&state, &mut cache, &mut expired, clock::now())))
        };
        for txn in Txn::new().delete_in_chunks(&surplus) {
            if let Err(error) = store.commit(txn).await {
                tracing::warn!(%error, "could not delete old records of the history, will try again");
                break;
            }
        }
        let mut events = store.watch(Some(revision), KindFilter::Only(vec![CONFIG]));
        let is_new = |change: &model::Change| is_history(&change.key) && change.after.is_some();
        let recorded = async {
            while matches!(events.next().await?, Event::Batch(batch) if !batch.changes.iter().any(is_new)) {}
            Some(())
        };
        if let Ok(None) = tokio::time::timeout(IDLE_PAUSE, recorded).await {
            return;
        }
        tokio::time::sleep(PASS_PAUSE).await;
    }
}
