//! Counts what clusters and listeners refer to, so that a response costs by its size and not by that of the configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::message::{Type, XdsResource};

/// The references of all active and warming resources.
#[derive(Debug, Default)]
pub(crate) struct References {
    names: [BTreeMap<Arc<str>, usize>; Type::ALL.len()],
    addresses: BTreeMap<u64, usize>,
    /// Names that got their first reference or lost their last one.
    changed: Vec<(Type, Arc<str>)>,
}

impl References {
    pub(crate) fn add(&mut self, resource: &XdsResource) {
        for (ty, name) in names(resource) {
            let count = self.names[ty as usize].entry(Arc::clone(name)).or_default();
            *count += 1;
            if *count == 1 {
                self.changed.push((ty, Arc::clone(name)));
            }
        }
        if let Some(address) = resource.content.address {
            *self.addresses.entry(address).or_default() += 1;
        }
    }

    pub(crate) fn remove<'a>(&mut self, resources: impl IntoIterator<Item = &'a XdsResource>) {
        for resource in resources {
            let unused = names(resource).filter(|(ty, name)| decrement(&mut self.names[*ty as usize], name));
            self.changed.extend(unused.map(|(ty, name)| (ty, Arc::clone(name))));
            if let Some(address) = &resource.content.address {
                decrement(&mut self.addresses, address);
            }
        }
    }

    /// How many active and warming listeners have an address.
    pub(crate) fn listeners_at(&self, address: u64) -> usize {
        self.addresses.get(&address).copied().unwrap_or(0)
    }

    /// A name whose use may have changed, and whether it is used now.
    pub(crate) fn pop_changed(&mut self) -> Option<(Type, Arc<str>, bool)> {
        let (ty, name) = self.changed.pop()?;
        let is_used = self.names[ty as usize].contains_key(&name);
        Some((ty, name, is_used))
    }
}

fn names(resource: &XdsResource) -> impl Iterator<Item = (Type, &Arc<str>)> {
    let endpoints = resource.content.needs_endpoints.then_some((Type::Endpoint, &resource.name));
    let parts = resource.content.parts.iter().map(|(ty, name)| (*ty, name));
    resource.content.secrets.iter().map(|name| (Type::Secret, name)).chain(endpoints).chain(parts)
}

/// Returns whether that was the last reference.
fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) -> bool {
    let Some(count) = counts.get_mut(key) else { return false };
    *count -= 1;
    *count == 0 && counts.remove(key).is_some()
}
