//! The Envoy listener of a port of a gateway.

use std::net::IpAddr;

use envoy_types::pb::envoy::config::rbac::v3::{principal::Identifier, rbac::Action};
use envoy_types::pb::envoy::extensions::filters::listener::proxy_protocol::v3::ProxyProtocol;
use model::kinds::mesh_gateway::{GatewayListener, hostname};

use super::buffers::{CLIENT_BUFFER_BYTES, limit_unsent_bytes};
use super::settings::match_addresses;
use crate::envoy::core::{TrafficDirection, address::Address};
use crate::envoy::listener::{FilterChainMatch, Listener, ListenerFilter, listener_filter::ConfigType};
use crate::envoy::network::rbac::v3::Rbac;
use crate::envoy::{UInt32Value, pack, socket_address};
use crate::generators::envoy_builders::tls_inspector;
use crate::generators::inbound::InboundListener;
use crate::names;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ListenerResource, NetworkFilter, Origin};

const ALL_IPV6: &str = "::";

/// A listener as policies see it. They find its rules by its hostname and port.
pub(crate) fn as_inbound(listener: &GatewayListener) -> InboundListener {
    InboundListener {
        section: listener.port.to_string(),
        address: listener.hostname().to_owned(),
        port: listener.port,
        workload_address: String::new(),
        workload_port: listener.port,
        protocol: if listener.is_http() { Protocol::Http } else { Protocol::Tcp },
    }
}

/// All addresses, because clients rarely use the one that the mesh does. A gateway with a loopback address stays private.
pub(crate) fn choose_bind_address(dataplane_address: &str, has_ipv6: bool) -> &str {
    match dataplane_address.parse::<IpAddr>() {
        Ok(address) if address.is_loopback() => dataplane_address,
        _ if has_ipv6 => ALL_IPV6,
        _ => "0.0.0.0",
    }
}

/// `first` is any listener of the port.
pub(crate) fn build_listener(bind_address: &str, first: &GatewayListener, chains: Vec<Chain>) -> ListenerResource {
    let mut address = socket_address(bind_address, first.port);
    if let Some(Address::SocketAddress(socket)) = &mut address.address {
        socket.ipv4_compat = bind_address == ALL_IPV6;
    }
    let proxy_protocol = first.proxy_protocol.then(|| ListenerFilter {
        name: "envoy.filters.listener.proxy_protocol".to_owned(),
        config_type: Some(ConfigType::TypedConfig(pack(&ProxyProtocol::default()))),
        ..Default::default()
    });
    let listener = Listener {
        name: names::gateway(first.port),
        stat_prefix: names::gateway(first.port),
        address: Some(address),
        traffic_direction: TrafficDirection::Inbound.into(),
        per_connection_buffer_limit_bytes: Some(UInt32Value { value: CLIENT_BUFFER_BYTES }),
        // Envoy replaces a socket whose options change, which resets the connections that it has not accepted yet.
        socket_options: vec![limit_unsent_bytes()],
        listener_filters: proxy_protocol.into_iter().chain(first.uses_tls().then(tls_inspector)).collect(),
        ..Default::default()
    };
    ListenerResource::new(Origin::Gateway, as_inbound(first).protocol, listener, chains)
}

/// The filter that closes the connections of other peers than `trustedProxies`, which could name any client in the PROXY protocol.
pub(crate) fn admit_trusted_proxies(listener: &GatewayListener) -> Option<NetworkFilter> {
    let proxies = Some(&listener.trusted_proxies).filter(|it| listener.proxy_protocol && !it.is_empty())?;
    let rules = Some(match_addresses(Action::Allow, "trusted_proxies", proxies, Identifier::DirectRemoteIp));
    let config = Rbac { rules, stat_prefix: "trusted_proxies.".to_owned(), ..Default::default() };
    Some(NetworkFilter::other("envoy.filters.network.rbac", pack(&config)))
}

/// Gives a chain the connections with this server name, unless another chain has a more specific one.
pub(crate) fn match_server_name(mut chain: Chain, name: &str) -> Chain {
    name.clone_into(&mut chain.chain.name);
    let matched = FilterChainMatch { server_names: vec![name.to_owned()], ..Default::default() };
    chain.chain.filter_chain_match = (name != hostname::ANY).then_some(matched);
    chain
}
