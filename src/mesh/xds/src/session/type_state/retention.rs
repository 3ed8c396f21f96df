//! Delays the removal of clusters. A connection of a draining listener uses the old routes for one more request, and would get
//! a 503 without their cluster. No new connection reaches such a cluster, so its revision counts as answered.
//!
//! Endpoints are removed as usual: Envoy keeps the last ones for as long as it has the cluster.

use std::sync::Arc;

use super::TypeState;
use crate::names::is_service_in_mesh;
use crate::proxy_config::TypeConfig;
use crate::session::known_versions::ProxyHas;

/// Limits the memory of a proxy whose services come and go quickly. Further clusters are removed at once.
const RETAINED_LEN_MAX: usize = 256;

/// After this many ticks a cluster is removed. The first one can come at once, so this covers the default drain time of 30 seconds.
/// With a longer drain time, a connection that stays idle for longer gets one 503.
const TICKS: u8 = 5;

impl TypeState {
    /// Retains the needed clusters that only `former` has. A cluster that is rejected or may be warming would delay others.
    pub(in crate::session) fn retain_removed(
        &mut self,
        former: &TypeConfig,
        config: &TypeConfig,
        is_needed: impl Fn(&str) -> bool,
    ) {
        self.retained.retain(|name, _| config.get(name).is_none());
        let unanswered = self.in_flight.upserted();
        let names = self.known.differences().keys();
        let removed = names.filter(|name| config.get(name).is_none() && former.get(name).is_some());
        let usable =
            removed.filter(|name| is_needed(name) && !self.rejected.contains_key(*name) && !unanswered.contains(name));
        let room = RETAINED_LEN_MAX - self.retained.len();
        self.retained.extend(usable.take(room).map(|name| (Arc::clone(name), TICKS)));
        self.difference = None;
    }

    /// Retains the clusters that the proxy brings from Kuma, whose routes use other names. Their versions are unknown.
    pub(in crate::session) fn retain_foreign(&mut self, config: &TypeConfig) {
        let foreign = self.known.differences().iter().filter(|(name, has)| {
            **has == ProxyHas::UnknownVersion && is_service_in_mesh(name) && config.get(name).is_none()
        });
        self.retained = foreign.take(RETAINED_LEN_MAX).map(|(name, _)| (Arc::clone(name), TICKS)).collect();
        self.difference = None;
    }

    pub(in crate::session) fn has_retained(&self) -> bool {
        !self.retained.is_empty()
    }

    pub(in crate::session) fn tick_retained(&mut self) {
        self.retained.values_mut().for_each(|ticks| *ticks -= 1);
        self.retained.retain(|_, ticks| *ticks > 0);
        self.difference = None;
    }
}
