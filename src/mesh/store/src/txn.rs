//! Transactions: guards and operations. All of them succeed, or nothing is written.

pub(crate) mod update;

use std::fmt;
use std::sync::Arc;

use model::kinds::config::{Record, RecordFormat};
use model::{Key, Labels, Spec, Timestamp};

use crate::State;

/// A condition that must hold when a transaction is applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Guard {
    /// No resource has this key.
    Absent(Key),
    /// A resource has this key.
    Present(Key),
    /// The resource is at this version (the revision that last wrote it).
    Version(Key, u64),
    /// The group is in this term. This stops tasks of a former leader.
    Term(u64),
}

impl Guard {
    /// The resource that it is about, if any.
    pub fn key(&self) -> Option<&Key> {
        match self {
            Self::Absent(key) | Self::Present(key) | Self::Version(key, _) => Some(key),
            Self::Term(_) => None,
        }
    }
}

/// Why a guard failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GuardFailure {
    /// [`Guard::Absent`], but the resource exists.
    Exists(Key),
    /// [`Guard::Present`] or [`Guard::Version`], but there is no such resource.
    Missing(Key),
    /// [`Guard::Version`], but the resource is at another version.
    Version {
        key: Key,
        /// The version that the writer had read.
        expected: u64,
        found: u64,
    },
    /// [`Guard::Term`], but there is a newer term.
    Term {
        expected: u64,
        /// The term in which the transaction was ordered.
        found: u64,
    },
    /// An operation needs a resource that does not exist (to set its status, or as an owner).
    NoTarget(Key),
}

impl fmt::Display for GuardFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exists(key) => write!(f, "{key} exists"),
            Self::Missing(key) => write!(f, "{key} does not exist"),
            Self::Version { key, expected, found } => write!(f, "{key} is at version {found}, expected {expected}"),
            Self::Term { expected, found } => write!(f, "term is {found}, expected {expected}"),
            Self::NoTarget(key) => write!(f, "{key} does not exist"),
        }
    }
}

impl std::error::Error for GuardFailure {}

/// How a put changes the status of the resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum StatusChange {
    /// Keeps the stored status. A new resource has none.
    #[default]
    Keep,
    Set(Spec),
}

/// Creates or replaces a resource. An existing one keeps its creation time and owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Put {
    pub key: Key,
    /// All its labels. They replace the stored ones.
    pub labels: Labels,
    pub spec: Spec,
    pub status: StatusChange,
    /// Its owner, which must exist or be created earlier in the same transaction. Only used on creation.
    pub owner: Option<Key>,
    /// Creation and modification time of a copy from another control plane.
    pub times: Option<(Timestamp, Timestamp)>,
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Creates or replaces a resource.
    Put(Put),
    /// Replaces the status of an existing resource.
    PutStatus { key: Key, status: Spec },
    /// Deletes a resource and all resources that it owns. Does nothing if it does not exist.
    Delete(Key),
}

impl Op {
    /// The resource that it writes.
    pub fn key(&self) -> &Key {
        match self {
            Self::Put(Put { key, .. }) | Self::PutStatus { key, .. } | Self::Delete(key) => key,
        }
    }
}

/// An atomic write: all guards hold and all operations happen at one revision, or nothing is written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Txn {
    /// Conditions, checked before any operation.
    pub guards: Vec<Guard>,
    /// Operations, in order.
    pub ops: Vec<Op>,
    /// Who requested it, for logs. It is not stored. Controllers have none.
    pub author: Option<Arc<str>>,
}

impl Txn {
    /// An empty transaction.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets who requested it.
    #[must_use]
    pub fn by(mut self, author: &str) -> Self {
        self.author = Some(author.into());
        self
    }

    /// Requires that nothing has this key.
    #[must_use]
    pub fn require_absent(mut self, key: Key) -> Self {
        self.guards.push(Guard::Absent(key));
        self
    }

    /// Requires that a resource has this key.
    #[must_use]
    pub fn require_present(mut self, key: Key) -> Self {
        self.guards.push(Guard::Present(key));
        self
    }

    /// Requires that the resource is at this version.
    #[must_use]
    pub fn require_version(mut self, key: Key, version: u64) -> Self {
        self.guards.push(Guard::Version(key, version));
        self
    }

    /// Requires that a key has the same resource as in `state`, or none if it has none there.
    #[must_use]
    pub fn require_as_in(self, state: &State, key: Key) -> Self {
        match state.get(&key) {
            Some(stored) => self.require_version(key, stored.meta.version),
            None => self.require_absent(key),
        }
    }

    /// Requires that the group is in this term.
    #[must_use]
    pub fn require_term(mut self, term: u64) -> Self {
        self.guards.push(Guard::Term(term));
        self
    }

    /// Creates or replaces a resource without owner, keeping a stored status.
    #[must_use]
    pub fn put(self, key: Key, labels: Labels, spec: Spec) -> Self {
        self.put_with(Put { key, labels, spec, status: StatusChange::Keep, owner: None, times: None })
    }

    /// Creates or replaces a resource that belongs to `owner`.
    #[must_use]
    pub fn put_owned(self, key: Key, labels: Labels, spec: Spec, owner: Key) -> Self {
        self.put_with(Put { key, labels, spec, status: StatusChange::Keep, owner: Some(owner), times: None })
    }

    /// Creates or replaces a record that has no labels and no owner.
    ///
    /// # Errors
    /// If the value cannot be encoded.
    pub fn put_record<T, F: RecordFormat<T>>(self, record: &Record<T, F>, value: &T) -> serde_json::Result<Self> {
        Ok(self.put(record.key(), Labels::new(), record.encode(value)?))
    }

    /// Adds a put with all its options.
    #[must_use]
    pub fn put_with(mut self, put: Put) -> Self {
        self.ops.push(Op::Put(put));
        self
    }

    /// Replaces a status.
    #[must_use]
    pub fn put_status(mut self, key: Key, status: Spec) -> Self {
        self.ops.push(Op::PutStatus { key, status });
        self
    }

    /// Deletes a resource and all that it owns.
    #[must_use]
    pub fn delete(mut self, key: Key) -> Self {
        self.ops.push(Op::Delete(key));
        self
    }

    /// Copies of this transaction that together delete these resources. One transaction has a limited size.
    pub fn delete_in_chunks(self, keys: &[Key]) -> Vec<Self> {
        const DELETIONS_MAX: usize = 1000;
        keys.chunks(DELETIONS_MAX).map(|keys| keys.iter().cloned().fold(self.clone(), Self::delete)).collect()
    }

    /// Whether the transaction does nothing.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use model::kinds::config::{TextFormat, WordsFormat};

    use super::*;

    const NUMBER: Record<u32, TextFormat> = Record::fixed("a");
    const TEXT: Record<String, TextFormat> = Record::fixed("a");

    fn write<T, F: RecordFormat<T>>(record: &Record<T, F>, value: &T) -> State {
        let mut state = State::new();
        state.apply(&Txn::new().put_record(record, value).unwrap(), Timestamp::UNIX_EPOCH, 1).unwrap();
        state
    }

    #[test]
    fn each_format_of_a_record_has_its_stored_text() {
        let json = Record::<Vec<String>>::fixed("a");
        let words = Record::<BTreeSet<String>, WordsFormat>::fixed("a");
        let names = ["y".to_owned(), "x".to_owned()];
        for (state, expected) in [
            (write(&json, &names.to_vec()), r#"{"config":"[\"y\",\"x\"]"}"#),
            (write(&words, &BTreeSet::from(names.clone())), r#"{"config":"x y"}"#),
            (write(&NUMBER, &2), r#"{"config":"2"}"#),
            (write(&TEXT, &names[0]), r#"{"config":"y"}"#),
        ] {
            assert_eq!(state.get(&TEXT.key()).unwrap().spec.json(), expected);
        }
    }

    #[test]
    fn a_damaged_record_has_no_value_and_differs_from_a_missing_one() {
        assert_eq!(write(&NUMBER, &2).record(&NUMBER), Some(2));
        assert_eq!(State::new().try_record(&NUMBER).unwrap(), None);
        let damaged = write(&TEXT, &"two".to_owned());
        assert_eq!(damaged.record(&NUMBER), None);
        assert!(damaged.try_record(&NUMBER).is_err());
    }
}
