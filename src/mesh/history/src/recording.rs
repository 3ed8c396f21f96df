//! Stores records: in the transaction of the write if that is possible, and otherwise right after it.

use std::time::Duration;

use model::{Change, Timestamp};
use store::{Atomicity, CommitError, Committed, Op, Revision, Store, Txn};

use super::record::{HistoryRecord, last_number};
use crate::request::call::Call;
use crate::response::errors::Problem;

/// Stores refuse transactions of more than 8 MiB. A write of more than half of that gets its record in a second one.
const SHARED_TXN_BYTES_MAX: usize = 4 << 20;

/// How often a separate record is tried, and the pause while the store is unavailable. Then its loss is logged.
const ATTEMPTS_MAX: usize = 60;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

impl Call {
    /// Commits a transaction of the user, with its record. The outer error means that it was not sent to the store.
    pub(crate) async fn commit(&self, txn: Txn) -> Result<Result<Committed, CommitError>, Problem> {
        let (store, txn) = (&*self.api.store, self.authorize(txn)?);
        let Some(record) = self.record(&predicted_changes(store, &txn)) else { return Ok(store.commit(txn).await) };
        let bytes = txn.ops.iter().map(|op| if let Op::Put(put) = op { put.spec.json().len() } else { 0 });
        if store.atomicity() == Atomicity::Transaction && bytes.sum::<usize>() <= SHARED_TXN_BYTES_MAX {
            let txn = record.add_to(txn).map_err(|error| Problem::internal("Could not record the write", error))?;
            return Ok(store.commit(txn).await);
        }
        let committed = store.commit(txn).await;
        if let Ok(committed) = &committed {
            record.store_after(store, committed.revision).await;
        }
        Ok(committed)
    }

    /// Records a revision that the store has committed for the user.
    pub(crate) async fn record_revision(&self, revision: Revision) {
        let state = self.api.store.snapshot();
        let batch = state.recent_batches().find(|batch| batch.revision == revision);
        if let Some(record) = batch.and_then(|batch| self.record(&batch.changes)) {
            record.store_after(&*self.api.store, revision).await;
        }
    }

    fn record(&self, changes: &[Change]) -> Option<HistoryRecord> {
        let mut record = HistoryRecord::new(changes, &self.user.name, self.address)?;
        record.entry.via = self.param("name").is_empty().then(|| self.path.clone());
        Some(record)
    }
}

/// What a transaction changes if its guards hold, in the order of its operations. Cascading deletions come last.
pub fn predicted_changes(store: &dyn Store, txn: &Txn) -> Vec<Change> {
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
