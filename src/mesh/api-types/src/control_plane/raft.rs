//! The paths below `/raft`: the Raft group.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::ReplicaRole;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaftStatus {
    #[serde(flatten)]
    pub group: GroupStatus,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ingress_replicas: Vec<IngressReplicaStatus>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct IngressReplicaStatus {
    pub mesh: String,
    pub name: String,
    pub address: String,
    /// The control plane instance that it gets changes from; `None` while it is disconnected.
    #[serde(deserialize_with = "Option::deserialize")]
    pub follows: Option<String>,
    /// The age of the oldest change that its Envoy has not applied, in milliseconds; zero if it is up to date. Absent while it
    /// is disconnected, or if its control plane instance does not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_ms: Option<u64>,
}

/// Answer to `GET /raft`.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupStatus {
    /// The id of the replica that answers.
    pub id: u64,
    /// `leader`, `voter`, `candidate`, `learner` or `stopped`.
    pub role: ReplicaRole,
    /// Its current term.
    pub term: u64,
    /// The id of the leader, if known.
    pub leader: Option<u64>,
    /// Why it cannot do its job: it lags, or cannot write to its disk. Absent if it is healthy, with or without a leader.
    pub problem: Option<String>,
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
        self.replicas.iter().filter(|replica| replica.role.is_voter()).count()
    }
}

/// One replica of the group.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaStatus {
    pub id: u64,
    /// The address at which other replicas reach it; empty if it does not listen for them.
    pub address: String,
    /// `leader`, `voter`, `learner` or `non-voting`.
    pub role: ReplicaRole,
    /// Index of the last log entry that it has; only the leader knows this about the others.
    pub replicated_index: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaVitalsList {
    pub items: Vec<ReplicaVitals>,
}

/// An item of `GET /raft/vitals`: the state of one replica. If it did not answer, only its identity and the
/// reason are present.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaVitals {
    pub id: u64,
    /// The address at which other replicas reach it.
    pub address: String,
    /// `leader`, `voter`, `learner` or `non-voting`.
    pub role: ReplicaRole,
    /// Why it did not answer.
    pub unreachable: Option<String>,
    #[serde(flatten)]
    pub answer: Option<VitalsAnswer>,
}

impl ReplicaVitals {
    /// What the replica has reported. `None` if it is unreachable, or its report is not understood.
    pub fn report(&self) -> Option<&VitalsAnswer> {
        self.answer.as_ref().filter(|_| self.unreachable.is_none())
    }
}

/// What a replica reports about itself.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VitalsAnswer {
    pub version: String,
    /// Why it does not count as redundancy; absent if it works.
    pub problem: Option<String>,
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
    pub proxies: Option<u64>,
    /// Time from the commit of a change until a proxy acknowledges it.
    pub propagation: Latency,
    /// Whether it trusts two certificate authorities, because a rotation is not finished.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_between_authorities: bool,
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

/// Answer to `POST /raft/restore`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaJoinToken {
    pub token: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaChoice {
    /// The ID of the replica.
    pub id: u64,
}
