//! The types that openraft is configured with, and their conversions to and from stored records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use model::Timestamp;
use openraft::{
    CommittedLeaderId, EntryPayload, LogId as OpenLogId, Membership as OpenMembership, StoredMembership,
    Vote as OpenVote,
};
use serde::{Deserialize, Serialize};
use store::{ChangeBatch, GuardFailure, Txn};

use crate::format::codec::{self, CodecError};
use crate::format::record::{
    self, CommandRecord, EntryRecord, LogIdRecord, MembershipRecord, PayloadRecord, VoteRecord,
};
use crate::format::secret_encryption::Keyring;
use crate::format::snapshot_file::SnapshotFile;
use crate::runtime::RaftRuntime;

/// The ID of a replica: a random number that is chosen when its data directory is created, and is never reused.
pub type ReplicaId = u64;

openraft::declare_raft_types!(
    pub(crate) TypeConfig:
        D = Command,
        R = Response,
        NodeId = ReplicaId,
        Node = Replica,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = SnapshotFile,
        AsyncRuntime = RaftRuntime,
);

pub(crate) type Entry = openraft::Entry<TypeConfig>;
pub(crate) type LogId = OpenLogId<ReplicaId>;
pub(crate) type Vote = OpenVote<ReplicaId>;
pub(crate) type Membership = StoredMembership<ReplicaId, Replica>;
pub(crate) type StorageError = openraft::StorageError<ReplicaId>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<ReplicaId, Replica>;
pub(crate) type Raft = openraft::Raft<TypeConfig>;

/// The address of a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replica {
    /// The `host:port` on which the replica serves other replicas. Empty for a single replica that has no listener.
    pub(crate) address: String,
}

/// The encoded transactions of one log entry. On the replica that proposed the entry, the command also caches the
/// original transactions, so that this replica does not have to decode them.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Command {
    bytes: Bytes,
    #[serde(skip)]
    typed: Option<Arc<TypedCommand>>,
}

/// A decoded [`Command`]: its transactions, and the time at which the leader proposed them.
pub(crate) struct TypedCommand {
    pub(crate) at: Timestamp,
    pub(crate) txns: Vec<Arc<Txn>>,
}

impl std::fmt::Debug for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "command of {} bytes", self.bytes.len())
    }
}

impl Command {
    /// Creates a command from transactions that were encoded with [`record::encode_txn`]. `at` is the time of the
    /// proposal. `typed` contains the same transactions in decoded form, if available on this replica.
    pub(crate) fn commit(at: Timestamp, txns: Vec<Bytes>, typed: Option<Vec<Arc<Txn>>>) -> Result<Self, CodecError> {
        let bytes = codec::encode(&CommandRecord::Commit { at: at.into(), txns })?;
        let typed = typed.map(|txns| Arc::new(TypedCommand { at, txns }));
        Ok(Self { bytes: bytes.into(), typed })
    }

    /// Decodes the transactions.
    pub(crate) fn decode(&self, keys: &Keyring) -> Result<Arc<TypedCommand>, CodecError> {
        if let Some(typed) = &self.typed {
            return Ok(Arc::clone(typed));
        }
        let CommandRecord::Commit { at, txns } = codec::decode(&self.bytes)?;
        let txns = txns.iter().map(|txn| record::decode_txn(txn, keys).map(Arc::new)).collect::<Result<_, _>>()?;
        Ok(Arc::new(TypedCommand { at: at.timestamp()?, txns }))
    }

    /// The size of the encoded command, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }
}

/// Encodes a transaction in the stored record format, with its secrets encrypted.
#[cfg(test)]
pub(crate) fn encode_txn(txn: &Txn, keys: &Keyring) -> Result<Bytes, CodecError> {
    Ok(record::encode_txn(txn, keys)?.into())
}

/// The result of one transaction.
pub(crate) type Outcome = Result<Arc<ChangeBatch>, GuardFailure>;

/// The results of applying one log entry, one for each transaction. The results are never sent to other replicas or
/// stored.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Response {
    #[serde(skip)]
    pub(crate) outcomes: Vec<Outcome>,
}

pub(crate) fn log_id_record(id: &LogId) -> LogIdRecord {
    LogIdRecord { term: id.leader_id.term, replica: id.leader_id.node_id, index: id.index }
}

pub(crate) fn log_id(record: LogIdRecord) -> LogId {
    LogId::new(CommittedLeaderId::new(record.term, record.replica), record.index)
}

pub(crate) fn vote_record(vote: &Vote) -> VoteRecord {
    VoteRecord { term: vote.leader_id.term, replica: vote.leader_id.node_id, committed: vote.committed }
}

pub(crate) fn vote(record: VoteRecord) -> Vote {
    let mut vote = Vote::new(record.term, record.replica);
    vote.committed = record.committed;
    vote
}

fn members_record(log_id: Option<LogIdRecord>, members: &OpenMembership<ReplicaId, Replica>) -> MembershipRecord {
    MembershipRecord {
        log_id,
        voters: members.get_joint_config().iter().map(|set| set.iter().copied().collect()).collect(),
        replicas: members.nodes().map(|(id, replica)| (*id, replica.address.clone())).collect(),
    }
}

fn members(record: &MembershipRecord) -> OpenMembership<ReplicaId, Replica> {
    let voters = record.voters.iter().map(|set| set.iter().copied().collect::<BTreeSet<_>>()).collect();
    let replicas: BTreeMap<_, _> =
        record.replicas.iter().map(|(id, address)| (*id, Replica { address: address.clone() })).collect();
    OpenMembership::new(voters, replicas)
}

pub(crate) fn membership_record(membership: &Membership) -> MembershipRecord {
    members_record(membership.log_id().as_ref().map(log_id_record), membership.membership())
}

pub(crate) fn membership(record: &MembershipRecord) -> Membership {
    Membership::new(record.log_id.map(log_id), members(record))
}

pub(crate) fn entry_record(entry: &Entry) -> EntryRecord {
    EntryRecord {
        log_id: log_id_record(&entry.log_id),
        payload: match &entry.payload {
            EntryPayload::Blank => PayloadRecord::Blank,
            EntryPayload::Normal(command) => PayloadRecord::Command(command.bytes.clone()),
            EntryPayload::Membership(m) => PayloadRecord::Membership(members_record(None, m)),
        },
    }
}

pub(crate) fn entry(record: EntryRecord) -> Entry {
    Entry {
        log_id: log_id(record.log_id),
        payload: match record.payload {
            PayloadRecord::Blank => EntryPayload::Blank,
            PayloadRecord::Command(bytes) => EntryPayload::Normal(Command { bytes, typed: None }),
            PayloadRecord::Membership(m) => EntryPayload::Membership(members(&m)),
        },
    }
}
