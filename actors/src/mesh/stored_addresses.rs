//! The last known IP addresses of a mesh's host names. The leader stores the addresses, so that a replica that starts during a
//! DNS outage can use them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use model::kinds::config::Record;
use model::registry::MESH;
use model::{Key, Labels};
use store::{CommitError, Event, Store, Txn};

/// The pause after a write, in which further changes are collected.
const WRITE_PAUSE: Duration = Duration::from_secs(2);
/// The pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// IP addresses by host name.
pub(super) type HostAddresses = BTreeMap<Arc<str>, Vec<IpAddr>>;

/// Reads and writes the Config resource that contains the addresses. Remembers the last version of that resource that the mesh
/// actor has seen.
pub(super) struct StoredAddresses {
    store: Arc<dyn Store>,
    mesh: Key,
    record: Record<HostAddresses>,
    version: Option<u64>,
}

impl StoredAddresses {
    pub(super) fn new(store: Arc<dyn Store>, mesh: &str) -> Self {
        let record = Record::named(format!("kuma-host-addresses.{mesh}"));
        Self { store, mesh: Key::global(MESH, mesh), record, version: None }
    }

    /// The stored addresses after these events; `None` if the events do not change them.
    pub(super) fn read(&mut self, events: &[Event]) -> Option<HostAddresses> {
        let key = self.record.key();
        let stored = events.iter().rev().find_map(|event| match event {
            Event::Snapshot(state) => Some(state.get(&key)),
            Event::Batch(batch) => batch.changes.iter().rfind(|it| it.key == key).map(|it| it.after.as_ref()),
        })?;
        self.version = stored.map(|stored| stored.meta.version);
        Some(stored.and_then(|it| self.record.decode(&it.spec)).unwrap_or_default())
    }

    /// Whether this replica is the leader. Replicas can get different answers from DNS, so only the leader writes.
    pub(super) fn is_writer(&self) -> bool {
        self.store.leadership().borrow().leads
    }

    /// Writes the addresses, provided that the Config resource has not changed since it was last read. The future resolves only
    /// after a pause, when the next write may start.
    pub(super) fn write(&self, addresses: &HostAddresses) -> impl Future<Output = ()> + use<> {
        let txn = match self.version {
            Some(version) => Txn::new().require_version(self.record.key(), version),
            None => Txn::new().require_absent(self.record.key()),
        };
        let spec = self.record.encode(addresses).expect("the keys are strings");
        let txn = txn.put_owned(self.record.key(), Labels::new(), spec, self.mesh.clone());
        let store = Arc::clone(&self.store);
        async move {
            let pause = match store.commit(txn).await {
                Ok(_) | Err(CommitError::Guard(_)) => WRITE_PAUSE,
                Err(error) => {
                    tracing::warn!(%error, "could not store the addresses of host names, will retry");
                    RETRY_PAUSE
                }
            };
            tokio::time::sleep(pause).await;
        }
    }
}
