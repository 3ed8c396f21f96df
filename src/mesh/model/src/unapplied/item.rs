//! A resource that is not in effect.

use super::UnappliedReason;
use crate::Key;

/// A resource, or a part of it, that is not in effect.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Unapplied {
    /// The resource to fix.
    pub key: Key,
    /// The cause, for programs.
    pub reason: UnappliedReason,
    /// The cause and its remedy, for people. Anonymous clients can read it.
    pub message: String,
}

impl Unapplied {
    /// Reports the resource with this key.
    pub fn new(key: &Key, reason: UnappliedReason, message: impl Into<String>) -> Self {
        Self { key: key.clone(), reason, message: message.into() }
    }
}
