//! Limits the memory that the services of one namespace take in the Envoy of another. Counting their ports is not enough: the owner
//! multiplies each by its Pods and their labels, and by the routes and backends of his policies.
//!
//! The figures are in bytes, and estimated from the memory of Envoy 1.40.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Kri, registry};

use crate::proxy_config::{EncodedResource, PolicyFault};
use crate::view::{EndpointSet, MeshView, Namespace};

/// What a namespace may use for each port that it may have.
const ALLOWED_BYTES: usize = 256 << 10;
const LISTENER_BYTES: usize = 48 << 10;
const CLUSTER_BYTES: usize = 96 << 10;
/// Beside these, for each byte of an encoded listener or cluster.
const ENCODED_FACTOR: usize = 10;
const ENDPOINT_BYTES: usize = 12 << 10;
const TAG_BYTES: usize = 1536;

/// Counts the outbounds of one proxy, by the namespace of the service that is called.
pub(super) struct NamespaceMemory<'a> {
    view: &'a MeshView,
    /// This one has no limit.
    own: Option<&'a Namespace>,
    used: BTreeMap<Namespace, Used>,
    /// Namespaces with an outbound that did not fit. None of their later ones is generated.
    pub(super) exceeded: BTreeSet<Namespace>,
    pub(super) faults: Vec<PolicyFault>,
}

#[derive(Default)]
struct Used {
    bytes: usize,
    /// The routes of several outbounds can lead to one cluster.
    clusters: BTreeSet<Arc<str>>,
}

impl<'a> NamespaceMemory<'a> {
    pub(super) fn new(view: &'a MeshView, own: Option<&'a Namespace>) -> Self {
        Self { view, own, used: BTreeMap::new(), exceeded: BTreeSet::new(), faults: Vec::new() }
    }

    /// Whether the namespace of a destination has exceeded its limit.
    pub(super) fn is_exceeded(&self, destination: &Kri) -> bool {
        !self.exceeded.is_empty()
            && self.limited(destination).is_some_and(|(namespace, _)| self.exceeded.contains(&namespace))
    }

    /// Counts the resources of the outbound to a destination, and says whether they fit. Each cluster comes with the destination of its
    /// endpoints.
    pub(super) fn add(
        &mut self,
        destination: &Kri,
        listeners: &[Arc<EncodedResource>],
        clusters: &[(Arc<EncodedResource>, Option<Kri>)],
    ) -> bool {
        let Some((namespace, limit)) = self.limited(destination) else { return true };
        let used = self.used.entry(namespace.clone()).or_default();
        used.bytes +=
            listeners.iter().map(|listener| LISTENER_BYTES + ENCODED_FACTOR * listener.body.len()).sum::<usize>();
        for (cluster, backend) in clusters.iter().filter(|(cluster, _)| used.clusters.insert(Arc::clone(&cluster.name)))
        {
            let port = backend.as_ref().and_then(|backend| self.view.port(backend));
            used.bytes +=
                CLUSTER_BYTES + ENCODED_FACTOR * cluster.body.len() + port.map_or(0, |port| bytes_of(&port.endpoints));
        }
        if used.bytes <= limit {
            return true;
        }
        self.exceeded.insert(namespace);
        if let Some(service) = self.view.destination(destination) {
            let message = format!(
                "MeshService {} and maybe others are left out, because their namespace would need more than {} MiB in this Envoy: \
                 name fewer services in reachableBackends, or raise policies.maxPortsPerNamespace",
                service.key.name,
                limit >> 20
            );
            self.faults.push(PolicyFault { key: service.key.clone(), message });
        }
        false
    }

    /// The namespace that a destination counts for, and its limit in bytes.
    fn limited(&self, destination: &Kri) -> Option<(Namespace, usize)> {
        let ports = self.view.settings().ports_of_namespace_max?;
        let namespace = self.view.namespace_of(destination).filter(|_| destination.kind == registry::MESH_SERVICE)?;
        (Some(&namespace) != self.own).then(|| (namespace, ports.get().saturating_mul(ALLOWED_BYTES)))
    }
}

fn bytes_of(set: &EndpointSet) -> usize {
    set.endpoints.len() * ENDPOINT_BYTES + set.tag_count * TAG_BYTES
}
