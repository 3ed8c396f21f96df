//! Stores records: in the transaction of the write if that is possible, and otherwise right after it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::registry::MESH;
use model::{Change, Key};
use store::{Atomicity, CommitError, Committed, Op, Revision, Store, Txn};

use crate::record::{HistoryRecord, WriteOrigin, last_number};
use crate::retention::CONFIGURATION_RECORDS_MAX;

/// Stores refuse transactions of more than 8 MiB. A write of more than half of that gets its records afterwards.
const SHARED_TXN_BYTES_MAX: usize = 4 << 20;

/// How often a separate record is tried, and the pause while the store is unavailable. Then its loss is logged.
const ATTEMPTS_MAX: usize = 60;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Why [`commit`] failed.
#[derive(Debug, thiserror::Error)]
pub enum RecordedCommitError {
    /// The record cannot be encoded, so nothing was sent to the store.
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
    #[error(transparent)]
    Commit(#[from] CommitError),
}

/// Commits a transaction of a user, and stores a record for each of the `subjects` that it changes. Its other changes are
/// only counted, except that the record of a deleted mesh keeps its contents. Without subjects, the record is about the first change.
///
/// # Errors
/// If the transaction fails. The loss of a record that is stored separately is only logged.
pub async fn commit(
    store: &dyn Store,
    txn: Txn,
    subjects: &BTreeSet<Key>,
    origin: WriteOrigin<'_>,
) -> Result<Committed, RecordedCommitError> {
    let changes = predict_changes(store, &txn);
    let records =
        group_by_subject(&changes, subjects).into_iter().filter_map(|group| HistoryRecord::new(group, origin));
    let records = Vec::from_iter(records);
    if store.atomicity() == Atomicity::Transaction {
        let shared = records.iter().try_fold(txn.clone(), |txn, record| record.add_to(txn))?;
        let bytes = shared.ops.iter().map(|op| if let Op::Put(put) = op { put.spec.json().len() } else { 0 });
        if bytes.sum::<usize>() <= SHARED_TXN_BYTES_MAX {
            return Ok(store.commit(shared).await?);
        }
    }
    let committed = store.commit(txn).await?;
    for (part, mut record) in records.into_iter().take(CONFIGURATION_RECORDS_MAX).enumerate() {
        // On Kubernetes each record gets a number of its own.
        record.part = if store.epoch().is_none() { part } else { 0 };
        record.store_after(store, committed.revision).await;
    }
    Ok(committed)
}

/// Each subject with the changes that follow from it: those of what it owns, or else of its mesh.
fn group_by_subject<'a>(changes: &'a [Change], subjects: &BTreeSet<Key>) -> Vec<Vec<&'a Change>> {
    let (own, others): (Vec<_>, Vec<_>) = changes.iter().partition(|change| subjects.contains(&change.key));
    let mut groups: BTreeMap<_, _> = own.into_iter().map(|change| (Some(change.key.clone()), vec![change])).collect();
    for change in others {
        let owner = change.before.as_ref().and_then(|before| before.meta.owner.clone());
        let causes = [owner, Some(Key::global(MESH, &change.key.mesh))];
        let cause = causes.into_iter().flatten().find(|key| subjects.contains(key));
        groups.entry(cause).or_default().push(change);
    }
    groups.into_values().collect()
}

/// Records a revision that the store has already committed for a user.
pub async fn record_revision(store: &dyn Store, revision: Revision, origin: WriteOrigin<'_>) {
    let state = store.snapshot();
    let batch = state.recent_batches().find(|batch| batch.revision == revision);
    if let Some(record) = batch.and_then(|batch| HistoryRecord::new(batch.changes.iter(), origin)) {
        record.store_after(store, revision).await;
    }
}

/// What a transaction changes if its guards hold, in the order of its operations. Cascading deletions come last.
pub fn predict_changes(store: &dyn Store, txn: &Txn) -> Vec<Change> {
    let unguarded = Txn { ops: txn.ops.clone(), ..Txn::new() };
    let batch = store.snapshot().without_history().apply(&unguarded, clock::now(), 0);
    let mut changes = batch.map(|batch| batch.changes.to_vec()).unwrap_or_default();
    let positions: BTreeMap<_, _> = txn.ops.iter().enumerate().rev().map(|(index, op)| (op.key(), index)).collect();
    changes.sort_by_cached_key(|change| positions.get(&change.key).copied().unwrap_or(usize::MAX));
    changes
}

impl HistoryRecord {
    /// Stores the record of a write that is committed. If the replicas share no revisions, it takes the next free number.
    pub async fn store_after(mut self, store: &dyn Store, write: Revision) {
        let is_numbered = store.epoch().is_some();
        let mut attempts = 1..ATTEMPTS_MAX;
        let next = || if is_numbered { last_number(&store.snapshot()).saturating_add(1) } else { write.0 };
        self.entry.revision = next();
        let error = loop {
            let txn = match self.add_to(Txn::new()) {
                Ok(txn) => txn,
                Err(error) => break error.to_string(),
            };
            let Err(error) = store.commit(txn.clone()).await else { return };
            // An attempt with an unknown outcome may have stored it.
            let state = store.snapshot();
            let is_stored =
                |op: &Op| matches!(op, Op::Put(put) if state.get(&put.key).is_some_and(|it| it.spec == put.spec));
            match error {
                _ if txn.ops.iter().any(is_stored) => return,
                _ if attempts.next().is_none() => break error.to_string(),
                CommitError::Refused(_) | CommitError::Stopped(_) => break error.to_string(),
                CommitError::Guard(_) => self.entry.revision = next(),
                CommitError::NoLeader { .. } | CommitError::Unavailable(_) | CommitError::Unknown => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        };
        tracing::error!(resource = ?self.entry.resource, error, "a write is stored, but missing in the history");
    }
}
