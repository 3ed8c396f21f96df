//! Chooses the inbounds of other proxies for which `directAccessServices` makes listeners.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::address::is_remote;
use model::labels::{NAMESPACE, WORKLOAD};

use crate::envoy::canonical_ip;
use crate::generators::dataplane::peer_inbounds;
use crate::generators::direct_access::{self, PeerInbound};
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::PolicyFault;
use crate::resource_set::ResourceSet;

/// Label with the service of a dataplane.
const SERVICE: &str = "kuma.io/service";
/// A listener takes about 48 KiB in Envoy 1.40, and all together may have an eighth of its memory.
const MEMORY_PER_LISTENER: usize = 8 * (48 << 10);
/// For a proxy that does not report its memory.
const LISTENERS_MAX: usize = 4096;

impl ProxyContext<'_> {
    pub(super) fn direct_access(&self, faults: &mut Vec<PolicyFault>) -> ResourceSet {
        let redirection = self.entry.spec.networking.as_ref().and_then(|n| n.transparent_proxying.as_ref());
        let services = redirection.map(|r| r.direct_access_services.as_slice()).unwrap_or_default();
        if !self.is_transparent || services.is_empty() {
            return ResourceSet::new();
        }
        let mut peers = self.peers_in_turns(services);
        let limit = self.inputs.metadata.usable_memory().map_or(LISTENERS_MAX, |bytes| bytes / MEMORY_PER_LISTENER);
        if peers.len() > limit && self.view.settings().ports_of_namespace_max.is_some() {
            peers.sort_by_key(|(turn, _)| *turn);
            peers.truncate(limit);
            faults.push(self.fault(format!(
                "directAccessServices selects more than {limit} ports of other proxies, and the rest takes the passthrough: \
                 name fewer services, or give the proxy more memory"
            )));
        }
        let taken = self.outbounds.list.iter().map(|outbound| (outbound.address.as_str(), outbound.port)).collect();
        direct_access::generate(services, peers.into_iter().map(|(_, peer)| peer), &taken)
    }

    /// The inbounds of these services, each with its number among those of its namespace or, without one, of its workload.
    fn peers_in_turns(&self, services: &[String]) -> Vec<(usize, PeerInbound<'_>)> {
        // Peers choose their addresses. A listener for an address of this proxy would let plain text in.
        let own: Vec<_> = self.view.own_addresses(self.entry).into_iter().filter_map(canonical_ip).collect();
        // Clouds serve the credentials of a machine at an address that a MeshPassthrough may forbid.
        let is_elsewhere = |ip: IpAddr| is_remote(ip) && !own.contains(&ip);
        // The listener for an IPv4 address that is written as IPv6 would get no connection, and displace the one that does.
        let is_usable = |ip: IpAddr| ip == ip.to_canonical() && is_elsewhere(ip);
        let (is_wanted, mut counts, mut peers) = (direct_access::selector(services), BTreeMap::new(), Vec::new());
        for other in self.view.dataplanes().filter(|other| *other.name() != self.inputs.dataplane) {
            let owner = other.resource.label(NAMESPACE).or_else(|| other.resource.label(WORKLOAD));
            let count = counts.entry(owner).or_insert(0);
            let inbounds = peer_inbounds(&other.spec, other.labels.get(SERVICE).map(String::as_str));
            for peer in inbounds.filter(|peer| is_wanted(peer) && peer.address.parse().is_ok_and(is_usable)) {
                peers.push((*count, peer));
                *count += 1;
            }
        }
        peers
    }
}
