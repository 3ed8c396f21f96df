//! Asks the control plane whether callers get this instance. That is later than when Envoy is ready, so a rolling restart that
//! went by Envoy alone would stop the next instance too early.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::routing::get;
use http::StatusCode;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::client::ProxyClient;
use crate::envoy::admin::AdminClient;
use crate::health::probe_connection::Dialer;
use crate::health::readiness::{NOT_IN_SERVICE, Readiness, ServiceWait};

/// The first pause between two requests. It grows with the time that has passed.
const PAUSE: Duration = Duration::from_millis(100);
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
    #[error("the application does not listen on port {1} of {0}")]
    NoApplication(String, u16),
    #[error("the control plane is too old to say whether the instance is in service")]
    Unsupported,
    #[error("the control plane cannot say whether the instance is in service: {0:#}")]
    NoAnswer(#[from] anyhow::Error),
}

/// The question of one `kuma-dp` process.
pub(crate) struct ServiceCheck {
    pub(crate) client: ProxyClient,
    /// Empty when the operator has stored the Dataplane.
    pub(crate) agent_id: String,
    /// Whether connections to the address of this machine lead to Envoy instead of the application.
    pub(crate) is_redirected: bool,
}

impl ServiceCheck {
    /// Holds readiness back from now on. The result releases it when the instance is in service, and then runs until `stop`.
    pub(crate) fn gate(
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

    /// It waits neither for an unreachable control plane nor for the application, which may itself wait for the proxy.
    async fn wait(&self, envoy: &AdminClient, readiness: &Readiness) {
        while !envoy.get("/ready").await.is_ok_and(|answer| answer.status().is_success()) {
            sleep(PAUSE).await;
        }
        let start = Instant::now();
        loop {
            match self.confirm().await {
                Ok(()) | Err(Unconfirmed::Unsupported) => return,
                Err(Unconfirmed::Pending) if start.elapsed() < WAIT_MAX => sleep(PAUSE + start.elapsed() / 4).await,
                Err(Unconfirmed::Pending) => break,
                Err(why @ Unconfirmed::NoApplication(..)) => return tracing::info!("the proxy is ready, but {why}"),
                Err(why @ Unconfirmed::NoAnswer(_)) => return tracing::warn!("the proxy is ready, but {why}"),
            }
        }
        tracing::warn!(waited = ?WAIT_MAX, "the proxy is ready, but {NOT_IN_SERVICE}");
        readiness.set_service_wait(ServiceWait::Overdue);
        while matches!(self.confirm().await, Err(Unconfirmed::Pending | Unconfirmed::NoAnswer(_))) {
            sleep(OVERDUE_PAUSE).await;
        }
    }

    /// `GET /in-service`: 200, or else 503 with the cause; 501 if the control plane does not know the question.
    pub(crate) fn routes(self: Arc<Self>) -> Router {
        let answer = move || async move {
            match self.confirm().await {
                Ok(()) => (StatusCode::OK, "IN_SERVICE\n".to_owned()),
                Err(why @ Unconfirmed::Unsupported) => (StatusCode::NOT_IMPLEMENTED, format!("{why}\n")),
                Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
            }
        };
        Router::new().route("/in-service", get(answer))
    }

    async fn confirm(&self) -> Result<(), Unconfirmed> {
        let query = [("agent", &*self.agent_id)];
        let answer = timeout(ANSWER_TIMEOUT, self.client.post("/service-check", &query, 0)).await;
        let probes: Vec<(String, u16)> = match answer.context("the request timed out")?? {
            (StatusCode::NO_CONTENT, _) => return Ok(()),
            (StatusCode::ACCEPTED, probes) => serde_json::from_str(&probes).context("the response is invalid")?,
            (StatusCode::NOT_FOUND, _) => return Err(Unconfirmed::Unsupported),
            (status, text) => return Err(anyhow::anyhow!("{status}: {text}").into()),
        };
        for (host, port) in probes {
            if !matches!(timeout(ANSWER_TIMEOUT, self.probe(&host, port)).await, Ok(Ok(()))) {
                return Err(Unconfirmed::NoApplication(host, port));
            }
        }
        Err(Unconfirmed::Pending)
    }

    /// Connects to the application as Envoy's health check does.
    async fn probe(&self, host: &str, port: u16) -> Result<()> {
        let address = lookup_host((host, port)).await?.next().context("the host of the application has no address")?;
        if self.is_redirected && !address.ip().is_loopback() {
            Dialer::new(address.ip()).connect(port).await?;
        } else {
            TcpStream::connect(address).await?;
        }
        Ok(())
    }
}
