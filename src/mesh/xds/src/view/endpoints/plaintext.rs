//! The endpoints that have no sidecar. Callers in this zone reach them in plaintext, unless the operator forbids it.
//!
//! Only an explicit mark makes an endpoint one of them. Whatever is unknown or late means mTLS.

use std::net::IpAddr;
use std::sync::Arc;

use model::kinds::mesh_service::{EndpointState, PodEndpoint};
use model::labels::{MESH, NAMESPACE, ZONE};
use model::registry::MESH_TLS;
use policy::Policy;
use policy::selection::plaintext::forbidding_policy;

use super::{EndpointSet, ServiceInstances};
use crate::generators::outbound::{Endpoint, Locality, PLAINTEXT_TAG};
use crate::view::destinations::Port;

impl<'a> ServiceInstances<'a, '_> {
    /// The Pods of the service that have no sidecar on some port, in any state, or the machines that it lists.
    pub(in crate::view) fn pods_without_sidecar(&self) -> impl Iterator<Item = &'a PodEndpoint> + use<'a> {
        self.listed.into_iter().flat_map(|listed| &listed.pods).filter(|pod| pod.without_sidecar)
    }

    /// The MeshTLS that forbids calls to these Pods; `None` also if there are no such Pods.
    pub(in crate::view) fn plaintext_forbidden_by(&self) -> Option<&'a Policy> {
        self.pods_without_sidecar().next()?;
        forbidding_policy(self.view.policies.for_kind(MESH_TLS)?, &self.view.settings.zone, &self.service.kri.namespace)
    }

    /// The Pods or machines behind a port that may be called in plaintext, in any state, each with its own port.
    pub(in crate::view) fn plaintext_pods(&self, port: &Port) -> Vec<(&'a PodEndpoint, u16)> {
        let listed = self.listed.filter(|_| self.plaintext_forbidden_by().is_none());
        if listed.is_some() && self.listed_machines().is_some() {
            return self.list_plaintext_machines(port);
        }
        let pods = listed.into_iter().flat_map(|listed| listed.list_for_port(&port.section));
        pods.filter(|(pod, port)| pod.without_sidecar && !self.has_got_sidecar(pod, *port)).collect()
    }

    /// Whether the list is outdated: a Pod with a sidecar has the address, for example after the node has restarted.
    /// The Pod's own Dataplane has no inbound for an excluded port.
    fn has_got_sidecar(&self, pod: &PodEndpoint, port: u16) -> bool {
        self.view.dataplanes.pods_at(&pod.address).any(|entry| {
            *entry.resource.key.name != *pod.name || entry.spec.inbounds().iter().any(|it| it.port == u32::from(port))
        })
    }

    /// Adds the Pods and machines that get calls to the endpoints with `sidecars`.
    pub(super) fn with_plaintext_endpoints(&self, port: &Port, sidecars: &Arc<EndpointSet>) -> Arc<EndpointSet> {
        let pods = self.plaintext_endpoints(port);
        let Some(state) = pods.first().and_then(|_| self.called_state(port)) else {
            return Arc::clone(sidecars);
        };
        let called = pods.into_iter().filter(|(pod, _)| pod.state == state).map(|(_, endpoint)| endpoint);
        EndpointSet::new(sidecars.endpoints.iter().cloned().chain(called).collect(), &self.view.settings)
    }

    /// [`Self::plaintext_pods`] with their endpoints.
    pub(super) fn plaintext_endpoints(&self, port: &Port) -> Vec<(&'a PodEndpoint, Endpoint)> {
        let zone = &*self.service.kri.zone;
        let tags = [PLAINTEXT_TAG, (MESH, &*self.view.mesh), (ZONE, zone), (NAMESPACE, &*self.service.kri.namespace)];
        let mut tags = model::Labels::from(tags.map(|(key, value)| (key.to_owned(), value.to_owned())));
        tags.retain(|key, value| key != NAMESPACE || !value.is_empty());
        let endpoint = |pod: &PodEndpoint, port| Endpoint {
            address: pod.address.clone(),
            port,
            weight: 1,
            is_last_resort: pod.state == EndpointState::Terminating,
            tags: tags.clone(),
            locality: (!zone.is_empty()).then(|| Locality { zone: zone.to_owned(), ..Locality::default() }),
        };
        let pods = self.plaintext_pods(port).into_iter().filter(|(pod, _)| pod.address.parse::<IpAddr>().is_ok());
        pods.map(|(pod, port)| (pod, endpoint(pod, port))).collect()
    }
}

#[cfg(test)]
mod tests;
