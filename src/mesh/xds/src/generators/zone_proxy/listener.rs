//! Listeners of zone ingresses and zone egresses.

use super::super::envoy_builders::tls_inspector;
use crate::envoy::core::TrafficDirection;
use crate::envoy::listener::{FilterChainMatch, Listener};
use crate::envoy::{BoolValue, socket_address};
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ListenerResource, Origin};

/// A zone listener of a Dataplane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneListener {
    /// Its name, or its port as text.
    pub section: String,
    pub address: String,
    pub port: u16,
}

impl ZoneListener {
    /// The Envoy listener. It selects the destination by the SNI of clients.
    pub(super) fn resource(&self, origin: Origin, name: String, chains: Vec<Chain>) -> ListenerResource {
        let message = Listener {
            address: Some(socket_address(&self.address, self.port)),
            traffic_direction: TrafficDirection::Inbound.into(),
            enable_reuse_port: Some(BoolValue { value: true }),
            listener_filters: vec![tls_inspector()],
            stat_prefix: name.clone(),
            name,
            ..Default::default()
        };
        ListenerResource::new(origin, Protocol::Unknown, message, chains)
    }
}

/// Matches TLS connections with this SNI.
pub(super) fn server_name_match(server_name: &str) -> FilterChainMatch {
    FilterChainMatch {
        transport_protocol: "tls".to_owned(),
        server_names: vec![server_name.to_owned()],
        ..Default::default()
    }
}
