//! Reads the instances in the address table that Envoy has accepted, so that only addresses which Envoy knows are redirected.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::instances::KnownInstances;
use tokio::sync::watch;

use crate::cache::ConfigRecorder;

/// Publishes the table whenever it changes. Only changed shards are read.
#[derive(Default)]
pub struct AddressTableReader {
    /// By their addresses in memory.
    shards: Option<BTreeMap<usize, Bytes>>,
    known: watch::Sender<Option<KnownInstances>>,
}

impl AddressTableReader {
    /// The table is `None` until Envoy has a complete configuration.
    pub fn subscribe(&self) -> watch::Receiver<Option<KnownInstances>> {
        self.known.subscribe()
    }

    /// Does nothing without a subscriber.
    pub(crate) fn update(&mut self, recorder: &ConfigRecorder) {
        if self.known.is_closed() || self.shards.is_none() && !recorder.is_complete() {
            return;
        }
        // An unchanged shard keeps its place in memory, because `shards` refers to it.
        let current = BTreeMap::from_iter(recorder.list_address_shards().map(|it| (it.as_ptr().addr(), it.clone())));
        let previous = self.shards.take();
        if previous.as_ref().is_none_or(|previous| !previous.keys().eq(current.keys())) {
            let previous = previous.unwrap_or_default();
            let [removed, added] = [(&previous, &current), (&current, &previous)].map(|(own, other)| {
                let mut known = KnownInstances::default();
                let changed = own.iter().filter(|(address, _)| !other.contains_key(address));
                changed.for_each(|(_, shard)| known.read(&String::from_utf8_lossy(shard)));
                known
            });
            self.known.send_modify(|known| known.get_or_insert_default().replace(&removed, added));
        }
        self.shards = Some(current);
    }
}
