//! What the fields of policies do to real calls.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_support::poll;
use tokio::time::Instant;

use crate::application::{Application, start_router};
use crate::request_permissions::expect;
use crate::services::{Services, service};
use crate::world::SOON;

fn for_all_proxies(conf: Value) -> Value {
    json!({"targetRef": {"kind": "Dataplane"}, "rules": [{"default": conf}]})
}

fn check_health(path: &str) -> Value {
    let conf =
        json!({"interval": "100ms", "noTrafficInterval": "100ms", "unhealthyThreshold": 1, "http": {"path": path}});
    json!({"to": [{"targetRef": service("app"), "default": conf}]})
}

#[tokio::test]
async fn a_rate_limit_counts_only_calls_and_survives_other_changes() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    mesh.apply("MeshHealthCheck", "check", check_health("/health")).await?;
    let limit = json!({"local": {"http": {"requestRate": {"num": 3, "interval": "24h"}}}});
    mesh.apply("MeshRateLimit", "limit", for_all_proxies(limit)).await?;
    let before = application.count("GET /health");
    poll("ten checks arrive", SOON, async || Ok(application.count("GET /health")), |count| *count > before + 10)
        .await?;
    // An open connection gets the limit after its next request.
    let call = async || mesh.ask("GET", "/call", "").await;
    poll("the limit is used up", SOON, call, |answer| answer.starts_with("HTTP/1.1 429")).await?;
    ensure!(application.count("GET /call") >= 3);

    let other =
        json!({"allow": [{"spiffeID": {"type": "Exact", "value": "spiffe://default.default.mesh.local/other"}}]});
    let timeout = json!({"http": {"requestTimeout": "50s"}});
    for (kind, conf) in [("MeshTrafficPermission", other), ("MeshTimeout", timeout)] {
        mesh.apply(kind, "unrelated", for_all_proxies(conf)).await?;
        expect(&mesh, 429, "GET", "/call /health", "").await?;
    }
    expect(&mesh, 429, "GET", "/call", "user-agent: Envoy/HC\r\n").await
}

#[tokio::test]
#[ignore = "long"]
async fn check_says_when_no_instance_passes_its_health_check() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    mesh.apply("MeshHealthCheck", "check", check_health("/status/404")).await?;
    let is_reported = |report: &Value| report.to_string().contains("AllHealthChecksFail");
    mesh.control_plane.until("/check", 2 * SOON, is_reported).await?;
    expect(&mesh, 200, "GET", "/", "").await
}

#[tokio::test]
async fn a_bandwidth_is_in_bits() -> Result<()> {
    const BYTES: usize = 100_000;
    let port = start_router(axum::Router::new().fallback(async || "x".repeat(BYTES))).await?;
    let mesh = Services::with_protocol("http", &[("app", port)]).await?;
    let fault = json!({"http": [{"responseBandwidth": {"limit": "400kbps", "percentage": 100}}]});
    mesh.apply("MeshFaultInjection", "slow", for_all_proxies(fault)).await?;
    // An open connection gets the filter after its next request.
    mesh.ask("GET", "/", "").await?;
    let started = Instant::now();
    ensure!(mesh.ask("GET", "/", "").await?.len() > BYTES);
    ensure!(started.elapsed() > Duration::from_millis(1500), "{:?}", started.elapsed());
    Ok(())
}
