//! A resource that is not in effect.

use super::FaultReason;
use crate::Key;

/// A resource, or a part of it, that is not in effect.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fault {
    /// The resource to fix.
    pub key: Key,
    /// The cause, for programs.
    pub reason: FaultReason,
    /// The cause and its remedy, for people. Anonymous clients can read it.
    pub message: String,
}

impl Fault {
    /// Reports the resource with this key.
    pub fn new(key: &Key, reason: FaultReason, message: impl Into<String>) -> Self {
        Self { key: key.clone(), reason, message: message.into() }
    }
}
