//! The proxies whose Dataplanes were deleted because they stayed offline. Nobody has seen them stop, so they may still be calling.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::kinds::config::Record;
use crate::registry::CONFIG;
use crate::{Key, Timestamp};

/// The name of the record, without that of the mesh.
const RECORD: &str = "kuma-lost-proxies-";

/// Keeps the record small. The proxies that stay in it expire later than those that leave, so no wait ends earlier.
const LEN_MAX: usize = 1000;

/// The lost proxies of one mesh in one zone, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostProxies(pub BTreeMap<String, LostProxy>);

/// What is left of a lost proxy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LostProxy {
    /// When its certificate expires.
    pub expires_at: Timestamp,
    /// The ID of the token with which it had registered; empty if a user had stored its Dataplane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub token_id: String,
}

impl LostProxies {
    pub fn record(mesh: &str) -> Record<Self> {
        Record::named(format!("{RECORD}{mesh}"))
    }

    /// The mesh of such a record; `None` for all other resources.
    pub fn find_mesh(record: &Key) -> Option<&str> {
        record.name.strip_prefix(RECORD).filter(|_| record.kind == CONFIG)
    }

    /// Forgets the proxies whose certificates have expired, and those beyond the limit.
    pub fn prune(&mut self, now: Timestamp) {
        let mut kept = Vec::from_iter(std::mem::take(&mut self.0).into_iter().filter(|(_, it)| it.expires_at > now));
        kept.sort_by_key(|(_, proxy)| proxy.expires_at);
        self.0 = kept.into_iter().rev().take(LEN_MAX).collect();
    }
}
