//! Reads the instances in the address table that Envoy has accepted, so that only addresses which Envoy knows are redirected.

use bytes::Bytes;
use model::instances::KnownInstances;
use tokio::sync::watch;

use crate::cache::ConfigRecorder;

/// Publishes the table whenever it changes.
#[derive(Default)]
pub struct AddressTableReader {
    shards: Option<Vec<Bytes>>,
    known: watch::Sender<Option<KnownInstances>>,
}

impl AddressTableReader {
    /// The table is `None` until Envoy has a complete configuration.
    pub fn subscribe(&self) -> watch::Receiver<Option<KnownInstances>> {
        self.known.subscribe()
    }

    /// Does nothing without a subscriber.
    pub(crate) fn update(&mut self, recorder: &ConfigRecorder) {
        // An unchanged shard keeps its place in memory, because `shards` refers to it.
        let is_same = |shards: &Vec<Bytes>| {
            shards.iter().map(|shard| shard.as_ptr()).eq(recorder.list_address_shards().map(|shard| shard.as_ptr()))
        };
        if self.known.is_closed() || self.shards.as_ref().map_or_else(|| !recorder.is_complete(), is_same) {
            return;
        }
        let mut known = KnownInstances::default();
        for shard in self.shards.insert(recorder.list_address_shards().cloned().collect()) {
            known.read(&String::from_utf8_lossy(shard));
        }
        self.known.send_replace(Some(known));
    }
}
