//! The bounds of the history. The leader deletes the oldest records beyond them, so that writes need not.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::SignedDuration;
use model::kinds::config::is_history;
use model::registry::{CONFIG, DATAPLANE, MESH_SERVICE, WORKLOAD};
use model::{Key, Timestamp};
use store::{Event, KindFilter, Store, Txn};

use crate::record::{RecordCache, StoredRecord};

/// How long a record is kept. Records name people and addresses, so they must expire.
pub const AGE_MAX_DAYS: i64 = 90;

/// How many records of one resource are kept. A resource that two tools keep overwriting must not replace the
/// history of all others.
pub const PER_RESOURCE_MAX: usize = 50;

/// Each replica has all records in memory, and on Kubernetes each is a ConfigMap.
const CONFIGURATION_BUDGET: Budget = Budget { records: 1000, bytes: 16 << 20 };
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

pub(crate) fn is_expired(record: &StoredRecord<'_>, now: Timestamp) -> bool {
    now.duration_since(record.entry.time) > SignedDuration::from_hours(24 * AGE_MAX_DAYS)
}

/// The records beyond the bounds. The newest always stays, because on Kubernetes the next number follows from it.
pub(crate) fn find_surplus(records: &[StoredRecord<'_>], now: Timestamp) -> Vec<Key> {
    let (mut configuration, mut workloads) = (CONFIGURATION_BUDGET, WORKLOAD_BUDGET);
    let (mut counts, mut surplus) = (BTreeMap::<_, usize>::new(), Vec::new());
    for (position, record) in records.iter().enumerate() {
        let resource = &record.entry.resource;
        let count = counts.entry(resource).or_default();
        *count += 1;
        let is_workload = [DATAPLANE, MESH_SERVICE, WORKLOAD].iter().any(|kind| kind.name == resource.kind);
        let budget = if is_workload { &mut workloads } else { &mut configuration };
        let is_kept = !is_expired(record, now) && *count <= PER_RESOURCE_MAX && budget.take(record.versions.len());
        if !is_kept && position > 0 {
            surplus.push(record.key.clone());
        }
    }
    surplus
}

/// Deletes the records beyond the bounds. Run it on the leader. It returns when the store stops.
pub async fn prune(store: &dyn Store) {
    let mut records = RecordCache::default();
    loop {
        let (revision, surplus) = {
            let state = store.snapshot();
            (state.revision(), find_surplus(&records.read(&state), Timestamp::now()))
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
