//! `sessionAffinity: ClientIP` of a Kubernetes Service: a consistent hash of the caller's address chooses the endpoint.
//!
//! Applications depend on it, so it replaces a load balancer that does not hash, such as one from a policy for the whole mesh.
//! The hash policies of a MeshLoadBalancingStrategy come first.

use std::collections::BTreeSet;

use model::Kri;

use crate::envoy::cluster::cluster::LbPolicy;
use crate::envoy::matcher::{RegexMatchAndSubstitute, RegexMatcher};
use crate::envoy::route::route_action::{HashPolicy, hash_policy};
use crate::envoy::tcp_proxy::{TcpProxy, tcp_proxy::ClusterSpecifier};
use crate::envoy::types;
use crate::policies::ProxyTraits;
use crate::policies::client_routes::forwarding;
use crate::policies::edit::clusters_of;
use crate::proxy_config::ProxyVariable;
use crate::resource_set::ResourceSet;

/// Edits the clusters of such services and the listeners that use them, on callers and on zone ingresses.
pub(crate) fn apply(has_affinity: impl Fn(&Kri) -> bool, proxy: &ProxyTraits<'_>, set: &mut ResourceSet) {
    let mut sticky = BTreeSet::new();
    for (name, resource) in &mut set.clusters {
        let port = set.endpoints.get(name).and_then(|endpoints| endpoints.destination.as_ref());
        if port.is_some_and(&has_affinity) {
            sticky.insert(name.as_str());
            if !matches!(resource.cluster.lb_policy(), LbPolicy::RingHash | LbPolicy::Maglev) {
                // Envoy's ring changes the entries of all endpoints with their number, which moves more callers.
                (resource.cluster.lb_policy, resource.cluster.lb_config) = (LbPolicy::Maglev.into(), None);
            }
        }
    }
    for listener in set.listeners.values_mut().filter(|_| !sticky.is_empty()) {
        for tcp in listener.tcp_proxies_mut().filter(|tcp| leads_to(tcp, &sticky)) {
            let source = types::hash_policy::PolicySpecifier::SourceIp(types::hash_policy::SourceIp {});
            tcp.hash_policy = vec![types::HashPolicy { policy_specifier: Some(source) }];
        }
        let routes = listener.routes_mut().filter(|route| clusters_of(route).iter().any(|name| sticky.contains(name)));
        for action in routes.filter_map(forwarding).filter(|action| action.hash_policy.is_empty()) {
            action.hash_policy.push(hash_of(proxy.value(ProxyVariable::Address)));
        }
    }
}

fn leads_to(proxy: &TcpProxy, clusters: &BTreeSet<&str>) -> bool {
    match &proxy.cluster_specifier {
        Some(ClusterSpecifier::Cluster(name)) => clusters.contains(name.as_str()),
        Some(ClusterSpecifier::WeightedClusters(all)) => all.clusters.iter().any(|it| clusters.contains(&*it.name)),
        None => false,
    }
}

/// Hashes a fixed text in place of a header that every request has. Envoy's `source_ip` would follow `X-Forwarded-For`.
fn hash_of(text: &str) -> HashPolicy {
    let pattern = Some(RegexMatcher { regex: "^.+$".to_owned(), ..Default::default() });
    let regex_rewrite = Some(RegexMatchAndSubstitute { pattern, substitution: text.to_owned() });
    let header = hash_policy::Header { header_name: ":method".to_owned(), regex_rewrite };
    HashPolicy { terminal: false, policy_specifier: Some(hash_policy::PolicySpecifier::Header(header)) }
}
