//! The store of resources: writes go through [`Store::commit`], changes are read with [`Store::watch`].
//!
//! [`State`] is the whole store at one revision, in persistent maps: cloning it is cheap, and readers never
//! block the writer. [`State::apply`] is the only function that changes it, and it is deterministic. Backends
//! differ in how they order and keep transactions, not in what a transaction means. [`MemoryStore`] is the
//! backend in memory; the crate `raft` has the replicated one.
//!
//! - `txn` defines transactions, with their guards and operations. `draft` applies them to a copy of a state without
//!   committing. [`update`] builds one from the stored state, and retries conflicts.
//! - `state` has the state, including the policies that rollouts hold back. `query` lists resources with filters and pages.
//! - `batch` has the changes of one revision. `feed` publishes them to readers, and `history` keeps the latest ones for readers
//!   that are behind.
//! - `fingerprint` tells apart states that have the same revision, as they can after a rollback.
//! - `leadership` tells which replica is the leader, and runs tasks only there.
//! - `quota` limits how much a tenant may store, and `timers` measures the time until the leader deletes something.
//! - `reconnect_period` marks the time after a restore, in which a control plane sends no possibly outdated state.
//! - `memory` is the backend in memory, and `span` is the tracing span of a commit.

mod batch;
mod draft;
mod feed;
mod fingerprint;
mod history;
mod leadership;
mod memory;
mod query;
mod quota;
mod reconnect_period;
mod span;
mod state;
mod timers;
mod txn;

use async_trait::async_trait;

pub use batch::{ChangeBatch, Revision};
pub use draft::DraftState;
pub use feed::{Event, Feed, KindFilter, Watch};
pub use fingerprint::Fingerprint;
pub use history::memory_of;
pub use leadership::{Leadership, while_leading};
pub use memory::MemoryStore;
pub use model::Change;
pub use query::{Page, Query};
pub use quota::{Quota, QuotaExceeded, QuotaTracker, QuotaUsage, Tenant};
pub use reconnect_period::ReconnectPeriod;
pub use span::in_commit_span;
pub use state::{HeldPolicy, Observation, Snapshot, State};
pub use timers::{ExpiredRecords, MonotonicClock, ResourceTimers};
pub use txn::update::{ConflictRetries, ReadMode, UpdateError, Updated, update};
pub use txn::{Guard, GuardFailure, Op, Put, StatusChange, Txn};

/// How far a process has read the system that keeps the resources: the version of the last change, by kind. Unlike a
/// revision, it means the same in every [`Store::epoch`].
pub type ReadPosition = std::collections::BTreeMap<String, u64>;

/// A committed transaction.
#[derive(Clone, Debug)]
pub struct Committed {
    /// Its revision. This is also the version of every resource that it wrote.
    pub revision: Revision,
    /// Its changes, including cascading deletions. Empty on a replica that forwarded it to the leader and has
    /// not applied it yet, or received it in a snapshot.
    pub batch: std::sync::Arc<ChangeBatch>,
}

/// Why a transaction was not committed, or why that is unknown.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CommitError {
    /// A guard failed and nothing was written. Read again before you retry.
    #[error(transparent)]
    Guard(#[from] GuardFailure),
    /// There is no leader and nothing was written. It is safe to retry.
    #[error("no leader after {waited_ms} ms")]
    NoLeader {
        /// How long the write waited for a leader.
        waited_ms: u64,
    },
    /// The system that keeps the resources takes no writes now, and nothing was written. It is safe to retry.
    #[error("the store takes no writes now: {0}")]
    Unavailable(String),
    /// The leader was lost after it received the transaction. Read before you retry.
    #[error("outcome of the commit is unknown")]
    Unknown,
    /// The store has stopped, or its disk failed. This process writes nothing more.
    #[error("store is stopped: {0}")]
    Stopped(String),
    /// The transaction is too large, or the store cannot keep such a resource. Nothing was written.
    #[error("transaction refused: {0}")]
    Refused(String),
}

impl CommitError {
    /// Whether nothing was written because the store takes no writes at the moment.
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::NoLeader { .. } | Self::Unavailable(_))
    }
}

/// Why a consistent read failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    /// No quorum confirmed the leader in time.
    #[error("no leader after {waited_ms} ms")]
    NoLeader {
        /// How long the read waited.
        waited_ms: u64,
    },
    /// The system that keeps the resources did not answer.
    #[error("the store cannot be read now: {0}")]
    Unavailable(String),
    /// The store has stopped.
    #[error("store is stopped: {0}")]
    Stopped(String),
}

/// What happens to a transaction while somebody else writes the same resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Atomicity {
    /// All of it is written at one revision, or nothing.
    Transaction,
    /// Each resource is written by itself, in the order of the operations. Guards are checked before the first write, and
    /// again with each resource that they name. When one fails then, the resources before it stay written. Readers in
    /// other processes see them one by one.
    Resource,
}

/// A store of resources. Every backend passes the suite of the crate `store-conformance`.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// The newest state that this process has applied. Never blocks.
    fn snapshot(&self) -> Snapshot;

    /// A state with every write that was acknowledged anywhere before the call.
    async fn consistent(&self) -> Result<Snapshot, ReadError>;

    /// The same as [`Store::consistent`] if that costs little, and else [`Store::snapshot`]. Kubernetes would list all objects.
    ///
    /// # Errors
    /// Those of [`Store::consistent`].
    async fn caught_up(&self) -> Result<Snapshot, ReadError> {
        match self.atomicity() {
            Atomicity::Transaction => self.consistent().await,
            Atomicity::Resource => Ok(self.snapshot()),
        }
    }

    /// A state with every write of one resource that was acknowledged anywhere before the call.
    ///
    /// # Errors
    /// Those of [`Store::consistent`].
    async fn consistent_for(&self, _key: &model::Key) -> Result<Snapshot, ReadError> {
        self.consistent().await
    }

    /// Applies all of a transaction or none of it, as far as [`Store::atomicity`] goes. It returns when the transaction
    /// is stored durably and this process has applied it, so a later [`Store::snapshot`] includes it.
    async fn commit(&self, txn: Txn) -> Result<Committed, CommitError>;

    /// All changes after revision `from`, in order. The first event is a snapshot if `from` is `None`, or so
    /// old that its changes are no longer kept. A reader that falls too far behind also gets a snapshot.
    /// A revision from outside this process must be checked with [`State::fingerprint_at`] first.
    fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch;

    /// Who is the leader. Changes wake the receiver.
    fn leadership(&self) -> tokio::sync::watch::Receiver<Leadership>;

    /// How much of a transaction is written together.
    fn atomicity(&self) -> Atomicity {
        Atomicity::Transaction
    }

    /// The namespace in which copies from other control planes are kept, as the end of their names; `None` when names have
    /// none.
    fn namespace_of_copies(&self) -> Option<&str> {
        None
    }

    /// Names the processes that count revisions alike; `None` when all that ever open this store do. A revision of
    /// another epoch means nothing.
    fn epoch(&self) -> Option<&str> {
        None
    }

    /// What this process has read so far; `None` if all processes share their revisions.
    fn position(&self) -> Option<ReadPosition> {
        None
    }

    /// Waits until this process has read everything that another one had read at its [`Store::position`].
    async fn reach(&self, _position: &ReadPosition) {}

    /// Stored objects that are missing from the state, because they are invalid.
    fn ignored(&self) -> Vec<model::Fault> {
        Vec::new()
    }
}
