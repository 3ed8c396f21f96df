//! The bootstrap call: what kuma-dp tells the control plane, and what it gets for Envoy.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use identity::client_tls::{Trust, client_config};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use crate::settings::{ControlPlane, Settings};

/// How long one attempt may take.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

const NOT_FOUND_ADVICE: &str = "Dataplane entity not found. If you are running on Universal please create a Dataplane entity on kuma-cp before \
     starting kuma-dp or pass it to kuma-dp run --dataplane-file=/file. If you are running on Kubernetes, please check \
     the kuma-cp logs to determine why the Dataplane entity could not be created by the automatic sidecar injection.";

const WRONG_PORT_ADVICE: &str = "there is no /bootstrap at this address. Double check --cp-address: it has to be the dataplane server of kuma-cp \
     (port 5678 by default), not its HTTP API (port 5681).";

/// The first wait of Envoy before it connects to its control plane again. Later ones are longer.
const RECONNECT_WAIT_FIRST: &str = "0.5s";
/// The longest such wait. With Envoy's default of 30 s, a proxy would go without changes for that long after a restart of
/// the control plane.
const RECONNECT_WAIT_MAX: &str = "5s";

/// What is sent, in Kuma's field names.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Request {
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) proxy_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) dataplane_token: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) dataplane_token_path: String,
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

/// The features that kuma-dp announces, in Kuma's order. The last one is not Kuma's. Only control planes
/// before Kuma 3.0 read those that are always on.
pub(crate) fn features(settings: &Settings) -> Vec<&'static str> {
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
        ("feature-connection-limit", settings.connection_limit().is_some()),
    ]
    .into_iter()
    .filter_map(|(feature, announced)| announced.then_some(feature))
    .collect()
}

/// What came back.
#[derive(Clone, Debug)]
pub(crate) struct Bootstrap {
    /// Envoy's bootstrap.
    pub(crate) value: Value,
    /// The address of the dataplane.
    pub(crate) dataplane_address: String,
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
enum Failure {
    /// Try again.
    Passing(anyhow::Error),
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
    let url = endpoint(&control_plane.url, "/bootstrap")?;
    retry(control_plane, async || {
        let request = request().await.map_err(Failure::Final)?;
        let client = client(control_plane, &request.ca_cert).map_err(Failure::Final)?;
        attempt(&client, &url, &request).await
    })
    .await
    .context("Failed to fetch Envoy bootstrap config.")
}

async fn retry<T>(control_plane: &ControlPlane, attempt: impl AsyncFn() -> Result<T, Failure>) -> Result<T> {
    let (url, limit, started) = (&control_plane.url, control_plane.retry_max_duration, Instant::now());
    loop {
        let failure = match attempt().await {
            Ok(answer) => return Ok(answer),
            Err(Failure::Final(error)) => return Err(error),
            Err(Failure::Passing(error)) => error,
        };
        let left = if limit.is_zero() { Duration::MAX } else { limit.saturating_sub(started.elapsed()) };
        if left.is_zero() {
            return Err(failure);
        }
        let wait = control_plane.retry_backoff.min(left);
        tracing::info!(%url, error = format!("{failure:#}"), retry_in = ?wait, "could not fetch bootstrap configuration");
        tokio::time::sleep(wait).await;
    }
}

/// A client that trusts `ca_cert`, or the authorities of the system if that is empty.
pub(crate) fn client(control_plane: &ControlPlane, ca_cert: &str) -> Result<reqwest::Client> {
    let trust = if control_plane.tls_skip_verify {
        Some(Trust::InsecureSkipVerify)
    } else if ca_cert.is_empty() {
        None
    } else {
        Some(Trust::Pem(ca_cert.to_owned()))
    };
    let builder = match trust {
        Some(trust) => reqwest::Client::builder().tls_backend_preconfigured(client_config(&trust, None)?),
        None => crate::http::client_builder(),
    };
    let mut builder = builder.timeout(ATTEMPT_TIMEOUT);
    if control_plane.url.starts_with("https") {
        builder = builder.no_proxy();
    }
    builder.build().context("could not make an HTTP client")
}

/// The control plane's address with another path.
pub(crate) fn endpoint(address: &str, path: &str) -> Result<reqwest::Url> {
    let mut url = reqwest::Url::parse(address).with_context(|| format!("invalid control plane address {address:?}"))?;
    if !matches!(url.scheme(), "http" | "https") {
        bail!("unsupported URL scheme {:?}, must be http or https", url.scheme());
    }
    url.set_path(path);
    Ok(url)
}

async fn attempt(client: &reqwest::Client, url: &reqwest::Url, request: &Request) -> Result<Bootstrap, Failure> {
    let passing = |e: reqwest::Error| Failure::Passing(anyhow!(e));
    let sent = client.post(url.clone()).header("accept", "application/json").json(request).send().await;
    let response = sent.map_err(passing)?;
    let status = response.status();
    let body = response.bytes().await.map_err(passing)?;
    if status.as_u16() == 200 {
        return decode(&body).map_err(Failure::Passing);
    }
    let text = String::from_utf8_lossy(&body);
    if status.as_u16() == 404 && text.is_empty() {
        return Err(Failure::Passing(anyhow!(NOT_FOUND_ADVICE)));
    }
    if status.as_u16() == 404 && text.trim() == "404: Page Not Found" {
        return Err(Failure::Passing(anyhow!(WRONG_PORT_ADVICE)));
    }
    // A busy control plane, or its load balancer, answers 408 or 429.
    if status.is_client_error() && !matches!(status.as_u16(), 408 | 429) {
        return Err(Failure::Final(anyhow!("Invalid request: {text}")));
    }
    Err(Failure::Passing(anyhow!("unexpected status code: {}", status.as_u16())))
}

fn decode(body: &[u8]) -> Result<Bootstrap> {
    let response: Response = serde_json::from_slice(body).context("the control plane's answer is not a bootstrap")?;
    let yaml = STANDARD.decode(response.bootstrap).context("the bootstrap is not valid base64")?;
    let yaml = String::from_utf8(yaml).context("the bootstrap is not valid UTF-8")?;
    let mut value = serde_saphyr::from_str(&yaml).context("the bootstrap is not valid YAML")?;
    reconnect_soon(&mut value);
    let dataplane_address = response.kuma_sidecar_configuration.networking.address;
    Ok(Bootstrap { value, dataplane_address })
}

/// Limits the time until Envoy connects again, unless the control plane says something about it. Google's client,
/// which is used with tokens that are replaced, has no such setting.
fn reconnect_soon(bootstrap: &mut Value) {
    let services = bootstrap.pointer_mut("/dynamicResources/adsConfig/grpcServices").and_then(Value::as_array_mut);
    for service in services.into_iter().flatten() {
        if let Some(client) = service.get_mut("envoyGrpc").and_then(Value::as_object_mut) {
            let wait = json!({"baseInterval": RECONNECT_WAIT_FIRST, "maxInterval": RECONNECT_WAIT_MAX});
            client.entry("retryPolicy").or_insert(json!({"retryBackOff": wait}));
        }
    }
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
            features(&settings),
            [
                "feature-tcp-accesslog-via-named-pipe",
                "feature-otel-via-kuma-dp",
                "feature-bind-outbounds",
                "feature-strict-inbound-ports",
                "feature-reuse-port",
                "feature-drop-empty-tags"
            ]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_for_a_control_plane_ends_only_with_a_configured_limit() {
        let back_at = Instant::now() + Duration::from_hours(24);
        let attempt = async || if Instant::now() < back_at { Err(Failure::Passing(anyhow!("down"))) } else { Ok(()) };
        let default = Settings::default().control_plane;
        let limited = ControlPlane { retry_max_duration: Duration::from_mins(5), ..default.clone() };
        assert_eq!(retry(&limited, attempt).await.unwrap_err().to_string(), "down");
        retry(&default, attempt).await.unwrap();
    }

    #[test]
    fn envoy_connects_again_soon() {
        let with = |service: Value| json!({"dynamicResources": {"adsConfig": {"grpcServices": [service]}}, "node": {}});
        let wait = json!({"retryBackOff": {"baseInterval": "0.5s", "maxInterval": "5s"}});
        let said = json!({"envoyGrpc": {"clusterName": "ads", "retryPolicy": {"numRetries": 1}}});
        for (service, expected) in [
            (
                json!({"envoyGrpc": {"clusterName": "ads"}}),
                json!({"envoyGrpc": {"clusterName": "ads", "retryPolicy": wait}}),
            ),
            (said.clone(), said),
            (json!({"googleGrpc": {}}), json!({"googleGrpc": {}})),
        ] {
            let mut bootstrap = with(service);
            reconnect_soon(&mut bootstrap);
            assert_eq!(bootstrap, with(expected));
        }
    }

    #[test]
    fn the_path_of_the_address_is_replaced() {
        assert_eq!(endpoint("https://cp:5678/some/path", "/bootstrap").unwrap().as_str(), "https://cp:5678/bootstrap");
        let error = endpoint("ftp://cp", "/").unwrap_err().to_string();
        assert_eq!(error, "unsupported URL scheme \"ftp\", must be http or https");
    }
}
