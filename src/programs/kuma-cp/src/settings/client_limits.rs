//! Limits for clients that have not authenticated.

use std::time::Duration;

use crate::server::client_limits::Server;
use settings::SettingsTree;

/// The section `clientLimits`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClientLimits {
    /// Timeout of the TLS handshake.
    pub(crate) tls_timeout: Duration,
    /// Timeout for authentication, from the start of the connection.
    pub(crate) authentication_timeout: Duration,
    /// Maximum size of a message before authentication.
    pub(crate) message_bytes: u64,
    /// How many such messages a server reads at the same time.
    pub(crate) messages: u64,
    /// Maximum number of open connections per client address and server; 0 means no limit.
    pub(crate) connections_by_address: u64,
    /// Number of file descriptors reserved for the store.
    pub(crate) reserved_files: u64,
    api: u64,
    proxies: u64,
    replicas: u64,
    zones: u64,
    diagnostics: u64,
    monitoring: u64,
}

impl ClientLimits {
    pub(super) fn of(tree: &SettingsTree) -> Self {
        let time = |key: &str| tree.time(&format!("clientLimits.{key}")).to_std();
        let count = |key: &str| u64::try_from(tree.number(&format!("clientLimits.{key}"))).unwrap_or_default();
        Self {
            tls_timeout: time("tlsTimeout"),
            authentication_timeout: time("authenticationTimeout"),
            message_bytes: count("messageBytes"),
            messages: count("messages"),
            connections_by_address: count("connectionsByAddress"),
            reserved_files: count("reservedFiles"),
            api: count("connections.api"),
            proxies: count("connections.proxies"),
            replicas: count("connections.replicas"),
            zones: count("connections.zones"),
            diagnostics: count("connections.diagnostics"),
            monitoring: count("connections.monitoring"),
        }
    }

    /// Maximum number of connections to a server by clients that have not authenticated.
    pub(crate) fn connections(&self, server: Server) -> u64 {
        match server {
            Server::Api => self.api,
            Server::Proxies => self.proxies,
            Server::Replicas => self.replicas,
            Server::Zones => self.zones,
            Server::Diagnostics => self.diagnostics,
            Server::Monitoring => self.monitoring,
        }
    }
}

/// All errors in the section.
pub(super) fn faults(tree: &SettingsTree) -> Vec<String> {
    let mut faults = Vec::new();
    for key in ["tlsTimeout", "authenticationTimeout"] {
        if tree.time(&format!("clientLimits.{key}")).to_std().is_zero() {
            faults.push(format!("{key}: expected a positive duration"));
        }
    }
    let counts =
        ["api", "proxies", "replicas", "zones", "diagnostics", "monitoring"].map(|of| format!("connections.{of}"));
    for key in ["messageBytes", "messages"].into_iter().chain(counts.iter().map(String::as_str)) {
        if tree.number(&format!("clientLimits.{key}")) <= 0 {
            faults.push(format!("{key}: expected a positive number"));
        }
    }
    faults
}
