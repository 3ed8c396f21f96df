//! Limits for clients that have not authenticated.

use std::time::Duration;

use settings::{SettingsTree, keys};

use crate::server::client_limits::Server;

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
    pub(super) fn from_tree(tree: &SettingsTree) -> Self {
        Self {
            tls_timeout: tree.get(keys::CLIENT_LIMITS_TLS_TIMEOUT),
            authentication_timeout: tree.get(keys::CLIENT_LIMITS_AUTHENTICATION_TIMEOUT),
            message_bytes: tree.get(keys::CLIENT_LIMITS_MESSAGE_BYTES),
            messages: tree.get(keys::CLIENT_LIMITS_MESSAGES),
            connections_by_address: tree.get(keys::CLIENT_LIMITS_CONNECTIONS_BY_ADDRESS),
            reserved_files: tree.get(keys::CLIENT_LIMITS_RESERVED_FILES),
            api: tree.get(keys::CLIENT_LIMITS_CONNECTIONS_API),
            proxies: tree.get(keys::CLIENT_LIMITS_CONNECTIONS_PROXIES),
            replicas: tree.get(keys::CLIENT_LIMITS_CONNECTIONS_REPLICAS),
            zones: tree.get(keys::CLIENT_LIMITS_CONNECTIONS_ZONES),
            diagnostics: tree.get(keys::CLIENT_LIMITS_CONNECTIONS_DIAGNOSTICS),
            monitoring: tree.get(keys::CLIENT_LIMITS_CONNECTIONS_MONITORING),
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
pub(super) fn validate(tree: &SettingsTree) -> Vec<String> {
    let timeouts = [keys::CLIENT_LIMITS_TLS_TIMEOUT, keys::CLIENT_LIMITS_AUTHENTICATION_TIMEOUT];
    let counts = [
        keys::CLIENT_LIMITS_MESSAGE_BYTES,
        keys::CLIENT_LIMITS_MESSAGES,
        keys::CLIENT_LIMITS_CONNECTIONS_API,
        keys::CLIENT_LIMITS_CONNECTIONS_PROXIES,
        keys::CLIENT_LIMITS_CONNECTIONS_REPLICAS,
        keys::CLIENT_LIMITS_CONNECTIONS_ZONES,
        keys::CLIENT_LIMITS_CONNECTIONS_DIAGNOSTICS,
        keys::CLIENT_LIMITS_CONNECTIONS_MONITORING,
    ];
    let timeouts = timeouts.into_iter().filter(|key| tree.get(*key).is_zero()).map(|key| (key.path(), "duration"));
    let counts = counts.into_iter().filter(|key| tree.get(*key) == 0).map(|key| (key.path(), "number"));
    let describe = |(path, what): (&str, &str)| {
        format!("{}: expected a positive {what}", path.trim_start_matches("clientLimits."))
    };
    timeouts.chain(counts).map(describe).collect()
}
