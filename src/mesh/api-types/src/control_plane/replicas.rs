//! `GET /replicas`: whether the control plane can lose a machine.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::UnappliedStatus;

/// The replicas of this control plane.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RedundancyReport {
    /// How many more machines may fail; absent if the control plane is already impaired.
    pub spare_machines: Option<usize>,
    /// Whether it can lose a machine, in one sentence.
    pub summary: String,
    /// What follows from that, and what to do.
    pub advice: String,
    pub items: Vec<ReplicaSummary>,
    /// Lost connections to the store or to the global control plane.
    pub faults: Vec<UnappliedStatus>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaSummary {
    /// Its ID in the Raft group; null with other stores.
    #[serde(deserialize_with = "Option::deserialize")]
    pub id: Option<u64>,
    /// Empty if it did not answer.
    pub instance: String,
    /// Where other replicas reach it; empty if unknown.
    pub address: String,
    /// `leader`, `voter`, `learner` or `non-voting` with Raft, otherwise `leader` or `follower`.
    pub role: ReplicaRole,
    /// Empty if it did not answer.
    pub release: String,
    /// Whether it has answered this request.
    pub current: bool,
    /// Why it does not count; null if it works.
    #[serde(deserialize_with = "Option::deserialize")]
    pub problem: Option<String>,
}

/// The role of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicaRole {
    /// It orders the writes, or holds the lease of a store without Raft.
    Leader,
    /// It counts for the majority of a Raft group.
    Voter,
    /// A voter that has started an election.
    Candidate,
    /// It receives the Raft log, and does not vote yet.
    Learner,
    /// A read replica: a learner that votes only after an operator has promoted it.
    NonVoting,
    /// Not the leader, with a store other than Raft.
    Follower,
    /// Its Raft node has stopped.
    Stopped,
    /// It is no longer a member, or has a role of a newer release.
    #[default]
    #[serde(other)]
    Unknown,
}

impl ReplicaRole {
    /// Whether it counts for the majority of a Raft group.
    pub fn is_voter(self) -> bool {
        match self {
            Self::Leader | Self::Voter | Self::Candidate => true,
            Self::Learner | Self::NonVoting | Self::Follower | Self::Stopped | Self::Unknown => false,
        }
    }
}

impl fmt::Display for ReplicaRole {
    /// Writes the name that it has in JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The values of the setting `store.type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum StoreType {
    Memory,
    Raft,
    Postgres,
    Kubernetes,
    /// A store of a newer release.
    #[serde(other)]
    Unknown,
}

impl StoreType {
    /// The store with this value of the setting.
    pub fn from_name(name: &str) -> Self {
        Self::deserialize(serde_json::Value::from(name)).unwrap_or(Self::Unknown)
    }
}

impl fmt::Display for StoreType {
    /// Writes the value of the setting.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_known_voting_roles_are_voters() {
        for (name, is_voter) in [
            ("leader", true),
            ("voter", true),
            ("candidate", true),
            ("learner", false),
            ("non-voting", false),
            ("follower", false),
            ("stopped", false),
        ] {
            let role: ReplicaRole = from_value(json!(name)).unwrap();
            assert_eq!((role.to_string().as_str(), role.is_voter()), (name, is_voter));
        }
        assert!(!from_value::<ReplicaRole>(json!("witness")).unwrap().is_voter());
    }

    #[test]
    fn a_missing_problem_is_not_read_as_a_working_replica() {
        let mut replica = json!(ReplicaSummary::default());
        assert!(from_value::<ReplicaSummary>(replica.clone()).is_ok());
        replica.as_object_mut().unwrap().remove("problem");
        assert!(from_value::<ReplicaSummary>(replica).is_err());
    }
}
