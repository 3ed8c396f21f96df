//! A committed transaction: its revision and its changes.

use std::fmt;

use model::{Change, Timestamp};

/// The position of a committed transaction. It is the same on every replica; 0 is the empty store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision(pub u64);

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The changes of one committed transaction. Each resource occurs once, ordered by key.
#[derive(Debug, PartialEq, Eq)]
pub struct ChangeBatch {
    pub revision: Revision,
    /// When the transaction was proposed.
    pub at: Timestamp,
    pub changes: Vec<Change>,
}
