//! The bounds of the history. The leader deletes the oldest records beyond them, so that writes need not.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::SignedDuration;
use model::kinds::config::is_history;
use model::registry::{CONFIG, DATAPLANE, MESH_SERVICE, WORKLOAD};
use model::{Key, Timestamp};
use store::{Event, KindFilter, State, Store, Txn};

use super::record::{self, StoredRecord};

/// Records name people and addresses, so they do not stay forever.
pub(super) const AGE_MAX_DAYS: i64 = 90;

/// A resource that two tools keep overwriting must not replace the history of all others.
pub(super) const PER_RESOURCE_MAX: usize = 50;

/// Each replica has all records in memory, and on Kubernetes each is a ConfigMap.
const OF_CONFIGURATION: Budget = Budget { records: 1000, bytes: 16 << 20 };
/// Deployments write Dataplanes, MeshServices and Workloads all day, so these only replace each other.
const OF_WORKLOADS: Budget = Budget { records: 250, bytes: 4 << 20 };

/// A burst of writes causes one pass in this time.
const PASS_PAUSE: Duration = Duration::from_secs(1);
/// Records also expire while nobody writes.
const IDLE_PAUSE: Duration = Duration::from_secs(3600);
/// Keeps a transaction short. The rest follows in further ones.
const DELETIONS_PER_TXN: usize = 1000;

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

fn is_expired(record: &StoredRecord<'_>, now: Timestamp) -> bool {
    now.duration_since(record.entry.time) > SignedDuration::from_hours(24 * AGE_MAX_DAYS)
}

/// The records that have not expired, newest first, with their revisions for `/propagation`.
pub(super) fn readable<'a>(store: &dyn Store, state: &'a State) -> Vec<StoredRecord<'a>> {
    let (mut records, now) = (record::stored(state), Timestamp::now());
    records.retain(|record| !is_expired(record, now));
    for StoredRecord { entry, .. } in &mut records {
        entry.propagation_revision = store.epoch().is_none().then_some(entry.revision);
    }
    records
}

/// The records beyond the bounds. The newest always stays, because on Kubernetes the next number follows from it.
pub(super) fn surplus(state: &State, now: Timestamp) -> Vec<Key> {
    let (mut of_configuration, mut of_workloads) = (OF_CONFIGURATION, OF_WORKLOADS);
    let (records, mut counts, mut surplus) = (record::stored(state), BTreeMap::<_, usize>::new(), Vec::new());
    for (position, record) in records.iter().enumerate() {
        let resource = &record.entry.resource;
        let count = counts.entry(resource).or_default();
        *count += 1;
        let is_workload = [DATAPLANE, MESH_SERVICE, WORKLOAD].iter().any(|kind| kind.name == resource.kind);
        let budget = if is_workload { &mut of_workloads } else { &mut of_configuration };
        let stays = !is_expired(record, now) && *count <= PER_RESOURCE_MAX && budget.take(record.versions.len());
        if !stays && position > 0 {
            surplus.push(record.key.clone());
        }
    }
    surplus
}

/// Deletes the records beyond the bounds. Run it on the leader. It returns when the store stops.
pub async fn prune_history(store: &dyn Store) {
    loop {
        let (revision, surplus) = {
            let state = store.snapshot();
            (state.revision(), surplus(&state, Timestamp::now()))
        };
        for keys in surplus.chunks(DELETIONS_PER_TXN) {
            if let Err(error) = store.commit(keys.iter().cloned().fold(Txn::new(), Txn::delete)).await {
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
