//! The messages between replicas, in the record format of [`crate::format::codec`]. The format byte lets a replica
//! detect a message from a newer version.
//!
//! Variants and fields are encoded by position, so their order must never change.

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use store::{CommitError, GuardFailure};

use crate::errors::ProposeError;
use crate::format::codec::{self, CodecError};
use crate::format::raft_types::{
    ReplicaId, SnapshotMeta, TypeConfig, entry, entry_record, log_id, log_id_record, membership, membership_record,
    vote, vote_record,
};
use crate::format::record::{EntryRecord, KeyRecord, LogIdRecord, MembershipRecord, VoteRecord};
use crate::security::trust::Pki;
use crate::security::trust_state::CaRotationStep;

/// The protobuf message of the replicas' gRPC service. The body contains one encoded record.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Frame {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) body: bytes::Bytes,
}

/// A request from one replica to another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Raft's AppendEntries request. Without entries, it is a heartbeat.
    Append {
        vote: VoteRecord,
        previous: Option<LogIdRecord>,
        entries: Vec<EntryRecord>,
        committed: Option<LogIdRecord>,
    },
    /// Raft's RequestVote request.
    Vote { vote: VoteRecord, last: Option<LogIdRecord> },
    /// Commit this encoded transaction. Only the leader accepts this.
    Commit(ByteBuf),
    /// Confirm the leadership and return the log index that a consistent read needs. Only the leader accepts this.
    ReadIndex,
    /// Start an election now.
    Elect,
    /// Change the group's membership, leader or credentials. Only the leader accepts this.
    Change(Change),
    /// Store these sealing keys, and use `active` for new data.
    Keys { keys: Vec<(u32, [u8; 32])>, active: u32 },
    /// Send the group's credentials to a new replica. This is the only request that needs no client certificate; the
    /// join secret authenticates the caller instead.
    Join { secret: ByteBuf },
    /// The caller's [`crate::ReplicaReport`] as JSON. The receiver replies with its own report.
    Report(ByteBuf),
    /// Ask whether the replica is in a group.
    Presence,
    /// Store a rotated join secret. `generation` increases with each rotation.
    Secret { generation: u64, secret: [u8; 32] },
    /// An application message from another replica's control plane process, as JSON.
    AppMessage(ByteBuf),
    /// Apply this step of a CA rotation, requested by the leader of `term`.
    CaRotation { term: u64, step: CaRotationStep },
    /// Ask whether the replica would vote for a candidate whose log ends with `last`. [`Reply::Done`] means yes.
    PreVote { last: Option<LogIdRecord> },
    /// Return the `Config` resource with this name from the replica's local state.
    Config(String),
}

/// A change to the group's membership, leader or credentials, which the leader carries out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    /// Adds a learner, or changes the address of a member.
    Admit { id: ReplicaId, address: String },
    /// Makes a learner a voter.
    Promote(ReplicaId),
    /// Removes a replica.
    Remove(ReplicaId),
    /// Makes another voter the leader.
    TransferLeadership(ReplicaId),
    /// Creates a new sealing key.
    RotateKey,
    /// Creates a new join token.
    RotateSecret,
    /// Adds a learner, and removes the existing member that has the same address.
    Replace { id: ReplicaId, address: String },
    /// Replaces the certificate authority.
    RotateCa,
}

/// The response to a [`Request`] or to a snapshot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Reply {
    Append(AppendReply),
    Vote {
        vote: VoteRecord,
        granted: bool,
        last: Option<LogIdRecord>,
    },
    /// The snapshot was received. Contains the receiver's current vote.
    Installed {
        vote: VoteRecord,
    },
    /// The transaction was committed at this revision.
    Committed(u64),
    /// A precondition of the transaction failed.
    Guard(GuardFailureRecord),
    ReadIndex(Option<u64>),
    Done,
    /// The replica is not the leader. Contains the leader's ID, if known.
    NotLeader(Option<ReplicaId>),
    /// The leader does not know whether the transaction or change was committed.
    Unknown,
    /// The request was rejected or failed. Contains the reason.
    Refused(String),
    Joined(JoinAccepted),
    /// A [`crate::ReplicaReport`] as JSON.
    Report(ByteBuf),
    Presence(Presence),
    /// The response to an application message, as JSON.
    AppMessage(ByteBuf),
    /// The revision of the replica's state and the content of the requested `Config`; `None` if the replica has no such
    /// `Config`.
    Config(Option<(u64, String)>),
}

/// Whether a replica is in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Presence {
    /// The replica has an empty data directory, and waits for its peers to create a group.
    Waiting,
    /// The replica is joining a group.
    Joining,
    /// The replica is a member of a group.
    Member,
}

/// The credentials and addresses that a new replica receives when its join token is accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinAccepted {
    /// The certificate authority with its key, and the join secret.
    pub(crate) pki: String,
    pub(crate) keys: Vec<(u32, [u8; 32])>,
    pub(crate) active: u32,
    /// The addresses of the members, including the leader.
    pub(crate) addresses: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AppendReply {
    Success,
    Partial(Option<LogIdRecord>),
    Conflict,
    HigherVote(VoteRecord),
}

/// The header before the chunks of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotHead {
    pub(crate) vote: VoteRecord,
    last: Option<LogIdRecord>,
    membership: MembershipRecord,
    id: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum GuardFailureRecord {
    Exists(KeyRecord),
    Missing(KeyRecord),
    Version(KeyRecord, u64, u64),
    Term(u64, u64),
    NoTarget(KeyRecord),
}

impl GuardFailureRecord {
    pub(crate) fn from_failure(failure: &GuardFailure) -> Self {
        match failure {
            GuardFailure::Exists(key) => Self::Exists(KeyRecord::from_key(key)),
            GuardFailure::Missing(key) => Self::Missing(KeyRecord::from_key(key)),
            GuardFailure::Version { key, expected, found } => {
                Self::Version(KeyRecord::from_key(key), *expected, *found)
            }
            GuardFailure::Term { expected, found } => Self::Term(*expected, *found),
            GuardFailure::NoTarget(key) => Self::NoTarget(KeyRecord::from_key(key)),
        }
    }

    pub(crate) fn failure(&self) -> Result<GuardFailure, CodecError> {
        Ok(match self {
            Self::Exists(key) => GuardFailure::Exists(key.key()?),
            Self::Missing(key) => GuardFailure::Missing(key.key()?),
            Self::Version(key, expected, found) => {
                GuardFailure::Version { key: key.key()?, expected: *expected, found: *found }
            }
            Self::Term(expected, found) => GuardFailure::Term { expected: *expected, found: *found },
            Self::NoTarget(key) => GuardFailure::NoTarget(key.key()?),
        })
    }
}

/// Whether `body` can be decoded as a request from another replica. Used by fuzz tests.
pub fn is_request(body: &[u8]) -> bool {
    codec::decode::<Request>(&codec::frame(body)).is_ok()
}

impl Request {
    /// Builds the request that sends the current join secret to another replica.
    pub(crate) fn secret(pki: &Pki) -> Self {
        let (generation, secret) = pki.secret();
        Self::Secret { generation, secret }
    }

    pub(crate) fn append(rpc: &AppendEntriesRequest<TypeConfig>) -> Self {
        Self::Append {
            vote: vote_record(&rpc.vote),
            previous: rpc.prev_log_id.as_ref().map(log_id_record),
            entries: rpc.entries.iter().map(entry_record).collect(),
            committed: rpc.leader_commit.as_ref().map(log_id_record),
        }
    }

    pub(crate) fn vote(rpc: &VoteRequest<ReplicaId>) -> Self {
        Self::Vote { vote: vote_record(&rpc.vote), last: rpc.last_log_id.as_ref().map(log_id_record) }
    }
}

pub(crate) fn append_request(
    of: VoteRecord,
    previous: Option<LogIdRecord>,
    entries: Vec<EntryRecord>,
    committed: Option<LogIdRecord>,
) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: vote(of),
        prev_log_id: previous.map(log_id),
        entries: entries.into_iter().map(entry).collect(),
        leader_commit: committed.map(log_id),
    }
}

impl AppendReply {
    pub(crate) fn from_response(response: &AppendEntriesResponse<ReplicaId>) -> Self {
        match response {
            AppendEntriesResponse::Success => Self::Success,
            AppendEntriesResponse::PartialSuccess(upto) => Self::Partial(upto.as_ref().map(log_id_record)),
            AppendEntriesResponse::Conflict => Self::Conflict,
            AppendEntriesResponse::HigherVote(vote) => Self::HigherVote(vote_record(vote)),
        }
    }

    pub(crate) fn response(self) -> AppendEntriesResponse<ReplicaId> {
        match self {
            Self::Success => AppendEntriesResponse::Success,
            Self::Partial(upto) => AppendEntriesResponse::PartialSuccess(upto.map(log_id)),
            Self::Conflict => AppendEntriesResponse::Conflict,
            Self::HigherVote(higher) => AppendEntriesResponse::HigherVote(vote(higher)),
        }
    }
}

impl Reply {
    pub(crate) fn vote(response: &VoteResponse<ReplicaId>) -> Self {
        Self::Vote {
            vote: vote_record(&response.vote),
            granted: response.vote_granted,
            last: response.last_log_id.as_ref().map(log_id_record),
        }
    }

    pub(crate) fn propose_error(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader(leader) => Self::NotLeader(leader),
            // A stopping replica may already have sent the entry to other replicas, so the entry may still be
            // committed.
            ProposeError::Unknown | ProposeError::Stopped(_) => Self::Unknown,
            ProposeError::TooLarge(why) => Self::Refused(why),
        }
    }

    /// Converts this reply into the error that the client receives. Called when the leader does not confirm a forwarded
    /// write.
    pub(crate) fn commit_error(self) -> CommitError {
        match self {
            Self::Guard(failure) => match failure.failure() {
                Ok(failure) => CommitError::Guard(failure),
                Err(error) => CommitError::Refused(error.to_string()),
            },
            Self::Refused(why) => CommitError::Refused(why),
            _ => CommitError::Unknown,
        }
    }
}

impl SnapshotHead {
    pub(crate) fn new(vote: VoteRecord, meta: &SnapshotMeta) -> Self {
        Self {
            vote,
            last: meta.last_log_id.as_ref().map(log_id_record),
            membership: membership_record(&meta.last_membership),
            id: meta.snapshot_id.clone(),
        }
    }

    pub(crate) fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.last.map(log_id),
            last_membership: membership(&self.membership),
            snapshot_id: self.id.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_on_a_stopping_leader_has_an_unknown_outcome() {
        let told = |error| Reply::propose_error(error).commit_error();
        assert!(matches!(told(ProposeError::Stopped("its disk failed".to_owned())), CommitError::Unknown));
        assert!(matches!(told(ProposeError::TooLarge("9 MiB".to_owned())), CommitError::Refused(_)));
    }
}
