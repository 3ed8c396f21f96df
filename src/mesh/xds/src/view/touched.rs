//! The proxies that a batch of changes affects.

use std::collections::BTreeSet;
use std::sync::Arc;

/// The proxies, by dataplane name, that a batch of changes may affect. The configuration of all others
/// stays the same.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Touched {
    /// No proxy.
    #[default]
    None,
    /// These.
    Some(BTreeSet<Arc<str>>),
    /// Every proxy of the mesh.
    All,
}

impl Touched {
    /// Whether the proxy of this dataplane may be affected.
    pub fn contains(&self, dataplane: &str) -> bool {
        match self {
            Self::None => false,
            Self::Some(names) => names.contains(dataplane),
            Self::All => true,
        }
    }

    /// The proxies that are in either.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        match (self, other) {
            (Self::All, _) | (_, Self::All) => Self::All,
            (Self::None, other) | (other, Self::None) => other,
            (Self::Some(mut names), Self::Some(others)) => {
                names.extend(others);
                Self::Some(names)
            }
        }
    }

    pub(super) fn add(&mut self, dataplane: &Arc<str>) {
        match self {
            Self::None => *self = Self::Some(BTreeSet::from([Arc::clone(dataplane)])),
            Self::Some(names) => {
                names.insert(Arc::clone(dataplane));
            }
            Self::All => {}
        }
    }
}
