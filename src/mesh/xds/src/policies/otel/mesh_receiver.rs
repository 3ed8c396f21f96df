//! The receivers of logs, traces and metrics that are destinations of the mesh.
//!
//! A proxy has a Unix socket for each, which leads to the destination with the identity of the proxy. `kuma-dp` and the tracers of
//! Envoy connect to it instead of the address. Its connections pass no outbound, where each export would be logged and traced again.

use std::fmt;

use model::Kri;

use crate::envoy::core::Address;
use crate::envoy::listener::Listener;
use crate::generators::envoy_builders::tcp_proxy;
use crate::names::part_of;
use crate::protocol::Protocol;
use crate::proxy_config::digest::digest;
use crate::resource_set::{Chain, ListenerResource, NetworkFilter, Origin};

/// Where telemetry is sent, as a policy writes it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReceiverAddress {
    pub host: String,
    pub port: u16,
}

/// An address that is a port of a destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MeshReceiver {
    pub address: ReceiverAddress,
    pub port: Kri,
    /// Whether the proxy at its other end expects HTTP, so that the sender must add no TLS.
    pub is_http: bool,
}

impl fmt::Display for ReceiverAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl ReceiverAddress {
    /// Whether its host is this DNS name.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.host.trim_end_matches('.').eq_ignore_ascii_case(name)
    }
}

impl MeshReceiver {
    /// The name of its socket in the working directory, without the extension. A host may be too long for that.
    pub(crate) fn name_socket(&self) -> String {
        format!("kuma-to-{:08x}", digest(&self.address) as u32)
    }

    /// It has a cluster of its own, so that exports do not count against the limits for the calls of the workload.
    pub(crate) fn name_cluster(&self) -> Kri {
        self.port.with_section(&part_of(&self.port.section, "telemetry"))
    }

    pub(crate) fn build_listener(&self, socket: Address) -> ListenerResource {
        let name = format!("system_{}_{}", self.name_socket(), self.address.host.replace('.', "-"));
        let filter = NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, &self.name_cluster().to_string())));
        let message = Listener { stat_prefix: name.clone(), name, address: Some(socket), ..Default::default() };
        ListenerResource::new(Origin::OpenTelemetry, Protocol::Tcp, message, vec![Chain::from_filters(vec![filter])])
    }
}
