//! Reacts to the removal of a replica from the group.

use crate::RaftStore;

impl RaftStore {
    /// Saves the list of removed replicas whenever it changes, and stops this replica if it is on the list.
    pub(crate) async fn persist_removed_replicas(self) {
        let mut removed = self.removed().watch();
        removed.mark_changed();
        while removed.changed().await.is_ok() {
            let is_expelled = removed.borrow_and_update().contains(&self.id());
            let ids = self.removed().clone();
            let file = self.dir().removed();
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
    pub(crate) async fn stop_when_removed(self) {
        let Some(mut removed) = self.removed_by_peer() else { return };
        if removed.wait_for(|removed| *removed).await.is_ok() {
            self.expel();
        }
    }

    /// Records that this replica was removed from the group. The replica then starts no more elections, and
    /// [`RaftStore::failed`] resolves, so that the process exits.
    fn expel(&self) {
        let id = self.id();
        if let Err(error) = self.dir().set_expelled(true) {
            tracing::error!(%error, "could not record in the data directory that this replica was removed");
        }
        let why = format!("replica {id} was removed from its group; to come back it must join with an empty directory");
        tracing::error!("{why}");
        self.set_expelled(why);
    }
}
