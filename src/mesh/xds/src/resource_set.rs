//! The Envoy resources of one proxy before encoding. Each has a type, a name and an origin, so that
//! policies can find and edit it.

mod cluster;
mod http_filters;
mod listener;
mod origin;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use policy::permissions::PortPermissions;

pub use cluster::{ClusterResource, HTTP_OPTIONS};
pub use http_filters::{FilterStage, add_http_filter};
pub use listener::{
    Chain, HTTP_CONNECTION_MANAGER, ListenerResource, NetworkFilter, TCP_PROXY, route_config_mut, routes_mut,
};
pub use origin::Origin;

use crate::envoy::cluster::Cluster;
use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::envoy::listener::Listener;
use crate::envoy::tls::Secret;
use crate::names::{Kri, PASSTHROUGH_OUTBOUND};

/// The endpoints of a cluster. They are shared between proxies until a policy edits them.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointsResource {
    /// The generator or policy that made it.
    pub origin: Origin,
    /// The destination port that they belong to.
    pub destination: Option<Kri>,
    pub endpoints: Arc<ClusterLoadAssignment>,
}

impl EndpointsResource {
    /// The message for editing. It is copied first if it is shared.
    pub fn edit(&mut self) -> &mut ClusterLoadAssignment {
        Arc::make_mut(&mut self.endpoints)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct SecretResource {
    /// The generator or policy that made it.
    pub origin: Origin,
    pub secret: Secret,
}

/// The callers that a listener accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallerRules {
    /// The permissions for HTTP. Each filter chain applies its own protocol.
    pub permissions: PortPermissions,
    /// The domains whose certificates are accepted; `None` if SPIRE decides that.
    pub trust_domains: Option<BTreeSet<String>>,
}

/// The resources of one proxy. Adding a resource replaces one with the same name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ResourceSet {
    /// Listeners by name.
    pub listeners: BTreeMap<String, ListenerResource>,
    /// Clusters by name.
    pub clusters: BTreeMap<String, ClusterResource>,
    /// Endpoints by cluster name.
    pub endpoints: BTreeMap<String, EndpointsResource>,
    /// Secrets by name.
    pub secrets: BTreeMap<String, SecretResource>,
    /// The permissions that the RBAC filters of a listener enforce, by its name.
    pub callers: BTreeMap<String, CallerRules>,
}

/// The messages of one proxy, ordered by name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Messages {
    pub clusters: Vec<Cluster>,
    pub endpoints: Vec<Arc<ClusterLoadAssignment>>,
    pub listeners: Vec<Listener>,
    pub secrets: Vec<Secret>,
}

impl ResourceSet {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds or replaces a listener.
    pub fn add_listener(&mut self, listener: ListenerResource) {
        self.listeners.insert(listener.name().to_owned(), listener);
    }

    /// Adds or replaces a cluster.
    pub fn add_cluster(&mut self, cluster: ClusterResource) {
        self.clusters.insert(cluster.name().to_owned(), cluster);
    }

    /// Adds or replaces the endpoints of a cluster.
    pub fn add_endpoints(&mut self, endpoints: EndpointsResource) {
        self.endpoints.insert(endpoints.endpoints.cluster_name.clone(), endpoints);
    }

    /// Adds or replaces a secret.
    pub fn add_secret(&mut self, origin: Origin, secret: Secret) {
        self.secrets.insert(secret.name.clone(), SecretResource { origin, secret });
    }

    /// Adds all resources of `other`.
    pub fn append(&mut self, other: ResourceSet) {
        self.listeners.extend(other.listeners);
        self.clusters.extend(other.clusters);
        self.endpoints.extend(other.endpoints);
        self.secrets.extend(other.secrets);
        self.callers.extend(other.callers);
    }

    pub fn listeners_of(&self, origin: Origin) -> impl Iterator<Item = &ListenerResource> {
        self.listeners.values().filter(move |listener| listener.origin == origin)
    }

    /// The listeners of an origin, for editing.
    pub fn listeners_of_mut(&mut self, origin: Origin) -> impl Iterator<Item = &mut ListenerResource> {
        self.listeners.values_mut().filter(move |listener| listener.origin == origin)
    }

    pub fn clusters_of(&self, origin: Origin) -> impl Iterator<Item = &ClusterResource> {
        self.clusters.values().filter(move |cluster| cluster.origin == origin)
    }

    /// The clusters of an origin, for editing.
    pub fn clusters_of_mut(&mut self, origin: Origin) -> impl Iterator<Item = &mut ClusterResource> {
        self.clusters.values_mut().filter(move |cluster| cluster.origin == origin)
    }

    /// The outbound listeners, each with its destination port.
    pub fn outbound_listeners_mut(&mut self) -> impl Iterator<Item = (Kri, &mut ListenerResource)> {
        self.listeners_of_mut(Origin::Outbound).filter_map(|listener| Some((listener.destination.clone()?, listener)))
    }

    /// The outbound clusters, each with its destination port.
    pub fn outbound_clusters_mut(&mut self) -> impl Iterator<Item = (Kri, &mut ClusterResource)> {
        self.clusters_of_mut(Origin::Outbound).filter_map(|cluster| Some((cluster.destination.clone()?, cluster)))
    }

    /// The outbound clusters and those of a zone egress, each with its destination port.
    pub fn destination_clusters_mut(&mut self) -> impl Iterator<Item = (Kri, &mut ClusterResource)> {
        self.clusters
            .values_mut()
            .filter(|cluster| matches!(cluster.origin, Origin::Outbound | Origin::Egress))
            .filter_map(|cluster| Some((cluster.destination.clone()?, cluster)))
    }

    /// The listeners for calls that leave without an outbound: the outbound passthrough, and direct access.
    pub fn passthrough_listeners_mut(&mut self) -> impl Iterator<Item = &mut ListenerResource> {
        self.listeners.values_mut().filter(|listener| is_passthrough(listener.origin, listener.name()))
    }

    /// The clusters of these listeners.
    pub fn passthrough_clusters_mut(&mut self) -> impl Iterator<Item = &mut ClusterResource> {
        self.clusters.values_mut().filter(|cluster| is_passthrough(cluster.origin, cluster.name()))
    }

    /// The listeners of inbounds. The cluster of an inbound has the same name.
    pub fn inbound_listeners_mut(&mut self) -> impl Iterator<Item = &mut ListenerResource> {
        self.listeners_of_mut(Origin::Inbound)
    }

    /// The inbound listener with this address and port, of any origin.
    pub fn listener_at_mut(&mut self, address: &str, port: u16) -> Option<&mut ListenerResource> {
        self.listeners
            .values_mut()
            .find(|l| l.is_inbound_direction() && l.address().is_some_and(|(a, p)| a == address && p == port))
    }

    /// Packs all resources into plain messages.
    pub fn finish(self) -> Messages {
        Messages {
            clusters: self.clusters.into_values().map(ClusterResource::pack).collect(),
            endpoints: self.endpoints.into_values().map(|endpoints| endpoints.endpoints).collect(),
            listeners: self.listeners.into_values().map(ListenerResource::pack).collect(),
            secrets: self.secrets.into_values().map(|secret| secret.secret).collect(),
        }
    }
}

fn is_passthrough(origin: Origin, name: &str) -> bool {
    matches!(origin, Origin::MeshPassthrough | Origin::DirectAccess)
        || origin == Origin::Transparent && name.starts_with(PASSTHROUGH_OUTBOUND)
}

#[cfg(test)]
mod tests;
