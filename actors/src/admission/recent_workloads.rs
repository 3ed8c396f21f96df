//! Limits how many workloads one proxy claims. Each leaves a MeshService behind, with listeners in all other proxies.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::proxy_id::ProxyId;

pub(super) const WORKLOADS_MAX: usize = 3;
/// By default, a generated MeshService outlives its Dataplanes by this time.
const PERIOD: Duration = Duration::from_secs(3600);

/// When each proxy last claimed each of its workloads at this replica. It counts by name and token id, so that a thief does not
/// keep out the proxy that has a new token.
#[derive(Debug, Default)]
pub(crate) struct RecentWorkloads(Mutex<BTreeMap<(ProxyId, String), Claims>>);

type Claims = BTreeMap<String, Instant>;

impl RecentWorkloads {
    /// Notes a claim; `false` if it is one too many.
    pub(super) fn claim(&self, id: &ProxyId, token_id: String, workload: &str) -> bool {
        let proxy = (id.clone(), token_id);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !all.contains_key(&proxy) && all.len().is_power_of_two() {
            all.retain(|_, claims| claims.values().any(|at| at.elapsed() < PERIOD));
        }
        let claims = all.entry(proxy).or_default();
        claims.retain(|other, at| other != workload && at.elapsed() < PERIOD);
        let has_room = claims.len() < WORKLOADS_MAX;
        if has_room {
            claims.insert(workload.to_owned(), Instant::now());
        }
        has_room
    }
}
