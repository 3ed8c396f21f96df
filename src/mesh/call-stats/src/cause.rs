//! Why a call failed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why a call failed.
// The numbers are part of the reports of proxies.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema, prost::Enumeration,
)]
pub enum FailureCause {
    /// A proxy refused the request for another reason, such as its size, or a filter from a MeshProxyPatch.
    ProxyError = 0,
    /// The application answered with the status 5xx, or with a server error of gRPC.
    ApplicationError = 1,
    /// The proxy of the instance could not connect to its application.
    ApplicationDown = 2,
    /// The caller or the zone egress could not connect.
    NoConnection = 3,
    /// The connection was closed before the response was complete.
    ConnectionReset = 4,
    /// The TLS handshake failed.
    Tls = 5,
    /// No MeshTrafficPermission allows the call, it has no valid token, or an authorization service denies it.
    Denied = 6,
    /// The destination is outside the MeshScope of the caller, or no MeshPassthrough allows it.
    Blocked = 7,
    /// No route matches, or the backend of the route does not exist.
    NoRoute = 8,
    /// The service has no instance that is ready and healthy.
    NoInstance = 9,
    /// A limit of a MeshCircuitBreaker was reached.
    CircuitBreaker = 10,
    /// A limit of a MeshRateLimit was reached.
    RateLimit = 11,
    /// A timeout of a proxy expired.
    Timeout = 12,
    /// The client gave up before a response began.
    NoResponse = 13,
    /// The client or the server does not speak the protocol of the port.
    WrongProtocol = 14,
    /// A MeshFaultInjection aborted the call.
    InjectedFault = 15,
    /// A proxy was short of memory.
    ProxyOverloaded = 16,
    /// The service of a MeshExternalAuthorization failed or did not answer.
    AuthorizationUnavailable = 17,
    /// The same with `failOpen`: the call passed unchecked. Only the server reports this.
    AuthorizationSkipped = 18,
    /// The DNS query for the destination failed.
    NameNotResolved = 19,
    /// The application answered with the status 4xx, or with a client error of gRPC. Only samples have this cause.
    ClientError = 20,
}

impl FailureCause {
    /// A few words, for a table.
    pub const fn label(self) -> &'static str {
        match self {
            Self::ProxyError => "refused by a proxy",
            Self::ApplicationError => "application error",
            Self::ApplicationDown => "application down",
            Self::NoConnection => "cannot connect",
            Self::ConnectionReset => "connection reset",
            Self::Tls => "TLS handshake",
            Self::Denied => "denied",
            Self::Blocked => "blocked",
            Self::NoRoute => "no route",
            Self::NoInstance => "no healthy instance",
            Self::CircuitBreaker => "circuit breaker",
            Self::RateLimit => "rate limit",
            Self::Timeout => "timeout",
            Self::NoResponse => "no response",
            Self::WrongProtocol => "wrong protocol",
            Self::InjectedFault => "injected fault",
            Self::ProxyOverloaded => "proxy overloaded",
            Self::AuthorizationUnavailable => "authorization unavailable",
            Self::AuthorizationSkipped => "authorization skipped",
            Self::NameNotResolved => "name not resolved",
            Self::ClientError => "client error",
        }
    }

    /// Whether an authorization service has failed.
    pub const fn is_of_authorizer(self) -> bool {
        matches!(self, Self::AuthorizationUnavailable | Self::AuthorizationSkipped)
    }

    /// Whether a policy forbids the call, which may be intended.
    pub const fn is_denial(self) -> bool {
        matches!(self, Self::Denied | Self::Blocked)
    }
}
