//! Notifies HDS streams and waiting requests when their Dataplanes change. All of them share a single watch on the store.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::Key;
use model::registry::DATAPLANE;
use store::{Event, KindFilter};
use tokio::sync::Notify;

use crate::context::SharedContext;

type Waiting = BTreeMap<Key, Vec<Arc<Notify>>>;

#[derive(Debug, Default)]
pub(crate) struct Watchers(Mutex<Waiting>);

impl Watchers {
    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Watches one Dataplane. Dropping the watcher unsubscribes it.
pub(super) struct Watcher {
    watchers: Arc<Watchers>,
    key: Key,
    changed: Arc<Notify>,
}

impl Watcher {
    pub(super) fn new(watchers: &Arc<Watchers>, key: Key) -> Self {
        let changed = Arc::new(Notify::new());
        watchers.waiting().entry(key.clone()).or_default().push(Arc::clone(&changed));
        Self { watchers: Arc::clone(watchers), key, changed }
    }

    /// Waits for a change of the Dataplane. Returns at once if the Dataplane has changed since the last call.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        let mut waiting = self.watchers.waiting();
        if let Some(others) = waiting.get_mut(&self.key) {
            others.retain(|other| !Arc::ptr_eq(other, &self.changed));
            if others.is_empty() {
                waiting.remove(&self.key);
            }
        }
    }
}

/// Watches the Dataplanes in the store until shutdown, and notifies the watchers of each changed Dataplane.
pub(crate) async fn follow(shared: Arc<SharedContext>, watchers: Arc<Watchers>) {
    let mut watch = shared.store.watch(None, KindFilter::Only(vec![DATAPLANE]));
    while let Some(Some(event)) = shared.draining.run_until_cancelled(watch.next()).await {
        let waiting = watchers.waiting();
        match event {
            Event::Snapshot(_) => waiting.values().flatten().for_each(|watcher| watcher.notify_one()),
            Event::Batch(batch) => {
                let concerned = batch.changes.iter().filter_map(|change| waiting.get(&change.key));
                concerned.flatten().for_each(|watcher| watcher.notify_one());
            }
        }
    }
}
