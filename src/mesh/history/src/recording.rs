//! Stores records: in the transaction of the write if that is possible, and otherwise right after it.

use std::time::Duration;

use model::{Change, Timestamp};
use store::{Atomicity, CommitError, Committed, Op, Revision, Store, Txn};

use crate::record::{HistoryRecord, WriteOrigin, last_number};

/// Stores refuse transactions of more than 8 MiB. A write of more than half of that gets its record in a second one.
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

/// Commits a transaction of a user, and stores its record.
///
/// # Errors
/// If the transaction fails. The loss of a record that is stored separately is only logged.
pub async fn commit(store: &dyn Store, txn: Txn, origin: WriteOrigin<'_>) -> Result<Committed, RecordedCommitError> {
    let Some(record) = HistoryRecord::new(&predict_changes(store, &txn), origin) else {
        return Ok(store.commit(txn).await?);
    };
    let bytes = txn.ops.iter().map(|op| if let Op::Put(put) = op { put.spec.json().len() } else { 0 });
    if store.atomicity() == Atomicity::Transaction && bytes.sum::<usize>() <= SHARED_TXN_BYTES_MAX {
        let txn = record.add_to(txn)?;
        return Ok(store.commit(txn).await?);
    }
    let committed = store.commit(txn).await?;
    record.store_after(store, committed.revision).await;
    Ok(committed)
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
    let batch = store.snapshot().without_history().apply(&unguarded, Timestamp::now(), 0);
    let mut changes = batch.map(|batch| batch.changes.to_vec()).unwrap_or_default();
    changes.sort_by_cached_key(|change| txn.ops.iter().position(|op| *op.key() == change.key).unwrap_or(usize::MAX));
    changes
}

impl HistoryRecord {
    /// Stores the record of a write that is committed. If the replicas share no revisions, it takes the next free number.
    pub async fn store_after(mut self, store: &dyn Store, write: Revision) {
        let (is_numbered, mut attempts) = (store.epoch().is_some(), 1..ATTEMPTS_MAX);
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
