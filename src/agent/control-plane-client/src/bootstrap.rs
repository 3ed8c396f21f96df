//! The bootstrap call: what kuma-dp tells the control plane, and what it gets for Envoy.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::{Method, RequestBuilder};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use crate::control_plane::{XdsServer, connector, explain};
use crate::generation::Generation;
use crate::log::RepeatFilter;
use crate::settings::{ControlPlane, Settings};

/// How long one attempt may take.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

const NOT_FOUND_ADVICE: &str = "Dataplane entity not found. On Universal, check --name and --mesh and create the Dataplane \
    first, or pass it with --dataplane-file. On Kubernetes, see the log of kuma-cp for why it has \
    not created the Dataplane of this Pod.";

const WRONG_PORT_ADVICE: &str = "there is no /bootstrap at this address. Double check --cp-address: it has to be the dataplane server of kuma-cp \
     (port 5678 by default), not its HTTP API (port 5681).";

/// What is sent, in Kuma's field names. It has no `dataplaneTokenPath`, for which a control plane may choose another gRPC client.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Request {
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) proxy_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) dataplane_token: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) dataplane_resource: String,
    pub(crate) version: Value,
    pub(crate) ca_cert: String,
    pub(crate) dynamic_metadata: Map<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) otel_env: Option<Value>,
    pub(crate) dns_port: u32,
    pub(crate) readiness_port: u32,
    /// True when the probe proxy is *enabled*: Kuma kept the name of the inverse.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) app_probe_proxy_disabled: bool,
    pub(crate) operating_system: String,
    pub(crate) features: Vec<&'static str>,
    pub(crate) resources: Value,
    pub(crate) workdir: String,
    pub(crate) metrics_resources: Value,
    pub(crate) system_ca_path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dataplane_config: Option<crate::settings::TransparentProxy>,
    pub(crate) ipv6_enabled: bool,
    pub(crate) spire_resources: Value,
}

/// The features that kuma-dp announces, in Kuma's order. The last seven are not Kuma's. Only control planes
/// before Kuma 3.0 read those that are always on.
pub(crate) fn features(settings: &Settings, reports_calls: bool) -> Vec<&'static str> {
    let runtime = &settings.dataplane_runtime;
    [
        ("feature-tcp-accesslog-via-named-pipe", true),
        ("feature-otel-via-kuma-dp", true),
        ("feature-transparent-proxy-in-dataplane-metadata", runtime.transparent_proxy.is_some()),
        ("feature-bind-outbounds", runtime.bind_outbounds),
        ("feature-spire", runtime.spire_supported),
        ("feature-strict-inbound-ports", true),
        ("feature-reuse-port", true),
        ("feature-drop-empty-tags", true),
        ("feature-ca-updates", true),
        ("feature-call-reports-2", reports_calls),
        ("feature-handshake-reports", reports_calls),
        ("feature-loss-reports", reports_calls),
        ("feature-connection-limit", settings.connection_limit().is_some()),
        ("feature-on-demand", runtime.load_on_demand),
    ]
    .into_iter()
    .filter_map(|(feature, announced)| announced.then_some(feature))
    .collect()
}

/// The response of the control plane.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Bootstrap {
    /// Envoy's bootstrap, without a way to reach the control plane.
    pub(crate) value: Value,
    /// The address of the dataplane.
    pub(crate) dataplane_address: String,
    pub(crate) server: XdsServer,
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
pub(crate) enum Failure {
    /// Try again.
    Passing(anyhow::Error),
    /// The Dataplane does not exist, but may be created soon.
    NotFound,
    /// It will not get better.
    Final(anyhow::Error),
}

/// Asks until the control plane answers; `request` is made anew for each attempt, because the credentials
/// and Envoy may have changed.
///
/// # Errors
/// A final refusal, or the last error when a configured time is over.
pub(crate) async fn fetch(settings: &Settings, request: impl AsyncFn() -> Result<Request>) -> Result<Bootstrap> {
    let control_plane = &settings.control_plane;
    retry(control_plane, async |number| {
        let request = request().await.map_err(Failure::Final)?;
        attempt(control_plane, &request, number).await
    })
    .await
    .context("could not fetch Envoy's bootstrap configuration")
}

/// Asks once, for a proxy that can start without an answer.
pub(crate) async fn fetch_once(
    settings: &Settings,
    request: &Request,
    timeout: Duration,
) -> Result<Bootstrap, Failure> {
    let answer = tokio::time::timeout(timeout, attempt(&settings.control_plane, request, 0)).await;
    answer.unwrap_or_else(|_| Err(Failure::Passing(anyhow!("the control plane did not answer within {timeout:?}"))))
}

async fn retry<T>(control_plane: &ControlPlane, attempt: impl AsyncFn(usize) -> Result<T, Failure>) -> Result<T> {
    let mut logged = RepeatFilter::default();
    let mut number = 0;
    let limit = control_plane.retry_max_duration;
    let started = Instant::now();
    loop {
        let failure = match attempt(number).await {
            Ok(answer) => return Ok(answer),
            Err(Failure::Final(error)) => return Err(error),
            Err(Failure::Passing(error)) => error,
            Err(Failure::NotFound) => anyhow!(NOT_FOUND_ADVICE),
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

async fn attempt(control_plane: &ControlPlane, request: &Request, number: usize) -> Result<Bootstrap, Failure> {
    let connector =
        connector(control_plane, &request.ca_cert).map_err(Failure::Final)?.for_attempt(number).wait_for_busy_replica();
    let passing = |e: reqwest::Error| Failure::Passing(anyhow!(e));
    let build = |post: RequestBuilder| post.header("accept", "application/json").json(request).timeout(ATTEMPT_TIMEOUT);
    let response =
        connector.send(Method::POST, "/bootstrap", build).await.map_err(explain).map_err(Failure::Passing)?;
    let status = response.status();
    let body = response.bytes().await.map_err(passing)?;
    if status.as_u16() == 200 {
        return decode(&body, control_plane).map_err(Failure::Passing);
    }
    let text = String::from_utf8_lossy(&body);
    if status.as_u16() == 404 && text.is_empty() {
        return Err(Failure::NotFound);
    }
    if status.as_u16() == 404 && text.trim() == "404: Page Not Found" {
        return Err(Failure::Passing(anyhow!(WRONG_PORT_ADVICE)));
    }
    // A busy control plane, or its load balancer, answers 408 or 429.
    if status.is_client_error() && !matches!(status.as_u16(), 408 | 429) {
        return Err(Failure::Final(anyhow!("the control plane rejected the request: {text}")));
    }
    let reason = text.lines().next().map(|line| format!(": {}", server::limits::short_reason(&line)));
    let reason = reason.unwrap_or_default();
    Err(Failure::Passing(anyhow!("the control plane responded with HTTP status {}{reason}", status.as_u16())))
}

fn decode(body: &[u8], control_plane: &ControlPlane) -> Result<Bootstrap> {
    let response: Response =
        serde_json::from_slice(body).context("the control plane's response is not a bootstrap configuration")?;
    let yaml = STANDARD.decode(response.bootstrap).context("the bootstrap is not valid base64")?;
    let yaml = String::from_utf8(yaml).context("the bootstrap is not valid UTF-8")?;
    let mut value = serde_saphyr::from_str(&yaml).context("the bootstrap is not valid YAML")?;
    let server = XdsServer::take(&mut value, control_plane)?;
    let dataplane_address = response.kuma_sidecar_configuration.networking.address;
    Ok(Bootstrap { value, dataplane_address, server })
}

/// The constant parts of a request that come straight from the settings.
pub(crate) fn resources(settings: &Settings) -> (Value, Value, Value) {
    let runtime = &settings.dataplane_runtime;
    let heap = match runtime.max_memory_bytes {
        0 => server::limits::container_memory().unwrap_or(0),
        configured => configured,
    };
    (
        json!({"maxHeapSizeBytes": heap}),
        json!({"certPath": runtime.metrics_cert_path, "keyPath": runtime.metrics_key_path}),
        json!({"socketPath": runtime.spire_socket_path}),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_stand_in_kumas_order() {
        let mut settings = Settings::default();
        settings.dataplane_runtime.bind_outbounds = true;
        assert_eq!(
            features(&settings, false),
            [
                "feature-tcp-accesslog-via-named-pipe",
                "feature-otel-via-kuma-dp",
                "feature-bind-outbounds",
                "feature-strict-inbound-ports",
                "feature-reuse-port",
                "feature-drop-empty-tags",
                "feature-ca-updates",
                "feature-on-demand"
            ]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_for_a_control_plane_ends_only_with_a_configured_limit() {
        let back_at = Instant::now() + Duration::from_hours(24);
        let attempt = async |_| if Instant::now() < back_at { Err(Failure::Passing(anyhow!("down"))) } else { Ok(()) };
        let default = Settings::default().control_plane;
        let limited = ControlPlane { retry_max_duration: Duration::from_mins(5), ..default.clone() };
        assert_eq!(retry(&limited, attempt).await.unwrap_err().to_string(), "down");
        retry(&default, attempt).await.unwrap();
    }
}
