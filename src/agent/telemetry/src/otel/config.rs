//! Where telemetry goes, as the control plane says it under `/otel`.

use std::net::Ipv6Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use dynamic_config::DocumentHandler;
use model::kinds::duration::GoDuration;
use model::kinds::mesh_open_telemetry_backend::{Env, EnvMode, EnvPrecedence};
use serde::Deserialize;
use tokio::sync::watch;

/// How often metrics are sent when nothing is said.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// A kind of telemetry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signal {
    Traces,
    Logs,
    Metrics,
}

impl Signal {
    pub(super) const ALL: [Self; 3] = [Self::Traces, Self::Logs, Self::Metrics];

    /// Its name in paths and messages.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Logs => "logs",
            Self::Metrics => "metrics",
        }
    }

    /// The gRPC method that takes it.
    pub(super) fn method(self) -> &'static str {
        match self {
            Self::Traces => "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
            Self::Logs => "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
            Self::Metrics => "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
        }
    }
}

/// A collector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Backend {
    pub(super) name: String,
    /// Where Envoy sends to.
    pub(super) socket_path: String,
    /// `host:port` of the collector; without a host it is on this machine.
    pub(super) endpoint: String,
    #[serde(rename = "useHTTP")]
    pub(super) use_http: bool,
    #[serde(rename = "useHTTPS")]
    pub(super) use_https: bool,
    pub(super) path: String,
    env_policy: Env,
    traces: Option<SignalPlan>,
    logs: Option<SignalPlan>,
    metrics: Option<SignalPlan>,
}

/// How one signal is handled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct SignalPlan {
    enabled: bool,
    blocked_reasons: Vec<BlockedReason>,
    refresh_interval: Option<GoDuration>,
}

/// Why the variables of `kuma-dp` do not count for a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
enum BlockedReason {
    RequiredEnvMissing,
    SignalOverridesDisallowed,
    /// The backend forbids them, or several backends take the signal. Their credentials are for one of them at most.
    #[serde(other)]
    Ignored,
}

impl Backend {
    fn plan(&self, signal: Signal) -> Option<&SignalPlan> {
        match signal {
            Signal::Traces => self.traces.as_ref(),
            Signal::Logs => self.logs.as_ref(),
            Signal::Metrics => self.metrics.as_ref(),
        }
    }

    /// The backend for a listener of Envoy that leads to a collector of metrics.
    pub(super) fn for_metrics(name: &str) -> Self {
        let metrics = Some(SignalPlan { enabled: true, ..SignalPlan::default() });
        Self { name: name.to_owned(), endpoint: "localhost:80".to_owned(), metrics, ..Self::default() }
    }

    pub(super) fn takes(&self, signal: Signal) -> bool {
        self.plan(signal).is_some_and(|plan| plan.enabled)
    }

    /// Whether it requires variables for the signal, and `kuma-dp` has none.
    pub(super) fn lacks_variables(&self, signal: Signal) -> bool {
        self.is_blocked(signal, BlockedReason::RequiredEnvMissing)
    }

    fn is_blocked(&self, signal: Signal, reason: BlockedReason) -> bool {
        self.plan(signal).is_some_and(|plan| plan.blocked_reasons.contains(&reason))
    }

    /// The variables that count for a signal, with the stronger ones first. `None` stands for those of all signals.
    pub(super) fn list_variable_scopes(&self, signal: Signal) -> Vec<Option<Signal>> {
        if self.env_policy.mode == Some(EnvMode::Disabled) || self.is_blocked(signal, BlockedReason::Ignored) {
            Vec::new()
        } else if self.is_blocked(signal, BlockedReason::SignalOverridesDisallowed) {
            vec![None]
        } else {
            vec![Some(signal), None]
        }
    }

    /// Whether its own address and protocol count, even if variables name others.
    pub(super) fn overrides_variables(&self) -> bool {
        self.env_policy.precedence == Some(EnvPrecedence::ExplicitFirst)
    }

    /// How often metrics are sent; `None` when they are not.
    pub(super) fn metrics_interval(&self) -> Option<Duration> {
        let plan = self.metrics.as_ref().filter(|plan| plan.enabled)?;
        Some(plan.refresh_interval.map_or(REFRESH_INTERVAL, GoDuration::to_std))
    }

    /// The `host:port` of the collector, as in a URL.
    pub(super) fn address(&self) -> String {
        let (host, port) = self.endpoint.rsplit_once(':').unwrap_or((&self.endpoint, ""));
        let node = || std::env::var("HOST_IP").unwrap_or_else(|_| "127.0.0.1".to_owned());
        let host = if host.is_empty() { node() } else { host.to_owned() };
        if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

/// All collectors.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Plan {
    #[serde(default)]
    pub(super) backends: Vec<Backend>,
}

/// The plan, told to the pipe.
pub(crate) type SharedPlan = Arc<watch::Sender<Arc<Plan>>>;

/// Takes the plan when it changes.
pub(crate) struct OtelHandler(pub(crate) SharedPlan);

impl DocumentHandler for OtelHandler {
    fn path(&self) -> &'static str {
        "/otel"
    }

    fn changed(&self, body: Option<&[u8]>) -> Result<()> {
        let plan: Plan = match body {
            Some(body) => serde_json::from_slice(body).context("the OpenTelemetry configuration is invalid")?,
            None => Plan::default(),
        };
        tracing::info!(backends = plan.backends.len(), "the OpenTelemetry backends have changed");
        self.0.send_replace(Arc::new(plan));
        Ok(())
    }
}
