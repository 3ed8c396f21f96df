//! The bootstrap call: what kuma-dp tells the control plane, and what it gets for Envoy.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use generation::Generation;
use logging::RepeatFilter;
use reqwest::{Method, RequestBuilder};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::access::ControlPlaneAccess;
use crate::client::{connector, explain};
use crate::xds_server::XdsServer;

/// How long one attempt may take.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

const NOT_FOUND_ADVICE: &str = "Dataplane entity not found. On Universal, check --name and --mesh and create the Dataplane \
    first, or pass it with --dataplane-file. On Kubernetes, see the log of kuma-cp for why it has \
    not created the Dataplane of this Pod.";

const WRONG_PORT_ADVICE: &str = "there is no /bootstrap at this address. Double check --cp-address: it has to be the dataplane server of kuma-cp \
     (port 5678 by default), not its HTTP API (port 5681).";

/// The request, in Kuma's field names. It has no `dataplaneTokenPath`, for which a control plane may choose another gRPC client.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapCall {
    pub mesh: String,
    pub name: String,
    pub proxy_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub dataplane_token: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub dataplane_resource: String,
    pub version: Value,
    pub ca_cert: String,
    pub dynamic_metadata: Map<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub otel_env: Option<Value>,
    pub dns_port: u32,
    pub readiness_port: u32,
    /// True when the probe proxy is *enabled*: Kuma kept the name of the inverse.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub app_probe_proxy_disabled: bool,
    pub operating_system: String,
    pub features: Vec<&'static str>,
    pub resources: Value,
    pub workdir: String,
    pub metrics_resources: Value,
    pub system_ca_path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dataplane_config: Option<Value>,
    pub ipv6_enabled: bool,
    pub spire_resources: Value,
}

/// The response of the control plane.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Bootstrap {
    /// Envoy's bootstrap, without a way to reach the control plane.
    pub value: Value,
    /// The address of the dataplane.
    pub dataplane_address: String,
    pub server: XdsServer,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    bootstrap: String,
    #[serde(default)]
    kuma_sidecar_configuration: SidecarConfiguration,
}

#[derive(Default, Deserialize)]
struct SidecarConfiguration {
    #[serde(default)]
    networking: Networking,
}

#[derive(Default, Deserialize)]
struct Networking {
    #[serde(default)]
    address: String,
}

/// Why an attempt failed.
pub enum BootstrapFailure {
    /// Try again.
    Passing(anyhow::Error),
    /// The Dataplane does not exist, but may be created soon.
    NotFound,
    /// Another attempt would fail too.
    Final(anyhow::Error),
}

/// Asks until the control plane answers; `request` is made anew for each attempt, because the credentials
/// and Envoy may have changed.
///
/// # Errors
/// A final refusal, or the last error when a configured time is over.
pub async fn fetch(
    control_plane: &ControlPlaneAccess,
    request: impl AsyncFn() -> Result<BootstrapCall>,
) -> Result<Bootstrap> {
    retry(control_plane, async |number| {
        let request = request().await.map_err(BootstrapFailure::Final)?;
        attempt(control_plane, &request, number).await
    })
    .await
    .context("could not fetch Envoy's bootstrap configuration")
}

/// Asks once, for a proxy that can start without an answer.
pub async fn fetch_once(
    control_plane: &ControlPlaneAccess,
    request: &BootstrapCall,
    timeout: Duration,
) -> Result<Bootstrap, BootstrapFailure> {
    let answer = tokio::time::timeout(timeout, attempt(control_plane, request, 0)).await;
    answer.unwrap_or_else(|_| {
        Err(BootstrapFailure::Passing(anyhow!("the control plane did not answer within {timeout:?}")))
    })
}

async fn retry<T>(
    control_plane: &ControlPlaneAccess,
    attempt: impl AsyncFn(usize) -> Result<T, BootstrapFailure>,
) -> Result<T> {
    let mut logged = RepeatFilter::default();
    let mut number = 0;
    let limit = control_plane.retry_max_duration;
    let started = Instant::now();
    loop {
        let failure = match attempt(number).await {
            Ok(answer) => return Ok(answer),
            Err(BootstrapFailure::Final(error)) => return Err(error),
            Err(BootstrapFailure::Passing(error)) => error,
            Err(BootstrapFailure::NotFound) => anyhow!(NOT_FOUND_ADVICE),
        };
        let left = if limit.is_zero() { Duration::MAX } else { limit.saturating_sub(started.elapsed()) };
        if left.is_zero() {
            return Err(failure);
        }
        let wait = control_plane.retry_backoff.min(left);
        let why = format!("{failure:#}");
        if logged.allows(&why) {
            tracing::warn!(retry_every = ?wait, "could not fetch bootstrap configuration: {why}");
            Generation::current()
                .report_status(logging::SystemdState::Waiting, format!("Waiting for the control plane: {why}"));
        }
        number += 1;
        tokio::time::sleep(wait).await;
    }
}

async fn attempt(
    control_plane: &ControlPlaneAccess,
    request: &BootstrapCall,
    number: usize,
) -> Result<Bootstrap, BootstrapFailure> {
    let connector = connector(control_plane, &request.ca_cert)
        .map_err(BootstrapFailure::Final)?
        .for_attempt(number)
        .wait_for_busy_replica();
    let passing = |e: reqwest::Error| BootstrapFailure::Passing(anyhow!(e));
    let build = |post: RequestBuilder| post.header("accept", "application/json").json(request).timeout(ATTEMPT_TIMEOUT);
    let response =
        connector.send(Method::POST, "/bootstrap", build).await.map_err(explain).map_err(BootstrapFailure::Passing)?;
    let status = response.status();
    let body = response.bytes().await.map_err(passing)?;
    if status.as_u16() == 200 {
        return decode(&body, control_plane).map_err(BootstrapFailure::Passing);
    }
    let text = String::from_utf8_lossy(&body);
    if status.as_u16() == 404 && text.is_empty() {
        return Err(BootstrapFailure::NotFound);
    }
    if status.as_u16() == 404 && text.trim() == "404: Page Not Found" {
        return Err(BootstrapFailure::Passing(anyhow!(WRONG_PORT_ADVICE)));
    }
    // A busy control plane, or its load balancer, answers 408 or 429.
    if status.is_client_error() && !matches!(status.as_u16(), 408 | 429) {
        return Err(BootstrapFailure::Final(anyhow!("the control plane rejected the request: {text}")));
    }
    let reason = text.lines().next().map(|line| format!(": {}", server::limits::short_reason(&line)));
    let reason = reason.unwrap_or_default();
    Err(BootstrapFailure::Passing(anyhow!("the control plane responded with HTTP status {}{reason}", status.as_u16())))
}

fn decode(body: &[u8], control_plane: &ControlPlaneAccess) -> Result<Bootstrap> {
    let response: Response =
        serde_json::from_slice(body).context("the control plane's response is not a bootstrap configuration")?;
    let yaml = STANDARD.decode(response.bootstrap).context("the bootstrap is not valid base64")?;
    let yaml = String::from_utf8(yaml).context("the bootstrap is not valid UTF-8")?;
    let mut value = model::yaml::read(&yaml).context("the bootstrap is not valid YAML")?;
    let server = XdsServer::take(&mut value, control_plane)?;
    let dataplane_address = response.kuma_sidecar_configuration.networking.address;
    Ok(Bootstrap { value, dataplane_address, server })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_wait_for_a_control_plane_ends_only_with_a_configured_limit() {
        let back_at = Instant::now() + Duration::from_hours(24);
        let attempt =
            async |_| if Instant::now() < back_at { Err(BootstrapFailure::Passing(anyhow!("down"))) } else { Ok(()) };
        let default = ControlPlaneAccess::default();
        let limited = ControlPlaneAccess { retry_max_duration: Duration::from_mins(5), ..default.clone() };
        assert_eq!(retry(&limited, attempt).await.unwrap_err().to_string(), "down");
        retry(&default, attempt).await.unwrap();
    }
}
