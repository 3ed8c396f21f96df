//! What a proxy keeps for a while after it has left the configuration. [`Session::answered`] does not wait for its removal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{Offer, Session};
use crate::encode::extend_grants;
use crate::names::is_service_in_mesh;
use crate::proxy_config::ResourceType::{Cluster, Runtime};
use crate::proxy_config::{ProxyConfig, TypeConfig, VersionedResource};

/// The time between two calls of [`Session::tick_retained`].
pub const RETENTION_TICK: Duration = Duration::from_secs(10);

/// After this many ticks a runtime key is removed. The first one can come at once.
const GRANT_TICKS: u8 = 3;

/// The removed runtime keys of HTTP ports, with their remaining ticks.
///
/// A caller that has lost its permission gets 403 for its next request. Without its key it would get a reset instead. So the key
/// stays until its sidecar sends no new requests on that connection. Its removal then ends the streams that still run.
pub(super) type RevokedGrants = BTreeMap<String, u8>;

impl Session {
    /// From now on, the cluster of a service in the mesh stays for longer than the default drain time of its listeners.
    pub fn retain_clusters(&mut self) {
        self.retains_clusters = true;
    }

    /// Calls of an external service end at once. A request that waits for an authorization service would fail without its cluster.
    pub(super) fn retain_removed_clusters(&mut self, former: &ProxyConfig, clusters: &TypeConfig) {
        let retains_services = self.retains_clusters;
        let is_needed =
            |name: &str| retains_services && is_service_in_mesh(name) || former.authorizers.iter().any(|it| it == name);
        self.type_state(Cluster).retain_removed(former.resources(Cluster), clusters, is_needed);
    }

    /// Whether anything waits for [`Self::tick_retained`].
    pub fn has_retained(&self) -> bool {
        self.type_states[Cluster as usize].has_retained()
            || !self.revoked_grants.is_empty()
            || !self.renewals.hooks.is_empty()
    }

    /// A [`RETENTION_TICK`] has passed.
    pub fn tick_retained(&mut self) {
        self.type_state(Cluster).tick_retained();
        let has_expired = [count_down(&mut self.revoked_grants), count_down(&mut self.renewals.hooks)].contains(&true);
        match self.offer.clone().filter(|_| has_expired) {
            Some(Offer { revision, generated, .. }) => self.offer(revision, generated),
            None => self.settle(),
        }
    }

    /// The next configuration with the keys that it has lost recently.
    pub(super) fn with_revoked_grants(&mut self, config: Arc<ProxyConfig>) -> Arc<ProxyConfig> {
        if let Some(former) = self.offer.as_ref().filter(|former| former.config.grants != config.grants) {
            let [old, new] = [&former.config, &config].map(|config| {
                let of_http = config.grants().iter().filter(|chain| chain.is_http);
                of_http.flat_map(|chain| chain.callers.keys()).collect::<BTreeSet<_>>()
            });
            self.revoked_grants.extend(old.difference(&new).map(|key| (String::clone(key), GRANT_TICKS)));
            self.revoked_grants.retain(|key, _| !new.contains(key));
        }
        if self.revoked_grants.is_empty() { config } else { self.replace_runtime(&config) }
    }

    fn replace_runtime(&self, config: &ProxyConfig) -> Arc<ProxyConfig> {
        let layers = config.resources(Runtime).iter().map(|it| extend_grants(it.resource, self.revoked_grants.keys()));
        Arc::new(config.with(Runtime, layers.map(|layer| VersionedResource::new(Arc::new(layer))).collect()))
    }
}

/// Takes a tick from each entry, and returns whether any has expired.
fn count_down<K: Ord>(entries: &mut BTreeMap<K, u8>) -> bool {
    entries.values_mut().for_each(|ticks| *ticks -= 1);
    entries.extract_if(.., |_, ticks| *ticks == 0).count() > 0
}
