//! Asks the control plane whether callers get this instance. That is later than when Envoy is ready, so a rolling restart that
//! went by Envoy alone would stop the next instance too early.
//!
//! The question travels on the connection of the xDS stream, and the control plane holds it until the answer is yes.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::response::IntoResponse;
use axum::routing::get;
use background::scale_pause;
use control_plane_client::ProxyClient;
use envoy_process::AdminClient;
use health::ServiceProbes;
use health::readiness::{LASTING_CAUSE_HEADER, NOT_IN_SERVICE, Readiness, ServiceWait};
use http::StatusCode;
use redirection::RulesMonitor;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::setup::XdsSource;
use crate::upstream::XdsConnection;

const PATH: &str = "/service-check";

/// How long the control plane holds a request with `wait=true`.
const HOLD_TIME_MAX: Duration = Duration::from_secs(2);
/// The longest pause between two requests.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// By how much a control plane that does not answer delays readiness.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Longer than a control plane holds instances back while many start at once.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// The pause between two requests after that time.
const OVERDUE_PAUSE: Duration = Duration::from_secs(5);

/// Why the instance is not known to be in service.
#[derive(Debug, thiserror::Error)]
enum Unconfirmed {
    #[error("the control plane has not put the instance into service")]
    Pending,
    #[error("{0}")]
    ProbeFailed(String),
    #[error("the instance is drained ({0}); `kuma-dp undrain` or `kumactl undrain instance` returns it to service")]
    Drained(String),
    #[error("{0}")]
    NotRedirected(String),
    /// Kuma's control plane does not know the question.
    #[error("the control plane does not say whether the instance is in service")]
    Unsupported,
    #[error("the control plane cannot say whether the instance is in service: {0:#}")]
    NoAnswer(#[from] anyhow::Error),
}

/// The question of one `kuma-dp` process.
pub struct ServiceCheck {
    client: ProxyClient,
    connection: watch::Receiver<Option<XdsConnection>>,
    agent_id: String,
    probes: Arc<ServiceProbes>,
    rules: Option<Arc<RulesMonitor>>,
}

impl ServiceCheck {
    /// `agent_id` is empty when the operator has stored the Dataplane.
    pub fn new(
        client: ProxyClient,
        xds: &XdsSource,
        agent_id: String,
        probes: Arc<ServiceProbes>,
        rules: Option<Arc<RulesMonitor>>,
    ) -> Self {
        Self { client, connection: xds.connection.subscribe(), agent_id, probes, rules }
    }

    /// Holds readiness back from now on. The result releases it when the instance is in service, and then runs until `stop`.
    pub fn gate(
        self: Arc<Self>,
        readiness: Arc<Readiness>,
        envoy: AdminClient,
        stop: CancellationToken,
    ) -> impl Future<Output = Result<()>> {
        readiness.set_service_wait(ServiceWait::Pending);
        async move {
            stop.run_until_cancelled(self.wait(&envoy, &readiness)).await;
            readiness.set_service_wait(ServiceWait::Over);
            stop.cancelled().await;
            Ok(())
        }
    }

    /// Waits neither for an unreachable control plane nor for the application, which may itself wait for the proxy.
    async fn wait(&self, envoy: &AdminClient, readiness: &Readiness) {
        let launch = Instant::now();
        while !envoy.get("/ready").await.is_ok_and(|answer| answer.status().is_success()) {
            sleep(scale_pause(launch, PAUSE_MAX)).await;
        }
        let start = Instant::now();
        // The first answer is not held back, because it tells which probes the application may be failing.
        let mut is_repeated = false;
        loop {
            match self.confirm(std::mem::replace(&mut is_repeated, true)).await {
                Ok(()) | Err(Unconfirmed::Unsupported) => return,
                Err(Unconfirmed::Pending | Unconfirmed::NotRedirected(_)) if start.elapsed() >= WAIT_MAX => break,
                Err(Unconfirmed::Pending | Unconfirmed::NotRedirected(_)) => sleep(scale_pause(start, PAUSE_MAX)).await,
                Err(why @ (Unconfirmed::ProbeFailed(_) | Unconfirmed::Drained(_))) => {
                    return tracing::info!("the proxy is ready, but gets no calls: {why}");
                }
                Err(why @ Unconfirmed::NoAnswer(_)) => return tracing::warn!("the proxy is ready, but {why}"),
            }
        }
        tracing::warn!(waited = ?WAIT_MAX, "the proxy is ready, but {NOT_IN_SERVICE}");
        readiness.set_service_wait(ServiceWait::Overdue);
        while matches!(self.confirm(false).await, Err(Unconfirmed::Pending | Unconfirmed::NoAnswer(_))) {
            sleep(OVERDUE_PAUSE).await;
        }
    }

    /// `GET /in-service`: 200, or else 503 with the cause; 501 if the control plane does not know the question.
    pub fn routes(self: Arc<Self>) -> Router {
        let answer = move || async move {
            match self.confirm(false).await {
                Ok(()) => "IN_SERVICE\n".into_response(),
                Err(why @ Unconfirmed::Unsupported) => {
                    (StatusCode::NOT_IMPLEMENTED, format!("{why}\n")).into_response()
                }
                Err(why @ (Unconfirmed::ProbeFailed(_) | Unconfirmed::Drained(_))) => {
                    (StatusCode::SERVICE_UNAVAILABLE, [(LASTING_CAUSE_HEADER, "true")], format!("{why}\n"))
                        .into_response()
                }
                Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response(),
            }
        };
        Router::new().route("/in-service", get(answer))
    }

    /// Asks on the connection of the xDS stream. If that is closed or returns an error, it asks any replica on a new connection.
    async fn ask(&self, waits: bool) -> Result<(StatusCode, String)> {
        let query = [("agent", &*self.agent_id), ("wait", if waits { "true" } else { "false" })];
        let connection = self.connection.borrow().clone();
        if let Some(connection) = connection
            && let Ok((status, text)) = connection.post(&self.client.format_path(PATH, &query)?).await
            && (status.is_success() || status == StatusCode::CONFLICT)
        {
            return Ok((status, text));
        }
        self.client.post(PATH, &query, 0).await
    }

    /// The control plane learns of a fault on this machine only with the next health report, so those are checked here too.
    async fn confirm(&self, waits: bool) -> Result<(), Unconfirmed> {
        if let Some(why) = self.rules.as_ref().and_then(|rules| rules.explain_unready()) {
            return Err(Unconfirmed::NotRedirected(why));
        }
        let limit = ANSWER_TIMEOUT + if waits { HOLD_TIME_MAX } else { Duration::ZERO };
        let answer = timeout(limit, self.ask(waits)).await.context("the request timed out")??;
        let pending: Vec<(IpAddr, u16)> = match (answer, self.probes.find_failure()) {
            ((StatusCode::CONFLICT, reason), _) => return Err(Unconfirmed::Drained(model::printable(&reason))),
            (_, Some(why)) => return Err(Unconfirmed::ProbeFailed(why)),
            ((StatusCode::NO_CONTENT, _), _) => return Ok(()),
            ((StatusCode::ACCEPTED, probes), _) => serde_json::from_str(&probes).context("its answer is malformed")?,
            ((StatusCode::NOT_FOUND, _), _) => return Err(Unconfirmed::Unsupported),
            ((status, text), _) => return Err(anyhow::anyhow!("{status}: {text}").into()),
        };
        for address in pending.into_iter().map(SocketAddr::from) {
            let checked = timeout(ANSWER_TIMEOUT, self.probes.check_listening(address)).await;
            let checked = checked.with_context(|| format!("the application does not answer on {address}")).flatten();
            checked.map_err(|error| Unconfirmed::ProbeFailed(format!("{error:#}")))?;
        }
        Err(Unconfirmed::Pending)
    }
}
