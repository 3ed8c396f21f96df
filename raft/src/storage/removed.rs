//! The IDs of replicas that were removed from the group.
//!
//! IDs are never reused, so the set only grows and needs no consensus. When a replica applies a membership change, it
//! adds the departing members to its set. Replicas also exchange their sets in their gossip reports. The RPC server
//! recognizes a removed replica by the ID in its client certificate, and rejects it.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use tokio::sync::watch;

use crate::format::raft_types::{Membership, ReplicaId};
use crate::storage::fs::write_private;

/// The IDs of the removed replicas. Clones share the set.
#[derive(Clone, Debug)]
pub(crate) struct Removed {
    ids: Arc<watch::Sender<BTreeSet<ReplicaId>>>,
}

impl Default for Removed {
    fn default() -> Self {
        Self { ids: Arc::new(watch::Sender::new(BTreeSet::new())) }
    }
}

impl Removed {
    pub(crate) fn has(&self, id: ReplicaId) -> bool {
        self.ids.borrow().contains(&id)
    }

    pub(crate) fn any(&self) -> bool {
        !self.ids.borrow().is_empty()
    }

    pub(crate) fn all(&self) -> Vec<ReplicaId> {
        self.ids.borrow().iter().copied().collect()
    }

    /// Adds IDs that another replica reported.
    pub(crate) fn add(&self, ids: impl IntoIterator<Item = ReplicaId>) {
        let mut ids = ids.into_iter().peekable();
        if ids.peek().is_some() {
            self.ids.send_if_modified(|known| {
                let before = known.len();
                known.extend(ids);
                known.len() > before
            });
        }
    }

    /// Adds the replicas that a membership change has removed.
    pub(crate) fn changed(&self, before: &Membership, after: &Membership) {
        let stays: BTreeSet<_> = after.nodes().map(|(id, _)| *id).collect();
        self.add(before.nodes().map(|(id, _)| *id).filter(|id| !stays.contains(id)));
    }

    /// Adds the IDs that are stored in the file at `path`. A missing file is not an error.
    pub(crate) fn load(&self, path: &Path) -> io::Result<()> {
        match std::fs::read_to_string(path) {
            // Invalid lines are ignored, because the other replicas report the IDs again.
            Ok(text) => self.add(text.lines().filter_map(|line| line.parse().ok())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Writes the file, one ID per line.
    pub(crate) fn save(&self, path: &Path) -> io::Result<()> {
        let text: String = self.all().iter().map(|id| format!("{id}\n")).collect();
        write_private(path, text.as_bytes())
    }

    /// Returns a receiver that is notified when an ID is added.
    pub(crate) fn watch(&self) -> watch::Receiver<BTreeSet<ReplicaId>> {
        self.ids.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::format::raft_types::Replica;

    fn group(ids: &[ReplicaId]) -> Membership {
        let replicas: BTreeMap<_, _> = ids.iter().map(|id| (*id, Replica::default())).collect();
        Membership::new(None, openraft::Membership::new(vec![ids.iter().copied().collect()], replicas))
    }

    #[test]
    fn removed_replicas_are_remembered() {
        let dir = tempfile::tempdir().unwrap();
        let removed = Removed::default();
        removed.changed(&group(&[1, 2, 3]), &group(&[1, 3, 4]));
        removed.changed(&group(&[1, 3, 4]), &group(&[1, 3, 4, 5]));
        removed.add([9]);
        assert_eq!(removed.all(), [2, 9]);
        let file = dir.path().join("removed");
        removed.save(&file).unwrap();
        let again = Removed::default();
        again.load(&file).unwrap();
        again.load(&dir.path().join("none")).unwrap();
        assert!(again.has(2) && again.has(9) && !again.has(1));
    }
}
