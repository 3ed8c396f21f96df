//! The addresses of listeners. Envoy rejects a listener if another listener has its address, even if the same
//! response moves that one to another address.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::known_versions::{KnownVersions, ProxyHas};
use crate::proxy_config::{AddressMark, ContentHash, TypeConfig, VersionedResource};

/// Addresses that listeners of the proxy have now and will not have in the new configuration.
#[derive(Debug, Default)]
pub(super) struct GivenUp {
    by_removed: Vec<AddressMark>,
    by_moved: Vec<(AddressMark, Arc<str>)>,
}

impl GivenUp {
    /// The addresses that become free with `config`, which `known` was last compared with.
    pub(super) fn find(known: &KnownVersions, config: &TypeConfig) -> Self {
        let mut given_up = Self::default();
        for (name, has) in known.differences() {
            let ProxyHas::Version(version) = has else { continue };
            let address = version.address_mark();
            match config.get(name) {
                None => given_up.by_removed.push(address),
                Some(wanted) if wanted.version.address_mark() != address => {
                    given_up.by_moved.push((address, Arc::clone(name)));
                }
                Some(_) => {}
            }
        }
        given_up
    }

    /// Whether the address of this listener version is free now.
    pub(super) fn is_free_for(&self, version: ContentHash) -> bool {
        let address = version.address_mark();
        self.by_removed.contains(&address) || self.by_moved.iter().any(|(moved, _)| *moved == address)
    }

    /// The listeners that must be removed before these can be added. They are added again at their new addresses.
    pub(super) fn displaced_by(&self, upserts: &[VersionedResource]) -> BTreeSet<Arc<str>> {
        let is_taken = |address: AddressMark, by_other_than: &Arc<str>| {
            upserts.iter().any(|e| e.version.address_mark() == address && e.resource.name != *by_other_than)
        };
        let displaced = self.by_moved.iter().filter(|(address, name)| is_taken(*address, name));
        displaced.map(|(_, name)| Arc::clone(name)).collect()
    }
}
