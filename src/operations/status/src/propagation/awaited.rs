//! The change that a client waits for, and the revisions that proxies need for it.

use std::collections::BTreeSet;

use model::Key;
use rbac::MeshFilter;
use store::{Revision, State, Store};

use crate::written;

/// A write of more resources counts as one of all resources.
const RESOURCES_MAX: usize = 256;

/// The change that a client waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// The newest configuration.
    Newest,
    /// The write with this revision.
    Revision(Revision),
    /// The last changes of some resources, with their revisions.
    Resources(Vec<Key>, BTreeSet<Revision>),
}

impl Awaited {
    /// The last change of each resource that can affect proxies.
    pub fn last_changes(state: &State, keys: BTreeSet<Key>) -> Self {
        let mut revisions = written::list_last_revisions(state, &keys);
        revisions.extend((revisions.len() < keys.len()).then(|| state.revision()));
        Self::Resources(keys.into_iter().collect(), revisions.into_iter().collect())
    }

    /// Whether it has written in other meshes than these. A report without their proxies would read as success.
    pub fn reaches_beyond(&self, state: &State, meshes: &MeshFilter) -> bool {
        let is_hidden = |key: &Key| {
            let mesh = if key.kind == model::registry::MESH { &key.name } else { &key.mesh };
            !mesh.is_empty() && !meshes.contains(mesh)
        };
        match self {
            Self::Newest => false,
            Self::Resources(keys, _) => keys.iter().any(is_hidden),
            Self::Revision(revision) => {
                *meshes != MeshFilter::All && written::keys(state, *revision).iter().any(is_hidden)
            }
        }
    }

    /// The newest of its revisions.
    pub(crate) fn revision(&self) -> Option<Revision> {
        match self {
            Self::Newest => None,
            Self::Revision(revision) => Some(*revision),
            Self::Resources(_, revisions) => revisions.last().copied(),
        }
    }

    /// The written resources in order, and the revisions that proxies must acknowledge for them. No resources stand for all, and no
    /// revisions for the newest configuration.
    pub(crate) fn resolve(&self, store: &dyn Store) -> (Vec<Key>, BTreeSet<Revision>) {
        match self {
            Self::Newest => Default::default(),
            Self::Resources(keys, revisions) => (keys.clone(), revisions.clone()),
            Self::Revision(revision) => {
                let state = store.snapshot();
                let mut keys = written::keys(&state, *revision);
                keys.sort();
                let changed_at = match &keys[..] {
                    // The revision may be that of another replica, which means nothing here.
                    [] if store.epoch().is_some() => None,
                    [key] => {
                        Some(written::list_last_changes(&state, [key], *revision).pop().map_or(*revision, |it| it.0))
                    }
                    _ => Some(*revision),
                };
                (if keys.len() <= RESOURCES_MAX { keys } else { Vec::new() }, changed_at.into_iter().collect())
            }
        }
    }
}
