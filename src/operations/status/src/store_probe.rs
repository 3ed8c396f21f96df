//! Finds out whether this replica still receives changes. To a stream, a replica that is cut off looks like a quiet one.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use model::Key;
use store::Store;
use tokio::sync::watch;

/// The pause between two reads. All streams of a replica share them.
const INTERVAL: Duration = Duration::from_secs(1);
/// A read that takes longer has failed. An election takes less.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Whether the last read has succeeded; `None` during the first one.
pub type Reachability = watch::Receiver<Option<bool>>;

/// Reads from the quorum, the database or Kubernetes while somebody holds the result. Clones share it.
#[derive(Clone, Default)]
pub struct StoreProbe(Arc<Mutex<Weak<Reachability>>>);

impl StoreProbe {
    /// Returns when there is a result. `key` is the resource to read.
    pub async fn subscribe(&self, store: &Arc<dyn Store>, key: Key) -> Arc<Reachability> {
        let shared = self.start(store, key);
        drop(Reachability::clone(&shared).wait_for(Option::is_some).await);
        shared
    }

    fn start(&self, store: &Arc<dyn Store>, key: Key) -> Arc<Reachability> {
        let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(shared) = running.upgrade() {
            return shared;
        }
        let (sender, receiver) = watch::channel(None);
        let shared = Arc::new(receiver);
        *running = Arc::downgrade(&shared);
        tokio::spawn(probe(Arc::clone(store), key, sender, Arc::clone(&shared)));
        shared
    }
}

/// It holds the result itself until its pause is over, so short streams cause no additional reads.
async fn probe(store: Arc<dyn Store>, key: Key, sender: watch::Sender<Option<bool>>, mut shared: Arc<Reachability>) {
    loop {
        let is_reachable = matches!(tokio::time::timeout(TIMEOUT, store.consistent_for(&key)).await, Ok(Ok(_)));
        sender.send_replace(Some(is_reachable));
        tokio::time::sleep(INTERVAL).await;
        let Err(still_used) = Arc::try_unwrap(shared) else { return };
        shared = still_used;
    }
}
