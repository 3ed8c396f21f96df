//! Limits how many workloads one proxy claims. Each leaves a MeshService behind, with listeners in all other proxies.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::proxy_id::ProxyId;

pub(super) const WORKLOADS_MAX: usize = 3;
/// By default, a generated MeshService outlives its Dataplanes by this time.
const PERIOD: Duration = Duration::from_secs(3600);

/// When each proxy last claimed each of its workloads at this replica.
#[derive(Debug, Default)]
pub(crate) struct RecentWorkloads(Mutex<BTreeMap<ProxyId, BTreeMap<String, Instant>>>);

impl RecentWorkloads {
    /// Notes a claim; `false` if it is one too many.
    pub(super) fn claim(&self, id: &ProxyId, workload: &str) -> bool {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !all.contains_key(id) && all.len().is_power_of_two() {
            all.retain(|_, claims| claims.values().any(|at| at.elapsed() < PERIOD));
        }
        let claims = all.entry(id.clone()).or_default();
        claims.retain(|other, at| other != workload && at.elapsed() < PERIOD);
        let has_room = claims.len() < WORKLOADS_MAX;
        if has_room {
            claims.insert(workload.to_owned(), Instant::now());
        }
        has_room
    }
}
