//! How endpoints follow their clusters.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::{DeltaRequest, Offer, Session};
use crate::proxy_config::ResourceType::{Cluster, Endpoint};
use crate::proxy_config::{ContentHash, ProxyConfig, ProxyResource, TypeConfig};
use crate::wire_format::selects_by_labels;

impl Session {
    /// The next configuration with the endpoints of the removed clusters whose last update is unanswered. That update would otherwise
    /// end its warming without endpoints, and replace a cluster that the previous routes still use.
    pub(super) fn with_warming_endpoints(&mut self, config: Arc<ProxyConfig>) -> Arc<ProxyConfig> {
        let Some(former) = self.offer.clone() else { return config };
        let wanted = config.resources(Endpoint);
        let clusters = self.type_state(Cluster).in_flight();
        let new = BTreeSet::from_iter(clusters.list_new());
        let removed = clusters.upserted().into_iter().filter(|name| !new.contains(name) && wanted.get(name).is_none());
        let kept = Vec::from_iter(removed.filter_map(|name| former.resources(Endpoint).get(&name)));
        if kept.is_empty() {
            return config;
        }
        let all = TypeConfig::from_iter(wanted.iter().chain(kept).map(ProxyResource::versioned));
        Arc::new(config.with(Endpoint, all.with_values(wanted.values())))
    }

    /// A cluster warms until its endpoints arrive. If there are none, the proxy is told that they do not exist. In
    /// that case the cluster should be removed too, but the proxy may not have reported it: Envoy omits a cluster if
    /// it rejected others in the same response.
    pub(super) fn tell_of_missing_endpoints(&mut self, asked_for: &[Arc<str>]) {
        let Some(offer) = self.offer.clone() else { return };
        for name in asked_for.iter().filter(|name| offer.resources(Endpoint).get(name).is_none()) {
            if self.type_state(Endpoint).tell_missing(name) {
                self.type_state(Cluster).turns_up(name);
            }
        }
    }

    /// A new cluster waits for its endpoints, even if the proxy has them already: it may have received them before,
    /// together with a cluster that it rejected.
    pub(super) fn send_stale_endpoints_again(&mut self) {
        let endpoints = self.type_state(Endpoint);
        if endpoints.is_opened() {
            for cluster in std::mem::take(&mut self.stale_endpoints) {
                self.type_state(Endpoint).forget(&cluster);
            }
        }
    }

    /// Converts a version of endpoints to the one on the wire, or back. That one depends on the cluster that the proxy has. So if
    /// a stream ends between a cluster and its endpoints, the next stream finds that the endpoints differ.
    pub(super) fn toggle_cluster(&self, name: &str, endpoints: ContentHash) -> ContentHash {
        ContentHash(endpoints.0 ^ self.type_states[Cluster as usize].version(name).unwrap_or_default().0)
    }

    /// The request with versions of endpoints as configurations have them.
    pub(super) fn with_own_versions<'a>(&self, request: &'a DeltaRequest) -> Cow<'a, DeltaRequest> {
        let mut request = Cow::Borrowed(request);
        if request.ty == Endpoint && !request.initial_versions.is_empty() {
            for (name, version) in &mut request.to_mut().initial_versions {
                *version = version.map(|version| self.toggle_cluster(name, version));
            }
        }
        request
    }

    /// Endpoints have only the labels that their cluster reads. If both change, the old cluster may find no endpoint among the new
    /// ones, or use the wrong transport socket. So these wait until the new cluster is sent.
    pub(super) fn postpone_endpoints(&mut self, former: &Offer, next: &Offer) {
        for name in next.resources(Endpoint).differences(former.resources(Endpoint)) {
            let (Some(old), Some(new)) = (former.resources(Cluster).get(name), next.resources(Cluster).get(name))
            else {
                continue;
            };
            if old.version != new.version && [&old, &new].iter().any(|it| selects_by_labels(&it.resource.body.bytes()))
            {
                self.type_state(Endpoint).postpone(name);
            }
        }
    }

    /// Ends that wait for endpoints whose cluster was sent, or will not be sent.
    pub(super) fn release_endpoints(&mut self, offer: &Offer) {
        let [clusters, endpoints, ..] = &mut self.type_states;
        endpoints.release(|name| !clusters.is_unsent(name, offer.resources(Cluster)));
    }
}
