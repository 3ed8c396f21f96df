//! Direct connections to the addresses of other dataplanes: plain TCP without routing.

use std::collections::BTreeSet;

use super::envoy_builders::{original_dst_cluster, tcp_proxy};
use crate::envoy::core::TrafficDirection;
use crate::envoy::listener::Listener;
use crate::envoy::{BoolValue, socket_address};
use crate::names::DIRECT_ACCESS;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, ListenerResource, NetworkFilter, Origin, ResourceSet};

/// An inbound of another dataplane.
#[derive(Clone, Copy, Debug)]
pub struct PeerInbound<'a> {
    /// Label `kuma.io/service` of the dataplane.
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
    let services: BTreeSet<_> = services.iter().map(String::as_str).collect();
    let all = services.contains("*");
    let wanted = |service: Option<&str>| all || service.is_some_and(|s| services.contains(s));
    for peer in peers {
        if wanted(peer.service) && !taken.contains(&(peer.address, peer.port)) {
            set.add_listener(listener(peer.address, peer.port));
        }
    }
    set.add_cluster(ClusterResource::new(Origin::DirectAccess, original_dst_cluster(DIRECT_ACCESS)));
    set
}

fn listener(address: &str, port: u16) -> ListenerResource {
    let name = format!("{DIRECT_ACCESS}_{address}:{port}");
    let chain = Chain::of(vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, DIRECT_ACCESS)))]);
    let message = Listener {
        name,
        address: Some(socket_address(address, port)),
        traffic_direction: TrafficDirection::Outbound.into(),
        bind_to_port: Some(BoolValue { value: false }),
        ..Default::default()
    };
    ListenerResource::new(Origin::DirectAccess, Protocol::Tcp, message, vec![chain])
}
