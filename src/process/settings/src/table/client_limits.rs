//! Settings of the limits for clients that have not authenticated.

use super::{Entry, number, time};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    time("clientLimits.tlsTimeout", "CLIENT_LIMITS_TLS_TIMEOUT", "10s")
        .about("Timeout of the TLS handshake."),
    time("clientLimits.authenticationTimeout", "CLIENT_LIMITS_AUTHENTICATION_TIMEOUT", "30s")
        .about("Time in which a new connection of a proxy or replica must authenticate."),
    number("clientLimits.messageBytes", "CLIENT_LIMITS_MESSAGE_BYTES", 262144)
        .about("Maximum size of a message before authentication."),
    number("clientLimits.messages", "CLIENT_LIMITS_MESSAGES", 1024)
        .about("Number of such messages that a server reads at the same time."),
    number("clientLimits.connectionsByAddress", "CLIENT_LIMITS_CONNECTIONS_BY_ADDRESS", 0)
        .about("Maximum number of connections from one IP address to one server. 0 means no limit."),
    number("clientLimits.connections.api", "CLIENT_LIMITS_CONNECTIONS_API", 4096)
        .about("Maximum number of unauthenticated connections to the REST API."),
    number("clientLimits.connections.proxies", "CLIENT_LIMITS_CONNECTIONS_PROXIES", 4096)
        .about("Maximum number of unauthenticated connections to the server for proxies."),
    number("clientLimits.connections.replicas", "CLIENT_LIMITS_CONNECTIONS_REPLICAS", 256)
        .about("Maximum number of unauthenticated connections to the server for replicas."),
    number("clientLimits.connections.zones", "CLIENT_LIMITS_CONNECTIONS_ZONES", 256)
        .about("Maximum number of unauthenticated connections to the server for zones."),
    number("clientLimits.connections.diagnostics", "CLIENT_LIMITS_CONNECTIONS_DIAGNOSTICS", 256)
        .about("Maximum number of connections to the diagnostics server."),
    number("clientLimits.connections.monitoring", "CLIENT_LIMITS_CONNECTIONS_MONITORING", 256)
        .about("Maximum number of connections to the discovery service for Prometheus."),
    number("clientLimits.reservedFiles", "CLIENT_LIMITS_RESERVED_FILES", 256)
        .about("Number of file descriptors that connections cannot use, so that the store keeps working."),
];
