//! Settings of the limits for clients that have not authenticated.

use super::{Entry, number, time};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    time("clientLimits.tlsTimeout", "CLIENT_LIMITS_TLS_TIMEOUT", "10s"),
    time("clientLimits.authenticationTimeout", "CLIENT_LIMITS_AUTHENTICATION_TIMEOUT", "30s"),
    number("clientLimits.messageBytes", "CLIENT_LIMITS_MESSAGE_BYTES", 262144),
    number("clientLimits.messages", "CLIENT_LIMITS_MESSAGES", 1024),
    number("clientLimits.connectionsByAddress", "CLIENT_LIMITS_CONNECTIONS_BY_ADDRESS", 0),
    number("clientLimits.connections.api", "CLIENT_LIMITS_CONNECTIONS_API", 4096),
    number("clientLimits.connections.proxies", "CLIENT_LIMITS_CONNECTIONS_PROXIES", 4096),
    number("clientLimits.connections.replicas", "CLIENT_LIMITS_CONNECTIONS_REPLICAS", 256),
    number("clientLimits.connections.zones", "CLIENT_LIMITS_CONNECTIONS_ZONES", 256),
    number("clientLimits.connections.diagnostics", "CLIENT_LIMITS_CONNECTIONS_DIAGNOSTICS", 256),
    number("clientLimits.connections.monitoring", "CLIENT_LIMITS_CONNECTIONS_MONITORING", 256),
    number("clientLimits.reservedFiles", "CLIENT_LIMITS_RESERVED_FILES", 256),
];
