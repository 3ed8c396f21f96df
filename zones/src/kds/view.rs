//! A view of the local store as the receiving control plane should see it, and the difference between two such views.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::config::CA_UPDATE_FOR_ZONES;
use model::registry::{CONFIG, MESH_PASSTHROUGH, SECRET};
use model::{Key, Kind, Resource};
use store::{Snapshot, State};

use crate::flow::ResourceCopy;
use crate::link::Receiver;

/// A state of the store, as the receiver should see it. Clones share their data, so keeping a view is a cheap way to remember
/// what was sent.
#[derive(Clone, Debug)]
pub(super) struct View {
    state: Snapshot,
    pub(super) receiver: Receiver,
}

/// The changes that bring a receiver from one view to another.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) changed: Vec<ResourceCopy>,
    pub(super) removed: Vec<Key>,
}

impl View {
    pub(super) fn new(state: Snapshot, mut receiver: Receiver) -> Self {
        receiver.read_state(&state);
        Self { state, receiver }
    }

    /// Returns the view of the same receiver at a later state.
    pub(super) fn at(&self, state: Snapshot) -> Self {
        let mut receiver = self.receiver.clone();
        match state.since(self.state.revision()) {
            Some(batches) => batches.for_each(|batch| receiver.follow(batch)),
            None => receiver.read_state(&state),
        }
        Self { state, receiver }
    }

    /// Returns the view without its history, to be kept as the record of what was sent.
    pub(super) fn as_sent(&self) -> Self {
        Self { state: self.state.without_history().into(), receiver: self.receiver.clone() }
    }

    /// Frees memory when a stream has stalled, because an old view keeps outdated resources alive. If this view is older than the
    /// change history of `newest`, only the resources of `kind` are kept.
    pub(super) fn shrink_if_old(&mut self, kind: Kind, newest: &Self) {
        let revision = self.state.revision();
        if self.state.len() > self.state.count(kind) && newest.state.since(revision).is_none() {
            let sent = self.state.list_kind(kind).filter(|resource| self.receiver.may_get(resource));
            self.state = State::restore(revision, sent.map(|kept| (**kept).clone())).into();
        }
    }

    /// Lists the resources of a kind that the receiver gets, each with its copy.
    pub(super) fn all(&self, kind: Kind) -> impl Iterator<Item = (&Resource, ResourceCopy)> {
        self.state.list_kind(kind).filter_map(|resource| Some((&**resource, self.copy(resource)?)))
    }

    /// Builds the copy of a resource for KDS. Two resources are withheld. The first is the default MeshPassthrough: Kuma would
    /// merge it with user-defined policies, and allow traffic that those policies deny. The second is the Config that carries the
    /// global CA update, which Kuma does not support.
    fn copy(&self, resource: &Resource) -> Option<ResourceCopy> {
        let is_withheld = resource.key.kind == MESH_PASSTHROUGH && model::defaults::is_default_policy(resource)
            || resource.key.kind == CONFIG && *resource.key.name == *CA_UPDATE_FOR_ZONES;
        if is_withheld { None } else { self.receiver.copy(resource) }
    }

    /// Computes the changes of one kind from an earlier view of the same receiver to this one.
    pub(super) fn since(&self, earlier: &Self, kind: Kind) -> Difference {
        let mut changed = BTreeMap::new();
        let mut removed = BTreeSet::new();
        for key in self.touched_since(earlier, kind) {
            let copy = |view: &Self| view.state.get(&key).and_then(|resource| view.copy(resource));
            let before = copy(earlier);
            let after = copy(self);
            if before == after {
                continue;
            }
            removed.extend(before.map(|before| before.key));
            changed.extend(after.map(|after| (after.key.clone(), after)));
        }
        // Copy names are computed from labels, so another resource may now have the name of a removed copy. Do not delete that
        // name.
        removed.retain(|key| !changed.contains_key(key));
        Difference { changed: changed.into_values().collect(), removed: removed.into_iter().collect() }
    }

    /// Returns the keys of the resources of a kind whose copies may have changed since the view `earlier`.
    fn touched_since(&self, earlier: &Self, kind: Kind) -> BTreeSet<Key> {
        let all = |state: &State| state.list_kind(kind).map(|resource| resource.key.clone()).collect::<Vec<_>>();
        let batches =
            self.state.since(earlier.state.revision()).filter(|_| self.receiver.gets_same_copies(&earlier.receiver));
        // Compare all resources if the change history does not reach back to `earlier`, or if the receiver's sync rules have
        // changed, for example because a zone was disabled.
        let Some(batches) = batches else { return all(&earlier.state).into_iter().chain(all(&self.state)).collect() };
        let mut touched = BTreeSet::new();
        for batch in batches {
            let changed = batch.changes.iter().map(|change| &change.key);
            touched.extend(changed.filter(|key| key.kind == kind).cloned());
            if kind == SECRET {
                touched.extend(self.receiver.touched_secrets(batch));
            }
        }
        touched
    }
}

#[cfg(test)]
mod tests {
    use model::registry::{MESH_RETRY, MESH_SCOPE};
    use model::{Meta, Timestamp};
    use store::Revision;

    use super::*;
    use crate::flow::ZonePeer;

    #[test]
    fn only_our_zones_get_the_defaults_that_open_a_mesh() {
        let policies = model::defaults::mesh_policies("m", &[]).into_iter().map(|(kind, name, spec)| Resource {
            key: Key::new(kind, "m", &name),
            meta: Meta::new(Timestamp::UNIX_EPOCH),
            spec,
            status: None,
        });
        let view = View::new(State::restore(Revision(1), policies).into(), Receiver::Zone(ZonePeer::new("east")));
        for policy in view.state.iter() {
            let ResourceCopy { key, labels, spec, .. } = view.receiver.copy(policy).unwrap();
            let copy = Resource { key, meta: Meta { labels, ..policy.meta.clone() }, spec, status: None };
            assert!(model::defaults::is_default_policy(&copy), "{}", copy.key);
        }
        assert_eq!([MESH_RETRY, MESH_PASSTHROUGH].map(|kind| view.all(kind).count()), [1, 0]);
        assert!(!crate::kds::codec::is_exchanged(MESH_SCOPE));
    }
}
