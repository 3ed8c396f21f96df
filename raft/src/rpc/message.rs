//! The messages between replicas, in the record format of [`crate::format::codec`]. Its format byte lets
//! replicas of different versions notice each other.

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

/// The protobuf message of the service. It holds one record.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Frame {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) body: bytes::Bytes,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    Append {
        vote: VoteRecord,
        previous: Option<LogIdRecord>,
        entries: Vec<EntryRecord>,
        committed: Option<LogIdRecord>,
    },
    Vote {
        vote: VoteRecord,
        last: Option<LogIdRecord>,
    },
    /// Commit this encoded transaction. Only the leader does.
    Commit(ByteBuf),
    /// Confirm the leadership and return the log index that a consistent read needs. Only the leader does.
    ReadIndex,
    /// Start an election now.
    Elect,
    /// Change the group. Only the leader does.
    Change(Change),
    /// Store these sealing keys, and use `active` for new data.
    Keys {
        keys: Vec<(u32, [u8; 32])>,
        active: u32,
    },
    /// Accept a new replica. The only request without a client certificate; it needs the join secret.
    Join {
        secret: ByteBuf,
    },
    /// The report of the caller, a [`crate::ReplicaReport`] as JSON. The answer is the other report.
    Report(ByteBuf),
    /// Ask whether the replica is in a group.
    Presence,
    /// Store the join secret of this generation.
    Secret {
        generation: u64,
        secret: [u8; 32],
    },
    /// A message between control planes, as JSON.
    AppMessage(ByteBuf),
    /// Take this step of a CA rotation, ordered by the leader of `term`.
    CaRotation {
        term: u64,
        step: CaRotationStep,
    },
    /// Would you vote for a replica whose log ends here? [`Reply::Done`] means yes.
    PreVote {
        last: Option<LogIdRecord>,
    },
    /// Send your copy of the `Config` with this name.
    Config(String),
}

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
    /// Adds a learner and removes the member that had its address.
    Replace { id: ReplicaId, address: String },
    /// Replaces the certificate authority.
    RotateCa,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Reply {
    Append(AppendReply),
    Vote {
        vote: VoteRecord,
        granted: bool,
        last: Option<LogIdRecord>,
    },
    Installed {
        vote: VoteRecord,
    },
    /// Committed at this revision.
    Committed(u64),
    Guard(GuardFailureRecord),
    ReadIndex(Option<u64>),
    Done,
    NotLeader(Option<ReplicaId>),
    /// The leader does not know whether it was committed.
    Unknown,
    /// Nothing was done.
    Refused(String),
    Joined(JoinAccepted),
    /// A [`crate::ReplicaReport`] as JSON.
    Report(ByteBuf),
    Presence(Presence),
    /// The answer to a message between control planes, as JSON.
    AppMessage(ByteBuf),
    /// The revision of the replica and the content of a `Config`, if it has that.
    Config(Option<(u64, String)>),
}

/// Whether a replica is in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Presence {
    /// Its directory is empty, and it waits for its peers to create a group.
    Waiting,
    /// It is joining a group.
    Joining,
    /// It is a member.
    Member,
}

/// What a new replica receives when its join token is accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinAccepted {
    /// The certificate authority with its key, and the join secret.
    pub(crate) pki: String,
    pub(crate) keys: Vec<(u32, [u8; 32])>,
    pub(crate) active: u32,
    /// The addresses of the members. One of them leads.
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

/// Whether `body` is a request between replicas. For fuzz tests.
pub fn is_request(body: &[u8]) -> bool {
    codec::decode::<Request>(&codec::frame(body)).is_ok()
}

impl Request {
    /// Sends the join secret to another replica.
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
            // A replica that stops may have sent the entry to others already.
            ProposeError::Unknown | ProposeError::Stopped(_) => Self::Unknown,
            ProposeError::TooLarge(why) => Self::Refused(why),
        }
    }

    /// The error for the client when the leader answered a forwarded write with this.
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
