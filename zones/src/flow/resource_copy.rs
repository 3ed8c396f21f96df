//! A resource on its way.

use model::{Key, Labels, Resource, Spec};

/// A resource as the other control plane stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceCopy {
    /// Its key there.
    pub key: Key,
    /// All its labels.
    pub labels: Labels,
    pub spec: Spec,
    /// Its status; `None` when the receiver has a status of its own.
    pub status: Option<Spec>,
}

impl ResourceCopy {
    /// Whether a stored resource is already what this copy says.
    pub fn equals(&self, stored: &Resource) -> bool {
        self.labels == stored.meta.labels
            && self.spec == stored.spec
            && (self.status.is_none() || self.status == stored.status)
    }
}
