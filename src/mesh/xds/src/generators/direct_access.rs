//! Direct connections to the addresses of other dataplanes: plain TCP without routing.

use std::collections::BTreeSet;

use super::envoy_builders::{original_dst_cluster, tcp_proxy};
use crate::envoy::core::TrafficDirection;
use crate::envoy::listener::{FilterChainMatch, Listener, filter_chain_match::ConnectionSourceType};
use crate::envoy::{BoolValue, canonical_ip, socket_address};
use crate::names::DIRECT_ACCESS;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, ListenerResource, NetworkFilter, Origin, ResourceSet};

/// An inbound of another dataplane.
#[derive(Clone, Copy, Debug)]
pub struct PeerInbound<'a> {
    /// The name of the dataplane in `directAccessServices`.
    pub service: Option<&'a str>,
    /// Address of the inbound.
    pub address: &'a str,
    /// Port of the inbound.
    pub port: u16,
}

/// Listeners for inbounds of `peers` whose service is in `services` (`*` means all). Addresses of
/// existing outbounds are skipped.
pub fn generate<'a>(
    services: &[String],
    peers: impl IntoIterator<Item = PeerInbound<'a>>,
    taken: &BTreeSet<(&str, u16)>,
) -> ResourceSet {
    let mut set = ResourceSet::new();
    if services.is_empty() {
        return set;
    }
    let is_wanted = selector(services);
    // An IPv6 address can be written in many ways, and Envoy refuses a second listener for it.
    let mut taken: BTreeSet<_> = taken.iter().map(|(address, port)| (canonical_ip(address), *port)).collect();
    for peer in peers {
        if is_wanted(&peer) && taken.insert((canonical_ip(peer.address), peer.port)) {
            set.add_listener(listener(peer.address, peer.port));
        }
    }
    set.add_cluster(ClusterResource::new(Origin::DirectAccess, original_dst_cluster(DIRECT_ACCESS)));
    set
}

/// Says whether an inbound belongs to one of these services.
pub(crate) fn selector(services: &[String]) -> impl Fn(&PeerInbound<'_>) -> bool {
    let services: BTreeSet<_> = services.iter().map(String::as_str).collect();
    move |peer| services.contains("*") || peer.service.is_some_and(|service| services.contains(service))
}

/// A peer can name a second address of this machine. Envoy's own connection to it comes back to the listener, and is closed.
/// This is for listeners that choose their chains without a matcher, and misses a second address in the subnet of the first.
pub fn prevent_loops(set: &mut ResourceSet) {
    let source_type = ConnectionSourceType::SameIpOrLoopback.into();
    let listeners = set.listeners.values_mut().filter(|listener| listener.origin == Origin::DirectAccess);
    for listener in listeners.filter(|direct| direct.listener.filter_chain_matcher.is_none()) {
        let mut closing = Chain::from_filters(Vec::new());
        closing.chain.filter_chain_match = Some(FilterChainMatch { source_type, ..Default::default() });
        listener.chains.push(closing);
    }
}

fn listener(address: &str, port: u16) -> ListenerResource {
    let name = format!("{DIRECT_ACCESS}_{address}:{port}");
    let chain = Chain::from_filters(vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, DIRECT_ACCESS)))]);
    let message = Listener {
        name,
        address: Some(socket_address(address, port)),
        traffic_direction: TrafficDirection::Outbound.into(),
        bind_to_port: Some(BoolValue { value: false }),
        ..Default::default()
    };
    ListenerResource::new(Origin::DirectAccess, Protocol::Tcp, message, vec![chain])
}
