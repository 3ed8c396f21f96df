//! Backends of routes and their clusters, for MeshHTTPRoute and MeshTCPRoute.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::target_ref::BackendRef;
use model::registry::MESH_SERVICE;
use model::{Unapplied, UnappliedReason};
use policy::ResourceRule;
use serde::de::DeserializeOwned;

use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::generators::outbound::{self, DestinationPort, OutboundListener, OutboundTraits, Split};
use crate::generators::tls::TlsIdentity;
use crate::names::Kri;
use crate::resource_set::{EndpointsResource, Origin, ResourceSet};
use crate::view::MeshView;

/// The destinations that routes can refer to.
pub trait Destinations {
    /// A port of a destination. The section may be its name or number, or empty if there is only one
    /// port.
    fn port(&self, kri: &Kri) -> Option<DestinationPort>;

    /// Resolves a backend of a route in `namespace` for calls to `called`. The section is kept as written; for a
    /// MeshService without one it is its only port, if it has a single one.
    fn resolve(&self, namespace: &str, called: &Kri, backend: &BackendRef) -> Option<Kri>;

    /// The endpoints of a destination port for the cluster `cluster`.
    fn load_assignment(&self, cluster: &str, destination: &Kri) -> Arc<ClusterLoadAssignment>;
}

impl Destinations for MeshView {
    fn port(&self, kri: &Kri) -> Option<DestinationPort> {
        Some(MeshView::port(self, kri)?.port.clone())
    }

    fn resolve(&self, namespace: &str, called: &Kri, backend: &BackendRef) -> Option<Kri> {
        let kri = self
            .settings()
            .referrer(namespace, Some(called))
            .resolve(backend, self.policies().destinations())
            .ok()?
            .kri;
        let only_port = MeshView::port(self, &kri).filter(|_| kri.kind == MESH_SERVICE && kri.section.is_empty());
        Some(only_port.map_or(kri, |port| port.port.kri.clone()))
    }

    fn load_assignment(&self, cluster: &str, destination: &Kri) -> Arc<ClusterLoadAssignment> {
        let endpoints = MeshView::port(self, destination).map(|port| port.endpoints.endpoints.as_slice());
        Arc::new(outbound::load_assignment(cluster, endpoints.unwrap_or_default()))
    }
}

/// Inputs for all outbounds of a proxy.
#[derive(Clone, Copy)]
pub struct OutboundInputs<'a> {
    pub outbounds: &'a [OutboundListener],
    pub traits: &'a OutboundTraits,
    /// The identity of the proxy; without one it uses plaintext.
    pub identity: Option<&'a TlsIdentity>,
    pub destinations: &'a dyn Destinations,
}

/// The clusters that the routes of a proxy use.
#[derive(Debug, Default)]
pub(super) struct Clusters(BTreeMap<Kri, DestinationPort>);

/// A resolved backend.
#[derive(Clone, Debug)]
pub(super) struct Backend {
    /// The destination, with the section as written.
    pub name: Kri,
    pub port: DestinationPort,
    pub weight: u32,
}

impl Backend {
    /// Resolves a backend; `None` when it does not exist.
    pub(super) fn resolve(
        destinations: &dyn Destinations,
        namespace: &str,
        called: &Kri,
        backend: &BackendRef,
    ) -> Option<Self> {
        let name = destinations.resolve(namespace, called, backend)?;
        let port = destinations.port(&name)?;
        Some(Self { name, port, weight: backend.weight })
    }
}

impl Clusters {
    /// The cluster name of a backend. The cluster is generated later.
    pub(super) fn cluster(&mut self, backend: &Backend) -> String {
        let name = backend.name.to_string();
        self.0.entry(backend.name.clone()).or_insert_with(|| backend.port.clone());
        name
    }

    /// A backend as a share of traffic.
    pub(super) fn split(&mut self, backend: &Backend) -> Split {
        Split { cluster: self.cluster(backend), weight: backend.weight, external: backend.port.is_external() }
    }

    /// Adds the clusters and their endpoints. A destination without a valid server name gets neither:
    /// endpoints without a cluster would block all endpoints of the proxy.
    pub(super) fn finish(self, inputs: &OutboundInputs<'_>, set: &mut ResourceSet) {
        for (name, port) in self.0 {
            let Ok(cluster) = outbound::cluster(&name, &port, inputs.identity) else { continue };
            set.add_endpoints(EndpointsResource {
                origin: Origin::Outbound,
                destination: Some(port.kri.clone()),
                endpoints: inputs.destinations.load_assignment(cluster.name(), &port.kri),
            });
            set.add_cluster(cluster);
        }
    }
}

/// Reads the merged conf of a route. If it is invalid, the policy with the highest precedence is
/// reported.
pub(super) fn read_conf<T>(rule: &ResourceRule, unapplied: &mut Vec<Unapplied>) -> Option<Arc<T>>
where
    T: DeserializeOwned + Send + Sync + 'static,
{
    let error = match rule.conf.typed() {
        Ok(conf) => return Some(conf),
        Err(error) => error.to_string(),
    };
    if let Some(origin) = rule.origin.last() {
        let problem = Unapplied {
            key: origin.policy.resource.key.clone(),
            reason: UnappliedReason::InvalidConfiguration,
            message: error,
        };
        if !unapplied.contains(&problem) {
            unapplied.push(problem);
        }
    }
    None
}
