//! Whether a control plane is global or a zone.

use super::{ORIGIN, ORIGIN_GLOBAL, ORIGIN_ZONE};
use crate::meta::Labels;

/// The control plane that writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Site {
    /// The global control plane.
    Global,
    /// A zone control plane.
    Zone {
        /// Name of the zone.
        name: String,
        /// Whether it has a global control plane.
        federated: bool,
        /// Whether it runs on Kubernetes.
        kubernetes: bool,
    },
}

impl Site {
    /// A zone of its own on Universal.
    pub fn universal_zone(name: &str) -> Self {
        Self::Zone { name: name.to_owned(), federated: false, kubernetes: false }
    }

    /// The name of the zone; `None` on a global control plane.
    pub fn zone(&self) -> Option<&str> {
        match self {
            Self::Global => None,
            Self::Zone { name, .. } => Some(name),
        }
    }

    /// Whether this is a zone of a global control plane.
    pub fn is_federated_zone(&self) -> bool {
        matches!(self, Self::Zone { federated: true, .. })
    }

    /// The origin of what it creates.
    pub fn origin(&self) -> &'static str {
        match self {
            Self::Global => ORIGIN_GLOBAL,
            Self::Zone { .. } => ORIGIN_ZONE,
        }
    }

    /// Whether a resource with these labels was created on this side.
    pub fn is_origin_of(&self, labels: &Labels) -> bool {
        labels.get(ORIGIN).is_none_or(|origin| origin == self.origin())
    }
}
