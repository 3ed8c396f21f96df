//! The search for the invalid resources of a rejected response. Its resources are sent again in smaller groups, until an invalid
//! one is alone.
//!
//! Others can make a proxy reject resources again and again. So new versions never wait for the search, resources that control
//! access come first, and no other group waits for a later one.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::names::controls_access;
use crate::proxy_config::{ContentHash, VersionedResource};

/// A version of a resource.
pub(super) type Version<'a> = (&'a Arc<str>, ContentHash);

/// The place of a group in the queue: whether it comes after those that control access, and its number.
type Place = (bool, u64);

/// The versions of one type that wait to be sent again.
#[derive(Clone, Debug, Default)]
pub(super) struct Suspects {
    /// By name: the version, and its group.
    groups: BTreeMap<Arc<str>, (ContentHash, Place)>,
    last_group: u64,
    /// Groups and new versions take turns.
    is_turn_of_group: bool,
}

impl Suspects {
    /// Adds the versions of a rejected response. Each one that the error message names is a group, and each half of the others.
    pub(super) fn add(&mut self, named: &[Version<'_>], others: &[Version<'_>]) {
        for group in named.chunks(1).chain(others.chunks(others.len().div_ceil(2).max(1))) {
            self.last_group += 1;
            for (name, version) in group {
                self.groups.insert(Arc::clone(name), (*version, (!controls_access(name), self.last_group)));
            }
        }
    }

    /// Forgets the versions that are not wanted any more.
    pub(super) fn retain(&mut self, is_wanted: impl Fn(&str, ContentHash) -> bool) {
        self.groups.retain(|name, (version, _)| is_wanted(name, *version));
    }

    /// Takes the resources of the next response out of `due`: all new versions, or the first group.
    pub(super) fn take_next(&mut self, due: &mut Vec<VersionedResource>) -> Vec<VersionedResource> {
        if self.groups.is_empty() {
            self.is_turn_of_group = true;
            return std::mem::take(due);
        }
        let first = due.iter().filter_map(|entry| self.group_of(entry)).min();
        let has_new = due.iter().any(|entry| self.group_of(entry).is_none());
        let next = first.filter(|_| self.is_turn_of_group || !has_new);
        self.is_turn_of_group = next.is_none();
        let taken: Vec<_> = due.extract_if(.., |entry| self.group_of(entry) == next).collect();
        for entry in &taken {
            self.groups.remove(&entry.resource.name);
        }
        taken
    }

    fn group_of(&self, entry: &VersionedResource) -> Option<Place> {
        self.groups.get(&entry.resource.name).filter(|(version, _)| *version == entry.version).map(|(_, group)| *group)
    }
}
