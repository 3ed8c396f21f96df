//! Features that a proxy supports.

/// A feature flag of `kuma-dp`. Unknown flags are kept as text and ignored.
///
/// Port reuse, strict inbound ports and forwarding of telemetry need no flag: since Kuma 3.0 every proxy has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// Outbound listeners bind their own addresses, without a transparent proxy.
    BindOutbounds,
    /// The socket of a SPIRE agent is mounted.
    Spire,
    /// Readiness is reported over a Unix socket (only with Kuma's `kuma-dp` before Kuma 3.0).
    ReadinessUnixSocket,
    /// Envoy runs on Linux, and limits the connections that it accepts (not with Kuma's `kuma-dp`).
    ConnectionLimit,
    /// `kuma-dp` removes the labels `listener` and `worker` from Envoy's metrics where they are empty (Kuma's does not).
    DropEmptyTags,
    /// `kuma-dp` follows a rotation of the CA of its control plane (Kuma's does not).
    CaUpdates,
    /// Envoy asks for the runtime keys of allowed callers. The control plane sets this flag in the bootstrap that makes it do so.
    SplitListeners,
    /// `kuma-dp` reads a line for each call from Envoy, and reports their sums (Kuma's does not).
    CallReports,
    /// `kuma-dp` can withhold services from Envoy until their first use (Kuma's cannot).
    OnDemand,
    /// Permissive TCP ports log the connections that end in the TLS inspector, and the passthrough the names of hosts. These loggers
    /// have a flag of their own, because adding them would drain the listeners of a running proxy.
    LossReports,
}

impl Feature {
    pub const fn flag(self) -> &'static str {
        match self {
            Self::BindOutbounds => "feature-bind-outbounds",
            Self::CallReports => "feature-call-reports-2",
            Self::CaUpdates => "feature-ca-updates",
            Self::LossReports => "feature-loss-reports",
            Self::OnDemand => "feature-on-demand",
            Self::SplitListeners => "feature-split-listeners",
            Self::Spire => "feature-spire",
            Self::ReadinessUnixSocket => "feature-readiness-unix-socket",
            Self::ConnectionLimit => "feature-connection-limit",
            Self::DropEmptyTags => "feature-drop-empty-tags",
        }
    }
}
