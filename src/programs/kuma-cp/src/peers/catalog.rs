//! The catalog of replicas: one Config for each, which it rewrites as a heartbeat.

use std::collections::BTreeMap;

use anyhow::Result;
use model::kinds::config::Record;
use model::registry::CONFIG;
use model::{Key, Resource};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use store::{Change, State, Store, Txn};

const PREFIX: &str = "cp-replica-";

/// An entry expires after this many heartbeats of another replica without one of its own.
const MISSED_HEARTBEATS_MAX: u32 = 6;

/// A replica in the catalog.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    /// `host:port` of its server.
    pub(super) address: String,
    /// The time of its last heartbeat. It is only compared for equality, so clocks may differ.
    heartbeat: String,
}

/// The id of the replica at an address. One that restarts there replaces its former entry.
pub(super) fn id(address: &str) -> u64 {
    Sha256::digest(address).iter().take(6).fold(0, |id, byte| id << 8 | u64::from(*byte))
}

pub(super) fn record(address: &str) -> Record<Entry> {
    Record::named(format!("{PREFIX}{}", id(address)))
}

/// Whether a replica has joined or left.
pub(crate) fn changes_members(Change { key, before, after }: &Change) -> bool {
    key.kind == CONFIG && key.name.starts_with(PREFIX) && before.is_some() != after.is_some()
}

/// All replicas, with the resources that hold them.
pub(super) fn entries(state: &State) -> impl Iterator<Item = (Entry, &Resource)> {
    let stored = state.list_kind(CONFIG).filter(|config| config.key.name.starts_with(PREFIX));
    stored.filter_map(|config| Some((Record::<Entry>::parse(config)?, &**config)))
}

/// Adds the replica at this address, or renews its entry.
pub(super) async fn heartbeat(store: &dyn Store, address: &str) -> Result<()> {
    let entry = Entry { address: address.to_owned(), heartbeat: clock::now().to_string() };
    store.commit(Txn::new().put_record(&record(address), &entry)?).await?;
    Ok(())
}

/// For each entry, its last heartbeat and how often that was seen again.
#[derive(Debug, Default)]
pub(super) struct MissedHeartbeats(BTreeMap<Key, (String, u32)>);

impl MissedHeartbeats {
    /// The addresses of expired entries, each with the transaction that removes it. Call it only after a successful
    /// heartbeat, so that nothing expires while the store is down.
    pub(super) fn expired(&mut self, state: &State) -> Vec<(String, Txn)> {
        let before = std::mem::take(&mut self.0);
        let mut expired = Vec::new();
        for (Entry { address, heartbeat }, Resource { key, meta, .. }) in entries(state) {
            let missed = before.get(key).filter(|(last, _)| *last == heartbeat).map_or(0, |(_, missed)| missed + 1);
            if missed >= MISSED_HEARTBEATS_MAX {
                expired.push((address, Txn::new().require_version(key.clone(), meta.version).delete(key.clone())));
            }
            self.0.insert(key.clone(), (heartbeat, missed));
        }
        expired
    }
}
