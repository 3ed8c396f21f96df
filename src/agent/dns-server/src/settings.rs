//! Settings of the embedded DNS server.

use serde::Serialize;

/// The embedded DNS server.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DnsSettings {
    pub enabled: bool,
    pub proxy_port: u32,
    /// Queries over UDP that may wait for the machine's resolvers at once.
    pub max_forwarded_queries: u32,
    /// Open connections over TCP.
    pub max_tcp_connections: u32,
}

impl Default for DnsSettings {
    fn default() -> Self {
        Self { enabled: true, proxy_port: 15053, max_forwarded_queries: 512, max_tcp_connections: 256 }
    }
}
