//! Passthrough of redirected connections that match no inbound or outbound.

use std::collections::BTreeSet;

use super::envoy_builders::{bind_to_passthrough_source, original_dst_cluster, tcp_proxy};
use crate::envoy::cluster::Cluster;
use crate::envoy::cluster::cluster::{ClusterDiscoveryType, DiscoveryType};
use crate::envoy::core::TrafficDirection;
use crate::envoy::listener::{FilterChain, FilterChainMatch, Listener};
use crate::envoy::{BoolValue, UInt32Value, seconds, socket_address};
use crate::names::{NO_DESTINATION_INBOUND, passthrough_inbound, passthrough_outbound};
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, ListenerResource, NetworkFilter, Origin, ResourceSet};

/// The port of inbounds without a service.
pub const NO_SERVICE_PORT: u16 = 49151;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum IpFamily {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

impl IpFamily {
    pub(crate) const fn version(self) -> u8 {
        match self {
            Self::V4 => 4,
            Self::V6 => 6,
        }
    }

    const fn any_address(self) -> &'static str {
        match self {
            Self::V4 => "0.0.0.0",
            Self::V6 => "::",
        }
    }
}

/// Inputs of the generator.
#[derive(Clone, Debug, Hash)]
pub struct TransparentProxyInputs {
    /// Port for redirected inbound connections; 0 disables it.
    pub redirect_port_inbound: u16,
    /// Port for redirected outbound connections; 0 disables it.
    pub redirect_port_outbound: u16,
    /// Whether IPv6 is redirected as well.
    pub ipv6: bool,
    /// The only ports that accept inbound passthrough; `None` means all.
    pub strict_inbound_ports: Option<BTreeSet<u16>>,
}

/// The passthrough resources; none without outbound redirection.
pub fn generate(inputs: &TransparentProxyInputs) -> ResourceSet {
    let mut set = ResourceSet::new();
    if inputs.redirect_port_outbound == 0 {
        return set;
    }
    set.add_cluster(ClusterResource::new(Origin::Transparent, no_destination_cluster()));
    let families: &[IpFamily] = if inputs.ipv6 { &[IpFamily::V4, IpFamily::V6] } else { &[IpFamily::V4] };
    for &family in families {
        let outbound = original_dst_cluster(&passthrough_outbound(family.version()));
        let inbound = Cluster {
            upstream_bind_config: Some(bind_to_passthrough_source(family == IpFamily::V6)),
            ..original_dst_cluster(&passthrough_inbound(family.version()))
        };
        set.add_cluster(ClusterResource::new(Origin::Transparent, outbound));
        set.add_cluster(ClusterResource::new(Origin::Transparent, inbound));
        set.add_listener(outbound_listener(family, inputs.redirect_port_outbound));
        set.add_listener(inbound_listener(family, inputs, &BTreeSet::new()));
    }
    set
}

/// Has each passthrough listener close connections whose destination is its own port. It would connect to itself for them,
/// again and again. This comes after the policies, which replace filter chains.
pub fn prevent_loops(inputs: &TransparentProxyInputs, set: &mut ResourceSet) {
    let port_of = |chain: &Chain| Some(chain.chain.filter_chain_match.as_ref()?.destination_port?.value);
    let outbound = [4, 6].map(|version| (passthrough_outbound(version), inputs.redirect_port_outbound));
    let inbound = [4, 6].map(|version| (passthrough_inbound(version), inputs.redirect_port_inbound));
    for (name, port) in outbound.into_iter().chain(inbound).filter(|(_, port)| *port > 0) {
        let Some(ListenerResource { chains, listener, .. }) = set.listeners.get_mut(&name) else { continue };
        let has_chain_for = |port| chains.iter().any(|chain| port_of(chain) == port);
        if listener.filter_chain_matcher.is_none() && has_chain_for(None) && !has_chain_for(Some(port.into())) {
            chains.push(chain_for_port(port, Vec::new()));
        }
    }
}

fn chain_for_port(port: u16, filters: Vec<NetworkFilter>) -> Chain {
    let matched = FilterChainMatch { destination_port: Some(UInt32Value { value: port.into() }), ..Default::default() };
    Chain { chain: FilterChain { filter_chain_match: Some(matched), ..Default::default() }, filters }
}

fn no_destination_cluster() -> Cluster {
    Cluster {
        name: NO_DESTINATION_INBOUND.to_owned(),
        alt_stat_name: NO_DESTINATION_INBOUND.to_owned(),
        connect_timeout: Some(seconds(5)),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Static.into())),
        ..Default::default()
    }
}

fn outbound_listener(family: IpFamily, port: u16) -> ListenerResource {
    let name = passthrough_outbound(family.version());
    let chain = Chain::from_filters(vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, &name)))]);
    let message = Listener {
        address: Some(socket_address(family.any_address(), port)),
        traffic_direction: TrafficDirection::Outbound.into(),
        use_original_dst: Some(BoolValue { value: true }),
        stat_prefix: name.clone(),
        name,
        ..Default::default()
    };
    ListenerResource::new(Origin::Transparent, Protocol::Tcp, message, vec![chain])
}

/// The inbound passthrough for one address family. It is open, or restricted to `strict_inbound_ports`.
/// Of these, `closed_ports` lead nowhere. MeshTLS replaces the whole listener.
pub fn inbound_listener(
    family: IpFamily,
    inputs: &TransparentProxyInputs,
    closed_ports: &BTreeSet<u16>,
) -> ListenerResource {
    let name = passthrough_inbound(family.version());
    let to = |cluster: &str| vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, cluster)))];
    let is_closed = |port| port == NO_SERVICE_PORT || closed_ports.contains(&port);
    let chains = match &inputs.strict_inbound_ports {
        None => vec![Chain::from_filters(to(&name))],
        Some(ports) => ports
            .iter()
            .map(|&port| chain_for_port(port, to(if is_closed(port) { NO_DESTINATION_INBOUND } else { &name })))
            .collect(),
    };
    let message = Listener {
        name: name.clone(),
        address: Some(socket_address(family.any_address(), inputs.redirect_port_inbound)),
        traffic_direction: TrafficDirection::Inbound.into(),
        use_original_dst: Some(BoolValue { value: true }),
        enable_reuse_port: Some(BoolValue { value: true }),
        stat_prefix: name.clone(),
        ..Default::default()
    };
    ListenerResource::new(Origin::Transparent, Protocol::Tcp, message, chains)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_passthrough_does_not_connect_to_itself() {
        let inputs = TransparentProxyInputs {
            redirect_port_inbound: 15006,
            redirect_port_outbound: 15001,
            ipv6: true,
            strict_inbound_ports: None,
        };
        let mut set = generate(&inputs);
        prevent_loops(&inputs, &mut set);
        let closing =
            set.listeners.values().flat_map(|listener| &listener.chains).filter(|chain| chain.filters.is_empty());
        let ports = closing.filter_map(|chain| Some(chain.chain.filter_chain_match.as_ref()?.destination_port?.value));
        assert_eq!(ports.collect::<Vec<_>>(), [15006, 15006, 15001, 15001]);
    }
}
