//! What a bootstrap is made of, besides the request.

use model::kinds::dataplane::Dataplane;

/// Settings of the control plane for bootstraps (`bootstrapServer.params` and `dpServer`), and facts
/// about the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapParams {
    /// TCP address of Envoy's admin interface.
    pub admin_address: String,
    /// Port of Envoy's admin interface, unless the Dataplane sets one; 0 disables it.
    pub admin_port: u32,
    /// Whether the admin interface listens on a Unix socket instead.
    pub admin_unix_socket: bool,
    /// Access log of the admin interface.
    pub admin_access_log_path: String,
    /// Host of the control plane. Its certificate must contain this name.
    pub xds_host: String,
    /// Port of the control plane.
    pub xds_port: u16,
    /// Connect timeout, in milliseconds.
    pub xds_connect_timeout_ms: u64,
    /// Maximum message size of Envoy's Google gRPC client, in bytes.
    pub xds_grpc_max_receive_message_bytes: u32,
    /// Whether the host certainly has no IPv6 address.
    pub xds_host_is_ipv4_only: bool,
    /// Whether Envoy reports health over HDS.
    pub hds_enabled: bool,
    /// Whether Envoy reads the token from its file for each connection.
    pub reloadable_tokens: bool,
    /// PEM of the CA of the control plane.
    pub ca_pem: String,
}

/// The Dataplane, as far as the bootstrap needs it.
#[derive(Clone, Copy, Debug)]
pub struct BootstrapDataplane<'a> {
    pub dataplane: &'a Dataplane,
    /// Its label `kuma.io/workload`.
    pub workload: Option<&'a str>,
    /// The inline Dataplane as JSON, if the proxy sent one.
    pub resource: Option<&'a str>,
}
