//! The Raft group that keeps the store.

use std::collections::BTreeMap;

use api_types::{DiskSpace, GroupStatus, ReplicaVitals, RestoreSummary};
use bytes::Bytes;
use futures::future::BoxFuture;

/// The Raft group, as seen by one of its replicas.
pub trait Group: Send + Sync + 'static {
    /// The state of this replica, and what it knows about the others.
    fn status(&self) -> GroupStatus;

    /// The space for the data directory; `None` if it is unknown.
    fn disk_space(&self) -> Option<DiskSpace> {
        None
    }

    /// The token with which another replica joins; `None` if this one does not listen for replicas.
    fn join_token(&self) -> Option<String>;

    /// Changes the group. The request is forwarded to the leader.
    fn change(&self, change: GroupChange) -> BoxFuture<'static, Result<(), GroupError>>;

    /// Changes settings that the group stores. Values are written as in environment variables.
    fn set(&self, changes: BTreeMap<String, String>, author: String) -> BoxFuture<'static, Result<(), GroupError>>;

    /// Asks every replica for its state.
    fn vitals(&self) -> BoxFuture<'static, Vec<ReplicaVitals>>;

    /// Restores the resources of a backup in one transaction. Without `with_secrets`, secrets stay as they are.
    fn restore(
        &self,
        backup: Bytes,
        with_secrets: bool,
        author: String,
    ) -> BoxFuture<'static, Result<RestoreSummary, GroupError>>;

    /// A file with all resources, including every acknowledged write. Secrets in it are encrypted. The file has
    /// no name and is deleted when it is closed.
    fn backup(&self) -> BoxFuture<'static, Result<tokio::fs::File, GroupError>>;
}

/// A change of the group. Replicas are named by id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupChange {
    /// Makes a learner a voter.
    Promote(u64),
    /// Removes a replica for good.
    Remove(u64),
    /// Makes a voter the leader.
    TransferLeadership(u64),
    /// Encrypts secrets with a new key.
    RotateKey,
    /// Replaces the token with which replicas join.
    RotateJoinToken,
    /// Replaces the certificate authority of the replicas, and the join token with it.
    RotateCa,
}

/// Why a change failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The change is not possible. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// There is no leader, or no answer. Retry later.
    #[error("{0}")]
    Unavailable(String),
    /// This replica failed.
    #[error("{0}")]
    Failed(String),
}
