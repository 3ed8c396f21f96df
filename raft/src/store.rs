//! [`RaftStore`], the replicated store.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use store::{CommitError, Committed, Feed, KindFilter, Leadership, ReadError, Revision, Snapshot, Store, Txn, Watch};
use tokio::sync::{mpsc, oneshot, watch};

use crate::consensus::proposer::Proposal;
use crate::election::reelection::LastGrantedVote;
use crate::election::timeouts::ElectionTimeouts;
use crate::election::transfer::LeadershipTransfer;
use crate::errors::ProposeError;
use crate::format::raft_types::{Outcome, Raft, ReplicaId};
use crate::health::{DISK_FREE_BYTES_MIN, HealthTracker, ReplicaProblem};
use crate::latency::Latency;
use crate::membership::removal::Removal;
use crate::rpc::certificate_renewal::Certificates;
use crate::rpc::gossip::AppExchange;
use crate::rpc::group_client::GroupClient;
use crate::security::credentials::Credentials;
use crate::security::trust::Pki;
use crate::status::{self, Status};
use crate::storage::data_dir::DataDir;
use crate::storage::removed::Removed;

/// A [`Store`] that a group of replicas shares. Clones use the same replica.
#[derive(Clone, Debug)]
pub struct RaftStore {
    inner: Arc<Inner>,
}

/// The state of a running replica, which all clones of a [`RaftStore`] share.
pub(crate) struct Inner {
    pub(crate) group: GroupClient,
    pub(crate) feed: Arc<Feed>,
    pub(crate) credentials: Credentials,
    pub(crate) certificates: Option<Certificates>,
    /// The queue of the proposer.
    pub(crate) queue: mpsc::Sender<Proposal>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) granted: LastGrantedVote,
    /// The time from proposing a log entry to applying it.
    pub(crate) commit: Latency,
    pub(crate) fsync: Latency,
    pub(crate) health: HealthTracker,
    pub(crate) election_timeouts: ElectionTimeouts,
    pub(crate) tls_timeout: Duration,
    pub(crate) removed: Removed,
    pub(crate) app_exchange: AppExchange,
    pub(crate) removal: Removal,
    /// Held while this replica changes the group's membership, because openraft allows only one such change at a time.
    pub(crate) membership_lock: tokio::sync::Mutex<()>,
    /// Every proposal holds the read lock, and a leadership transfer holds the write lock. A write during the transfer
    /// would be missing from the log of the intended new leader, which then could not win the election.
    pub(crate) proposal_lock: tokio::sync::RwLock<()>,
    pub(crate) transfer: LeadershipTransfer,
    /// Stops the listener and the background tasks.
    pub(crate) stop: watch::Sender<bool>,
    /// The data directory, which stays locked until this value is dropped.
    pub(crate) dir: Arc<DataDir>,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftStore").field("id", &self.group.id).field("dir", &self.dir.path()).finish_non_exhaustive()
    }
}

impl RaftStore {
    pub(crate) fn new(inner: Inner) -> Self {
        Self { inner: Arc::new(inner) }
    }

    /// The status of this replica and its group.
    pub fn status(&self) -> Status {
        let inner = &*self.inner;
        let revision = inner.feed.snapshot().revision();
        status::collect(
            &inner.group.raft,
            &inner.group.contact.borrow(),
            revision,
            inner.commit.percentiles(),
            inner.fsync.percentiles(),
        )
    }

    /// The problem that makes this replica unhealthy, or `None` if it is healthy. A missing quorum does not count as a
    /// problem.
    pub fn problem(&self) -> Option<ReplicaProblem> {
        let applied = self.inner.group.raft.metrics().borrow().last_applied;
        let is_full = || self.disk_space().is_some_and(|(available, _)| available < DISK_FREE_BYTES_MIN);
        self.inner
            .health
            .problem(applied.map_or(0, |id| id.index))
            .or_else(|| is_full().then_some(ReplicaProblem::DiskFull))
    }

    /// Returns the available and total bytes of the file system that contains the data directory, or `None` if the file
    /// system does not report them. A local file system answers from memory, so this call does not block even if the
    /// disk stalls.
    pub fn disk_space(&self) -> Option<(u64, u64)> {
        let disk = nix::sys::statvfs::statvfs(self.dir().path()).ok().filter(|disk| disk.blocks() > 0)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.fragment_size());
        Some((bytes(disk.blocks_available()), bytes(disk.blocks())))
    }

    /// The token with which another replica can join; `None` without a replica listener. The token is a secret: anyone
    /// who has it can become a replica and read all data.
    pub fn join_token(&self) -> Option<String> {
        self.credentials().pki().map(Pki::token)
    }

    /// The address of the replica listener, or an empty string if this replica has no listener.
    pub fn address(&self) -> &str {
        &self.inner.group.address
    }

    /// Stops the replica. The data directory is released when every clone of the store is dropped.
    pub async fn shutdown(&self) {
        self.inner.stop.send_replace(true);
        // Drop the handler for application messages: it may own a clone of this store, which would keep the data
        // directory locked.
        self.inner.app_exchange.app_messages.set(None);
        if let Err(error) = self.inner.group.raft.shutdown().await {
            tracing::error!(%error, "replica did not stop cleanly");
        }
    }

    /// Waits until the replica has stopped by itself, and returns the reason: the disk failed, a log entry could not be
    /// applied, or the replica was removed from the group. The process should then exit, so that its supervisor
    /// restarts it.
    pub async fn failed(&self) -> String {
        let mut metrics = self.inner.group.raft.metrics();
        let mut expelled = self.inner.removal.subscribe();
        tokio::select! {
            stopped = metrics.wait_for(|metrics| metrics.running_state.is_err()) => {
                if stopped.is_ok() { self.group().stop_reason() } else { "the Raft task of the replica has ended".to_owned() }
            }
            why = expelled.wait_for(Option::is_some) => why.ok().and_then(|why| why.clone()).unwrap_or_default(),
        }
    }

    pub(crate) fn inner(&self) -> &Inner {
        &self.inner
    }

    pub(crate) fn id(&self) -> ReplicaId {
        self.inner.group.id
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.inner.group.raft
    }

    pub(crate) fn dir(&self) -> &DataDir {
        &self.inner.dir
    }

    pub(crate) fn group(&self) -> &GroupClient {
        &self.inner.group
    }

    pub(crate) fn credentials(&self) -> &Credentials {
        &self.inner.credentials
    }

    pub(crate) fn certificates(&self) -> Option<&Certificates> {
        self.inner.certificates.as_ref()
    }

    pub(crate) fn removed(&self) -> &Removed {
        &self.inner.removed
    }

    pub(crate) fn app_exchange(&self) -> &AppExchange {
        &self.inner.app_exchange
    }

    /// Logs the author of a write. Called on the replica that proposed the write.
    pub(crate) fn log_author(&self, author: Option<&str>, revision: Revision) {
        if let Some(author) = author {
            tracing::info!(author, revision = revision.0, "committed");
        }
    }

    pub(crate) fn membership_lock(&self) -> &tokio::sync::Mutex<()> {
        &self.inner.membership_lock
    }

    pub(crate) fn proposal_lock(&self) -> &tokio::sync::RwLock<()> {
        &self.inner.proposal_lock
    }

    /// Runs a task until the replica stops.
    pub(crate) fn spawn(
        name: &'static str,
        stopped: &watch::Receiver<bool>,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let mut stopped = stopped.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = background::named(name, task) => {}
                _ = stopped.wait_for(|stopped| *stopped) => {}
            }
        });
    }

    /// Queues a transaction for the proposer of this replica.
    pub(crate) async fn propose(&self, bytes: bytes::Bytes, typed: Option<Arc<Txn>>) -> Result<Outcome, ProposeError> {
        let _shared = self.inner.proposal_lock.read().await;
        let (reply, outcome) = oneshot::channel();
        let stopped = || ProposeError::Stopped(self.group().stop_reason());
        self.inner.queue.send(Proposal { bytes, typed, reply }).await.map_err(|_| stopped())?;
        outcome.await.map_err(|_| stopped())?
    }
}

#[async_trait]
impl Store for RaftStore {
    fn snapshot(&self) -> Snapshot {
        self.inner.feed.snapshot()
    }

    async fn consistent(&self) -> Result<Snapshot, ReadError> {
        self.read().await
    }

    async fn commit(&self, txn: Txn) -> Result<Committed, CommitError> {
        store::in_commit_span(self.write(txn)).await
    }

    fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch {
        self.inner.feed.watch(from, filter)
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }
}
