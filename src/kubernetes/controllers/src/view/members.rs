//! Finds the stored Dataplanes of a workload and the MeshServices of a Service, without reading all others.

use std::collections::{BTreeMap, BTreeSet};

use model::labels::{SERVICE_NAME, WORKLOAD};
use model::registry::{DATAPLANE, MESH_SERVICE};
use model::{Key, Kind, Resource};
use store::{Revision, State};

/// The kind of the members, and the namespace and name of their workload or Service. The namespace is empty for machines.
type Group = (Kind, String, String);

#[derive(Debug, Default)]
pub(crate) struct StoredMembers {
    revision: Option<Revision>,
    groups: BTreeMap<Group, BTreeSet<Key>>,
}

impl StoredMembers {
    /// Follows the state that a plan reads. The feed of changes may be behind it.
    pub(crate) fn catch_up(&mut self, state: &State) {
        let Some(batches) = self.revision.replace(state.revision()).and_then(|known| state.since(known)) else {
            self.groups.clear();
            return state.list_kind(DATAPLANE).chain(state.list_kind(MESH_SERVICE)).for_each(|member| self.add(member));
        };
        for change in batches.flat_map(|batch| &batch.changes) {
            if let Some(group) = change.before.as_deref().and_then(find_group)
                && self.groups.get_mut(&group).is_some_and(|keys| keys.remove(&change.key) && keys.is_empty())
            {
                self.groups.remove(&group);
            }
            change.after.iter().for_each(|member| self.add(member));
        }
    }

    pub(crate) fn list(&self, kind: Kind, namespace: &str, name: &str) -> impl Iterator<Item = &Key> {
        self.groups.get(&(kind, namespace.to_owned(), name.to_owned())).into_iter().flatten()
    }

    fn add(&mut self, member: &Resource) {
        if let Some(group) = find_group(member) {
            self.groups.entry(group).or_default().insert(member.key.clone());
        }
    }
}

fn find_group(resource: &Resource) -> Option<Group> {
    let (kind, label) = [(DATAPLANE, WORKLOAD), (MESH_SERVICE, SERVICE_NAME)]
        .into_iter()
        .find(|(kind, _)| *kind == resource.key.kind)?;
    let namespace = resource.key.name.rsplit_once('.').map_or("", |(_, namespace)| namespace);
    Some((kind, namespace.to_owned(), resource.label(label)?.to_owned()))
}
