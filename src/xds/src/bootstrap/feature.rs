//! Features that a proxy supports.

/// A feature flag of `kuma-dp`. Unknown flags are kept as text and ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// Access logs are written to a named pipe. Always assumed.
    TcpAccessLogViaNamedPipe,
    /// OpenTelemetry backends are reached over sockets of `kuma-dp`.
    OtelViaKumaDp,
    /// The node metadata contains the transparent proxy configuration.
    TransparentProxyInMetadata,
    /// Outbound listeners bind their own addresses, without a transparent proxy.
    BindOutbounds,
    /// The socket of a SPIRE agent is mounted.
    Spire,
    /// In strict mode, inbound passthrough only accepts the ports of inbounds.
    StrictInboundPorts,
    /// Inbound listeners set `enable_reuse_port`.
    ReusePort,
    /// Readiness is reported over a Unix socket (only older `kuma-dp`).
    ReadinessUnixSocket,
    /// Envoy runs on Linux, and limits the connections that it accepts (not with Kuma's `kuma-dp`).
    ConnectionLimit,
}

impl Feature {
    pub const fn flag(self) -> &'static str {
        match self {
            Self::TcpAccessLogViaNamedPipe => "feature-tcp-accesslog-via-named-pipe",
            Self::OtelViaKumaDp => "feature-otel-via-kuma-dp",
            Self::TransparentProxyInMetadata => "feature-transparent-proxy-in-dataplane-metadata",
            Self::BindOutbounds => "feature-bind-outbounds",
            Self::Spire => "feature-spire",
            Self::StrictInboundPorts => "feature-strict-inbound-ports",
            Self::ReusePort => "feature-reuse-port",
            Self::ReadinessUnixSocket => "feature-readiness-unix-socket",
            Self::ConnectionLimit => "feature-connection-limit",
        }
    }
}
