//! What the API needs from the other replicas, and from the Raft group that keeps the store.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The other replicas of this control plane. They answer with [`crate::answer_replica`].
pub trait ReplicaPeers: Send + Sync + 'static {
    /// Sends a question to each of them. The replies arrive independently, at the latest after `timeout`.
    fn ask(&self, question: &Value, timeout: Duration) -> Vec<BoxFuture<'static, ReplicaReply<Value>>>;

    /// All replicas. This one is missing until it has joined.
    fn members(&self) -> Vec<PeerReplica>;
}

/// A replica of this control plane, with any store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerReplica {
    pub id: u64,
    /// `host:port` for other replicas; empty if it does not listen for them.
    pub address: String,
    /// Whether it is this process.
    pub is_own: bool,
}

/// The Raft group, as seen by one of its replicas.
pub trait Group: Send + Sync + 'static {
    /// The state of this replica, and what it knows about the others.
    fn status(&self) -> GroupStatus;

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

/// What came of a question to another replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaReply<A> {
    pub id: u64,
    pub address: String,
    /// The answer, or why there is none.
    pub answer: Result<A, String>,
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

/// Answer to `POST /raft/restore`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreSummary {
    /// The revision of the transaction, or the current one if nothing differed.
    pub revision: u64,
    /// Number of resources that were created again.
    pub created: usize,
    /// Number of resources that were changed back.
    pub updated: usize,
    /// Number of resources that were deleted.
    pub deleted: usize,
    /// The secrets and MeshTrusts that differ from the backup, and were left as they are.
    pub kept_secrets: Vec<String>,
    /// The meshes whose trusted authorities, or identities with a provided one, were changed since the backup.
    pub changed_authorities: Vec<String>,
}

/// An item of `GET /raft/vitals`: the state of one replica. If it did not answer, only its identity and the
/// reason are present.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaVitals {
    pub id: u64,
    /// The address at which other replicas reach it.
    pub address: String,
    /// `leader`, `voter` or `learner`.
    pub role: &'static str,
    /// Why it did not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<String>,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub answer: Option<VitalsAnswer>,
}

/// What a replica reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VitalsAnswer {
    pub version: String,
    /// Its current term.
    pub term: u64,
    /// The revision that it has applied.
    pub revision: u64,
    /// Index of the last log entry that it has applied.
    pub applied_index: u64,
    /// How long writes take from proposal to application; measured only by the leader.
    pub commit: Latency,
    /// How long its disk takes to sync the log.
    pub fsync: Latency,
    /// Number of connected proxies; absent if it serves none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxies: Option<u64>,
    /// Time from the commit of a change until a proxy acknowledges it.
    pub propagation: Latency,
    /// Whether it trusts two certificate authorities, because a rotation is not finished.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_between_authorities: bool,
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

/// Answer to `GET /raft`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupStatus {
    /// The id of the replica that answers.
    pub id: u64,
    /// `leader`, `voter`, `candidate`, `learner` or `stopped`.
    pub role: &'static str,
    /// Its current term.
    pub term: u64,
    /// The id of the leader, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<u64>,
    /// The revision that it has applied.
    pub revision: u64,
    /// Index of the last log entry that it has applied.
    pub applied_index: u64,
    /// Index of the last entry in its log.
    pub last_log_index: u64,
    /// Index of the last entry in its snapshot.
    pub snapshot_index: u64,
    /// How long writes take from proposal to application; measured only by the leader.
    pub commit: Latency,
    /// How long its disk takes to sync the log.
    pub fsync: Latency,
    /// All replicas, ordered by id.
    pub replicas: Vec<ReplicaStatus>,
    /// The settings that the group stores, by their keys.
    pub settings: BTreeMap<String, Value>,
}

impl GroupStatus {
    /// The number of voting replicas.
    pub fn voters(&self) -> usize {
        self.replicas.iter().filter(|replica| replica.role != "learner").count()
    }
}

/// One replica of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaStatus {
    pub id: u64,
    /// The address at which other replicas reach it; empty if it does not listen for them.
    pub address: String,
    /// `leader`, `voter` or `learner`.
    pub role: &'static str,
    /// Index of the last log entry that it has; only the leader knows this about the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicated_index: Option<u64>,
}

/// Percentiles of the latest samples, in microseconds; zero without samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Latency {
    pub p50_us: u64,
    pub p99_us: u64,
}

impl Latency {
    pub fn new(p50: Duration, p99: Duration) -> Self {
        let micros = |duration: Duration| u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        Self { p50_us: micros(p50), p99_us: micros(p99) }
    }
}

impl fmt::Debug for dyn Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Group")
    }
}
