//! The copy of a resource that is sent to another control plane.

use model::{Key, Labels, Resource, Spec};

/// A resource in the form in which the receiving control plane stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceCopy {
    /// The key of the copy in the receiver's store.
    pub key: Key,
    /// All labels of the copy.
    pub labels: Labels,
    pub spec: Spec,
    /// The status; `None` if the receiver computes its own.
    pub status: Option<Spec>,
}

impl ResourceCopy {
    /// Whether `stored` already has the content of this copy, so that no write is needed.
    pub fn equals(&self, stored: &Resource) -> bool {
        self.labels == stored.meta.labels
            && self.spec == stored.spec
            && (self.status.is_none() || self.status == stored.status)
    }
}
