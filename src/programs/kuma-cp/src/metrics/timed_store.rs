//! Measures the operations of any store.

use std::sync::Arc;

use async_trait::async_trait;
use metrics::{counter, histogram};
use model::{Fault, Key};
use store::{
    Atomicity, CommitError, Committed, KindFilter, Leadership, Op, ReadError, ReadPosition, Revision, Snapshot, Store,
    Txn, Watch,
};
use tokio::time::Instant;

/// A store that records the time and the errors of another one.
pub(crate) struct TimedStore(pub(crate) Arc<dyn Store>);

#[async_trait]
#[deny(clippy::missing_trait_methods, reason = "a default method would hide that of the inner store")]
impl Store for TimedStore {
    async fn commit(&self, txn: Txn) -> Result<Committed, CommitError> {
        let operation = match txn.ops.first() {
            Some(Op::Delete(_)) => "delete",
            Some(Op::Put(put)) if self.0.snapshot().get(&put.key).is_none() => "create",
            Some(Op::Put(_) | Op::PutStatus { .. }) | None => "update",
        };
        let kind = txn.ops.first().map_or("", |op| op.key().kind.name);
        let kinds = Vec::from_iter(txn.ops.iter().map(|op| op.key().kind.name));
        let committed = timed(operation, kind, self.0.commit(txn)).await;
        for same in kinds.chunk_by(|a, b| a == b).filter(|_| committed.is_ok()) {
            counter!("store_writes_total", "resource_type" => same[0]).increment(same.len() as u64);
        }
        committed.inspect_err(|error| match error {
            CommitError::Guard(_) => counter!("store_conflicts", "resource_type" => kind).increment(1),
            CommitError::NoLeader { .. } => count_error("no_leader"),
            CommitError::Unavailable(_) => count_error("unavailable"),
            CommitError::Unknown => count_error("unknown"),
            CommitError::Stopped(_) => count_error("stopped"),
            CommitError::Refused(_) => count_error("refused"),
        })
    }

    async fn consistent(&self) -> Result<Snapshot, ReadError> {
        timed("list", "", self.0.consistent()).await.inspect_err(count_read_error)
    }

    async fn caught_up(&self) -> Result<Snapshot, ReadError> {
        timed("list", "", self.0.caught_up()).await.inspect_err(count_read_error)
    }

    async fn consistent_for(&self, key: &Key) -> Result<Snapshot, ReadError> {
        timed("get", key.kind.name, self.0.consistent_for(key)).await.inspect_err(count_read_error)
    }

    fn snapshot(&self) -> Snapshot {
        self.0.snapshot()
    }

    fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch {
        self.0.watch(from, filter)
    }

    fn leadership(&self) -> tokio::sync::watch::Receiver<Leadership> {
        self.0.leadership()
    }

    fn atomicity(&self) -> Atomicity {
        self.0.atomicity()
    }

    fn namespace_of_copies(&self) -> Option<&str> {
        self.0.namespace_of_copies()
    }

    fn epoch(&self) -> Option<&str> {
        self.0.epoch()
    }

    fn position(&self) -> Option<ReadPosition> {
        self.0.position()
    }

    async fn reach(&self, position: &ReadPosition) {
        self.0.reach(position).await;
    }

    fn ignored(&self) -> Vec<Fault> {
        self.0.ignored()
    }
}

async fn timed<T>(operation: &'static str, kind: &'static str, work: impl Future<Output = T>) -> T {
    let started = Instant::now();
    let result = work.await;
    histogram!("store", "operation" => operation, "resource_type" => kind).record(started.elapsed());
    result
}

fn count_read_error(error: &ReadError) {
    count_error(match error {
        ReadError::NoLeader { .. } => "no_leader",
        ReadError::Unavailable(_) => "unavailable",
        ReadError::Stopped(_) => "stopped",
    });
}

fn count_error(reason: &'static str) {
    counter!("store_errors_total", "reason" => reason).increment(1);
}
