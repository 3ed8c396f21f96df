//! Settings of the limits for clients that have not authenticated.

use std::time::Duration;

settings! {
    /// Timeout of the TLS handshake.
    CLIENT_LIMITS_TLS_TIMEOUT: Duration = "10s", "clientLimits.tlsTimeout", "CLIENT_LIMITS_TLS_TIMEOUT";
    /// Time in which a new connection of a proxy or replica must authenticate.
    CLIENT_LIMITS_AUTHENTICATION_TIMEOUT: Duration = "30s", "clientLimits.authenticationTimeout", "CLIENT_LIMITS_AUTHENTICATION_TIMEOUT";
    /// Maximum size of a message before authentication.
    CLIENT_LIMITS_MESSAGE_BYTES: u64 = 262144, "clientLimits.messageBytes", "CLIENT_LIMITS_MESSAGE_BYTES";
    /// Number of such messages that a server reads at the same time.
    CLIENT_LIMITS_MESSAGES: u64 = 1024, "clientLimits.messages", "CLIENT_LIMITS_MESSAGES";
    /// Maximum number of connections from one IP address to one server. 0 means no limit.
    CLIENT_LIMITS_CONNECTIONS_BY_ADDRESS: u64 = 0, "clientLimits.connectionsByAddress", "CLIENT_LIMITS_CONNECTIONS_BY_ADDRESS";
    /// Maximum number of unauthenticated connections to the REST API.
    CLIENT_LIMITS_CONNECTIONS_API: u64 = 4096, "clientLimits.connections.api", "CLIENT_LIMITS_CONNECTIONS_API";
    /// Maximum number of unauthenticated connections to the server for proxies.
    CLIENT_LIMITS_CONNECTIONS_PROXIES: u64 = 4096, "clientLimits.connections.proxies", "CLIENT_LIMITS_CONNECTIONS_PROXIES";
    /// Maximum number of unauthenticated connections to the server for replicas.
    CLIENT_LIMITS_CONNECTIONS_REPLICAS: u64 = 256, "clientLimits.connections.replicas", "CLIENT_LIMITS_CONNECTIONS_REPLICAS";
    /// Maximum number of unauthenticated connections to the server for zones.
    CLIENT_LIMITS_CONNECTIONS_ZONES: u64 = 256, "clientLimits.connections.zones", "CLIENT_LIMITS_CONNECTIONS_ZONES";
    /// Maximum number of connections to the diagnostics server.
    CLIENT_LIMITS_CONNECTIONS_DIAGNOSTICS: u64 = 256, "clientLimits.connections.diagnostics", "CLIENT_LIMITS_CONNECTIONS_DIAGNOSTICS";
    /// Maximum number of connections to the discovery service for Prometheus.
    CLIENT_LIMITS_CONNECTIONS_MONITORING: u64 = 256, "clientLimits.connections.monitoring", "CLIENT_LIMITS_CONNECTIONS_MONITORING";
    /// Number of file descriptors that connections cannot use, so that the store keeps working.
    CLIENT_LIMITS_RESERVED_FILES: u64 = 256, "clientLimits.reservedFiles", "CLIENT_LIMITS_RESERVED_FILES";
}
