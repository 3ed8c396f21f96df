//! Reacts to the removal of a replica from the group.

use std::sync::Arc;

use tokio::sync::watch;

use crate::format::raft_types::ReplicaId;
use crate::storage::data_dir::DataDir;
use crate::storage::removed::Removed;

/// Records removals on disk, and notices the removal of this replica. Clones share the state.
#[derive(Clone)]
pub(crate) struct Removal {
    id: ReplicaId,
    dir: Arc<DataDir>,
    /// Set when the group has removed this replica, which must then stop. The value is a message for the operator.
    expelled: watch::Sender<Option<String>>,
}

impl Removal {
    pub(crate) fn new(id: ReplicaId, dir: Arc<DataDir>) -> Self {
        Self { id, dir, expelled: watch::Sender::new(None) }
    }

    pub(crate) fn is_expelled(&self) -> bool {
        self.expelled.borrow().is_some()
    }

    /// Returns a receiver that gets a message for the operator when this replica is removed.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<String>> {
        self.expelled.subscribe()
    }

    /// Saves the list of removed replicas whenever it changes, and stops this replica if it is on the list.
    pub(crate) async fn persist_list(self, removed: Removed) {
        let mut changes = removed.watch();
        changes.mark_changed();
        while changes.changed().await.is_ok() {
            let is_expelled = changes.borrow_and_update().contains(&self.id);
            let ids = removed.clone();
            let file = self.dir.removed();
            let saved = tokio::task::spawn_blocking(move || ids.save(&file)).await;
            if let Ok(Err(error)) = saved {
                tracing::warn!(%error, "could not write the list of removed replicas");
            }
            if is_expelled {
                self.expel();
            }
        }
    }

    /// Stops this replica when it learns from a peer that it was removed from the group. Peers reject calls from a
    /// removed replica and state the reason, so this replica finds out no later than the next exchange of status
    /// reports.
    pub(crate) async fn stop_when_rejected(self, mut is_rejected: watch::Receiver<bool>) {
        if is_rejected.wait_for(|is_rejected| *is_rejected).await.is_ok() {
            self.expel();
        }
    }

    /// Records that this replica was removed from the group. The replica then starts no more elections, and
    /// [`crate::RaftStore::failed`] resolves, so that the process exits.
    fn expel(&self) {
        let id = self.id;
        if let Err(error) = self.dir.set_expelled(true) {
            tracing::error!(%error, "could not record in the data directory that this replica was removed");
        }
        let why = format!("replica {id} was removed from its group; to come back it must join with an empty directory");
        tracing::error!("{why}");
        self.expelled.send_replace(Some(why));
    }
}
