//! The status of a replica: its role, its leader, the members of its group, and the progress of its log.

use openraft::{Membership, ServerState};
use tokio::time::Instant;

use crate::format::raft_types::{Raft, Replica, ReplicaId};
use crate::latency::Percentiles;
use crate::storage::data_dir::NON_VOTING;

/// The role of a replica in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The elected leader. A replica has this role only as long as a majority responds to it.
    Leader,
    /// A follower that votes. An elected leader that has lost its quorum also has this role.
    Voter,
    /// A voter that has started an election.
    Candidate,
    /// A replica that receives the log but does not vote.
    Learner,
    /// Raft has shut down or failed on this replica.
    Stopped,
}

/// A member of the group, as this replica sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: ReplicaId,
    /// `host:port` of the member; empty if it has no replica listener.
    pub address: String,
    /// Whether the member votes. A learner that is being promoted does not count yet.
    pub voter: bool,
    /// The index of the last log entry that the member is known to have. Only the leader knows this.
    pub replicated: Option<u64>,
}

impl Member {
    /// Whether the member stays a learner until an operator promotes it.
    pub fn is_non_voting(&self) -> bool {
        !self.voter && self.id & NON_VOTING != 0
    }
}

/// The status of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub id: ReplicaId,
    pub role: Role,
    /// The current term, as far as this replica knows.
    pub term: u64,
    /// The leader, as far as this replica knows.
    pub leader: Option<ReplicaId>,
    /// All members, ordered by ID.
    pub members: Vec<Member>,
    /// Index of the last log entry.
    pub last_log_index: u64,
    /// Index of the last applied log entry.
    pub applied_index: u64,
    /// Index of the last log entry in the newest snapshot.
    pub snapshot_index: u64,
    /// The revision of the applied state.
    pub revision: store::Revision,
    /// The time from proposing a log entry to applying it, measured on the leader.
    pub commit: Percentiles,
    /// How long the disk takes to sync the log.
    pub fsync: Percentiles,
}

/// Whether this replica is in contact with its group. A follower needs contact with a leader, and a leader needs contact with
/// a majority of the voters. [`crate::election::leadership`] publishes this value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Contact {
    /// The current leader. This replica counts as the leader only while a majority responds to it. Another replica
    /// counts as the leader only while that replica's heartbeats arrive.
    pub(crate) leader: Option<ReplicaId>,
    /// When `leader` last changed.
    pub(crate) since: Instant,
    /// Whether this replica was elected but no majority responds. The outcome of its pending proposals is then unknown.
    pub(crate) lost_quorum: bool,
}

impl Contact {
    pub(crate) fn none() -> Self {
        Self { leader: None, since: Instant::now(), lost_quorum: false }
    }
}

/// Builds the status from openraft's metrics.
pub(crate) fn collect(
    raft: &Raft,
    contact: &Contact,
    revision: store::Revision,
    commit: Percentiles,
    fsync: Percentiles,
) -> Status {
    let metrics = raft.metrics().borrow().clone();
    let group = metrics.membership_config.membership().clone();
    let members = group
        .nodes()
        .map(|(id, replica)| Member {
            id: *id,
            address: replica.address.clone(),
            voter: is_voter(&group, *id),
            replicated: metrics.replication.as_ref().and_then(|r| r.get(id)).and_then(|log_id| log_id.map(|l| l.index)),
        })
        .collect();
    let role = match metrics.state {
        _ if metrics.running_state.is_err() => Role::Stopped,
        ServerState::Leader if contact.lost_quorum => Role::Voter,
        ServerState::Leader => Role::Leader,
        ServerState::Follower if is_voter(&group, metrics.id) => Role::Voter,
        ServerState::Candidate => Role::Candidate,
        ServerState::Follower | ServerState::Learner => Role::Learner,
        ServerState::Shutdown => Role::Stopped,
    };
    Status {
        id: metrics.id,
        role,
        term: metrics.current_term,
        leader: metrics
            .current_leader
            .filter(|leader| if *leader == metrics.id { !contact.lost_quorum } else { contact.leader.is_some() }),
        members,
        last_log_index: metrics.last_log_index.unwrap_or(0),
        applied_index: metrics.last_applied.map_or(0, |id| id.index),
        snapshot_index: metrics.snapshot.map_or(0, |id| id.index),
        revision,
        commit,
        fsync,
    }
}

/// Whether a replica is in every voter set of the membership. During joint consensus there are two sets, the old and the new,
/// and an election needs a quorum of both. For example, a group that is growing from two voters to three still needs both
/// original voters. Reporting three voters would wrongly suggest that the group can tolerate a failure.
fn is_voter(group: &Membership<ReplicaId, Replica>, id: ReplicaId) -> bool {
    let voter_sets = group.get_joint_config();
    !voter_sets.is_empty() && voter_sets.iter().all(|voters| voters.contains(&id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_is_a_voter_only_after_joint_consensus() {
        let voters = |sets: &[&[ReplicaId]]| {
            let group = Membership::new(sets.iter().map(|set| set.iter().copied().collect()).collect(), ());
            (1..=3).filter(|id| is_voter(&group, *id)).collect::<Vec<_>>()
        };
        assert_eq!(voters(&[&[1, 2], &[1, 2, 3]]), [1, 2]);
        assert_eq!(voters(&[&[1, 2, 3]]), [1, 2, 3]);
        assert_eq!(voters(&[&[1, 2, 3], &[1, 2]]), [1, 2]);
        assert!(voters(&[]).is_empty());
    }
}
