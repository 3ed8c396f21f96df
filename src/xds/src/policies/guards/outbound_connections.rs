//! Keeps one TCP service from taking all connections of its callers. A server can keep open what the application has closed.

use envoy_types::pb::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;

use super::limit_connections;
use crate::envoy::cluster::Cluster;
use crate::resource_set::{Origin, ResourceSet};

/// Envoy's default for both the connections and the waiting calls of a cluster.
const DEFAULT_LIMIT: u32 = 1024;

/// An outbound takes as many connections as its largest backend. Circuit breakers alone are not enough: they add up for the backends of
/// a route, and allow one more connection for each endpoint.
pub(crate) fn limit(set: &mut ResourceSet) {
    let outbounds = set.listeners.values_mut().filter(|listener| listener.origin == Origin::Outbound);
    for chain in outbounds.flat_map(|listener| &mut listener.chains) {
        let names = match chain.tcp_proxy_mut().and_then(|proxy| proxy.cluster_specifier.as_ref()) {
            Some(ClusterSpecifier::Cluster(name)) => vec![name],
            Some(ClusterSpecifier::WeightedClusters(list)) => {
                list.clusters.iter().map(|backend| &backend.name).collect()
            }
            None => continue,
        };
        let backends = names.into_iter().filter_map(|name| set.clusters.get(name.as_str()));
        if let Some(most) = backends.map(|backend| connections_max(&backend.cluster)).max() {
            limit_connections(chain, "outbound", most);
        }
    }
}

fn connections_max(cluster: &Cluster) -> u64 {
    let thresholds = cluster.circuit_breakers.as_ref().and_then(|breakers| breakers.thresholds.first());
    let limits = thresholds.map(|of| [of.max_connections, of.max_pending_requests]).unwrap_or_default();
    // Small limits are left to the circuit breaker, whose statistics users know.
    limits.iter().map(|limit| u64::from(limit.map_or(0, |limit| limit.value).max(DEFAULT_LIMIT))).sum()
}
