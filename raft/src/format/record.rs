//! The stored form of transactions, resources, log entries and votes.
//!
//! These structs are the disk format, so their fields must never change. To store a new layout, append an enum variant
//! or introduce a new [`crate::format::codec::FORMAT`]. A spec is stored as JSON text, and is decoded by the codec of
//! its resource kind.

use bytes::Bytes;
use model::{Key, Labels, Meta, Resource, Spec, Timestamp, registry};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use store::{Guard, Op, Put, StatusChange, Txn};

use crate::format::codec::{self, CodecError};
use crate::format::secret_encryption::{Keyring, Sealed, is_sealed};

/// Seconds and nanoseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Time(i64, i32);

impl From<Timestamp> for Time {
    fn from(at: Timestamp) -> Self {
        Self(at.as_second(), at.subsec_nanosecond())
    }
}

impl Time {
    pub(crate) fn timestamp(self) -> Result<Timestamp, CodecError> {
        Timestamp::new(self.0, self.1).map_err(|e| CodecError::Corrupted(e.to_string()))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    kind: String,
    mesh: String,
    name: String,
}

impl KeyRecord {
    pub(crate) fn from_key(key: &Key) -> Self {
        Self { kind: key.kind.name.to_owned(), mesh: key.mesh.to_string(), name: key.name.to_string() }
    }

    pub(crate) fn key(&self) -> Result<Key, CodecError> {
        let kind = registry::by_name(&self.kind).ok_or_else(|| CodecError::UnknownKind(self.kind.clone()))?;
        Ok(Key::new(kind, &self.mesh, &self.name))
    }
}

/// The JSON text of a spec or status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SpecRecord {
    Plain(ByteBuf),
    Sealed(Sealed),
}

#[derive(Clone, Copy)]
enum Part {
    Spec,
    Status,
}

impl SpecRecord {
    fn from_spec(key: &Key, spec: &Spec, keys: &Keyring) -> Result<Self, CodecError> {
        let text = spec.json().as_bytes();
        if is_sealed(key.kind) {
            return Ok(Self::Sealed(keys.seal(text, &key.to_string())?));
        }
        Ok(Self::Plain(text.to_vec().into()))
    }

    /// Decodes the stored JSON. If the JSON no longer matches the type of its resource kind, the spec is kept as raw
    /// JSON, because one invalid resource must not prevent the replica from starting.
    fn spec(&self, key: &Key, part: Part, keys: &Keyring) -> Result<Spec, CodecError> {
        let opened;
        let text = match self {
            Self::Plain(text) => text.as_slice(),
            Self::Sealed(sealed) => {
                opened = keys.open(sealed, &key.to_string())?;
                &opened
            }
        };
        let text = std::str::from_utf8(text).map_err(|e| CodecError::Corrupted(format!("{key}: {e}")))?;
        let restore = match part {
            Part::Spec => key.kind.codec.restore,
            Part::Status => key.kind.codec.restore_status,
        };
        Ok(restore(text).unwrap_or_else(|error| {
            tracing::warn!(%key, %error, "stored resource does not match its kind, kept as plain JSON");
            Spec::unreadable(text)
        }))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum GuardRecord {
    Absent(KeyRecord),
    Present(KeyRecord),
    Version(KeyRecord, u64),
    Term(u64),
}

impl GuardRecord {
    fn from_guard(guard: &Guard) -> Self {
        match guard {
            Guard::Absent(key) => Self::Absent(KeyRecord::from_key(key)),
            Guard::Present(key) => Self::Present(KeyRecord::from_key(key)),
            Guard::Version(key, version) => Self::Version(KeyRecord::from_key(key), *version),
            Guard::Term(term) => Self::Term(*term),
        }
    }

    fn guard(&self) -> Result<Guard, CodecError> {
        Ok(match self {
            Self::Absent(key) => Guard::Absent(key.key()?),
            Self::Present(key) => Guard::Present(key.key()?),
            Self::Version(key, version) => Guard::Version(key.key()?, *version),
            Self::Term(term) => Guard::Term(*term),
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct PutRecord {
    key: KeyRecord,
    labels: Vec<(String, String)>,
    spec: SpecRecord,
    /// `None` keeps the stored status.
    status: Option<SpecRecord>,
    owner: Option<KeyRecord>,
    times: Option<(Time, Time)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum OpRecord {
    Put(PutRecord),
    PutStatus(KeyRecord, SpecRecord),
    Delete(KeyRecord),
}

impl OpRecord {
    fn from_op(op: &Op, keys: &Keyring) -> Result<Self, CodecError> {
        Ok(match op {
            Op::Put(put) => Self::Put(PutRecord {
                key: KeyRecord::from_key(&put.key),
                labels: pairs(&put.labels),
                spec: SpecRecord::from_spec(&put.key, &put.spec, keys)?,
                status: match &put.status {
                    StatusChange::Keep => None,
                    StatusChange::Set(status) => Some(SpecRecord::from_spec(&put.key, status, keys)?),
                },
                owner: put.owner.as_ref().map(KeyRecord::from_key),
                times: put.times.map(|(created, modified)| (created.into(), modified.into())),
            }),
            Op::PutStatus { key, status } => {
                Self::PutStatus(KeyRecord::from_key(key), SpecRecord::from_spec(key, status, keys)?)
            }
            Op::Delete(key) => Self::Delete(KeyRecord::from_key(key)),
        })
    }

    fn op(self, keys: &Keyring) -> Result<Op, CodecError> {
        Ok(match self {
            Self::Put(put) => {
                let key = put.key.key()?;
                let times = match put.times {
                    None => None,
                    Some((created, modified)) => Some((created.timestamp()?, modified.timestamp()?)),
                };
                Op::Put(Put {
                    labels: put.labels.into_iter().collect(),
                    spec: put.spec.spec(&key, Part::Spec, keys)?,
                    status: match put.status {
                        None => StatusChange::Keep,
                        Some(status) => StatusChange::Set(status.spec(&key, Part::Status, keys)?),
                    },
                    owner: put.owner.map(|owner| owner.key()).transpose()?,
                    times,
                    key,
                })
            }
            Self::PutStatus(key, status) => {
                let key = key.key()?;
                let status = status.spec(&key, Part::Status, keys)?;
                Op::PutStatus { key, status }
            }
            Self::Delete(key) => Op::Delete(key.key()?),
        })
    }
}

fn pairs(labels: &Labels) -> Vec<(String, String)> {
    labels.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TxnRecord {
    guards: Vec<GuardRecord>,
    ops: Vec<OpRecord>,
    author: Option<String>,
}

impl TxnRecord {
    /// Converts a transaction into its stored form, with its secrets encrypted.
    pub(crate) fn from_txn(txn: &Txn, keys: &Keyring) -> Result<Self, CodecError> {
        Ok(Self {
            guards: txn.guards.iter().map(GuardRecord::from_guard).collect(),
            ops: txn.ops.iter().map(|op| OpRecord::from_op(op, keys)).collect::<Result<_, _>>()?,
            author: txn.author.as_deref().map(str::to_owned),
        })
    }

    pub(crate) fn txn(self, keys: &Keyring) -> Result<Txn, CodecError> {
        Ok(Txn {
            guards: self.guards.iter().map(GuardRecord::guard).collect::<Result<_, _>>()?,
            ops: self.ops.into_iter().map(|op| op.op(keys)).collect::<Result<_, _>>()?,
            author: self.author.map(Into::into),
        })
    }
}

/// Encodes a transaction, with its secrets encrypted.
pub(crate) fn encode_txn(txn: &Txn, keys: &Keyring) -> Result<Vec<u8>, CodecError> {
    codec::encode(&TxnRecord::from_txn(txn, keys)?)
}

/// Decodes a transaction.
pub(crate) fn decode_txn(bytes: &[u8], keys: &Keyring) -> Result<Txn, CodecError> {
    codec::decode::<TxnRecord>(bytes)?.txn(keys)
}

/// A resource in a snapshot or backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ResourceRecord {
    key: KeyRecord,
    labels: Vec<(String, String)>,
    created: Time,
    modified: Time,
    version: u64,
    owner: Option<KeyRecord>,
    spec: SpecRecord,
    status: Option<SpecRecord>,
}

impl ResourceRecord {
    /// Converts a resource into its stored form. The spec and status are encrypted if the resource kind can contain
    /// secrets.
    pub(crate) fn from_resource(resource: &Resource, keys: &Keyring) -> Result<Self, CodecError> {
        let record = |spec: &Spec| SpecRecord::from_spec(&resource.key, spec, keys);
        Ok(Self::new(resource, record(&resource.spec)?, resource.status.as_ref().map(record).transpose()?))
    }

    /// Converts a resource without encrypting it, whatever its kind. The caller has removed its secrets.
    pub(crate) fn from_redacted(resource: &Resource) -> Self {
        let record = |spec: &Spec| SpecRecord::Plain(spec.json().as_bytes().to_vec().into());
        Self::new(resource, record(&resource.spec), resource.status.as_ref().map(record))
    }

    fn new(resource: &Resource, spec: SpecRecord, status: Option<SpecRecord>) -> Self {
        Self {
            key: KeyRecord::from_key(&resource.key),
            labels: pairs(&resource.meta.labels),
            created: resource.meta.creation_time.into(),
            modified: resource.meta.modification_time.into(),
            version: resource.meta.version,
            owner: resource.meta.owner.as_ref().map(KeyRecord::from_key),
            spec,
            status,
        }
    }

    pub(crate) fn key(&self) -> Result<Key, CodecError> {
        self.key.key()
    }

    /// The ID of the key that has encrypted the resource; `None` if it is not encrypted.
    pub(crate) fn sealing_key(&self) -> Option<u32> {
        match &self.spec {
            SpecRecord::Plain(_) => None,
            SpecRecord::Sealed(sealed) => Some(sealed.key_id),
        }
    }

    /// The same resource with this JSON as its spec, and without a status.
    pub(crate) fn with_spec(self, json: &str) -> Self {
        Self { spec: SpecRecord::Plain(json.as_bytes().to_vec().into()), status: None, ..self }
    }

    pub(crate) fn resource(self, keys: &Keyring) -> Result<Resource, CodecError> {
        let key = self.key.key()?;
        Ok(Resource {
            meta: Meta {
                labels: self.labels.into_iter().collect(),
                creation_time: self.created.timestamp()?,
                modification_time: self.modified.timestamp()?,
                version: self.version,
                owner: self.owner.map(|owner| owner.key()).transpose()?,
            },
            spec: self.spec.spec(&key, Part::Spec, keys)?,
            status: self.status.map(|status| status.spec(&key, Part::Status, keys)).transpose()?,
            key,
        })
    }
}

/// The command in a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CommandRecord {
    /// Transactions that were proposed together. Each transaction is encoded as a separate record.
    Commit { at: Time, txns: Vec<Bytes> },
}

/// The identity of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogIdRecord {
    pub(crate) term: u64,
    pub(crate) replica: u64,
    pub(crate) index: u64,
}

/// The stored form of a vote. openraft's own struct is not stored, because its layout changes between releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoteRecord {
    pub(crate) term: u64,
    pub(crate) replica: u64,
    pub(crate) committed: bool,
}

/// The members of the group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MembershipRecord {
    /// The log entry that set this membership; `None` for an empty group.
    pub(crate) log_id: Option<LogIdRecord>,
    /// Sets of voters: one, or two during a membership change.
    pub(crate) voters: Vec<Vec<u64>>,
    /// ID and address of every replica, learners included.
    pub(crate) replicas: Vec<(u64, String)>,
}

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PayloadRecord {
    Blank,
    /// An encoded [`CommandRecord`].
    Command(Bytes),
    Membership(MembershipRecord),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntryRecord {
    pub(crate) log_id: LogIdRecord,
    pub(crate) payload: PayloadRecord,
}

#[cfg(test)]
mod tests;
