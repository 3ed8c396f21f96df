//! What is seen of a proxy: its own admin API through the control plane, and its metrics.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_support::until;

use crate::world::World;

#[tokio::test]
async fn a_proxy_shows_its_configuration_and_its_metrics() -> Result<()> {
    let world = World::permitted("24h").await?;
    let dump = world.control_plane.get("/meshes/default/dataplanes/backend-1/xds").await?;
    ensure!(dump["configs"].as_array().is_some_and(|configs| !configs.is_empty()), "{dump}");
    ensure!(!dump.to_string().contains("eyJ"), "the proxy's token is shown");

    // The port is free now; whoever takes it meanwhile fails the test, which is as rare as it gets.
    let port = sandbox::free_port()?;
    let metrics = json!({
        "type": "MeshMetric",
        "mesh": "default",
        "name": "metrics",
        "spec": {
            "targetRef": {"kind": "Dataplane", "labels": {"kuma.io/workload": "backend"}},
            "default": {"backends": [{"type": "Prometheus", "prometheus": {"port": port, "path": "/metrics"}}]},
        },
    });
    world.control_plane.apply(&metrics).await?;
    let http = sandbox::http_client().build().context("an HTTP client")?;
    let scrape = async || Ok(http.get(format!("http://127.0.0.1:{port}/metrics")).send().await?.text().await?);
    let is_complete =
        |text: &String| text.contains("envoy_http_downstream_rq") && text.contains("kuma_workload=\"backend\"");
    until("metrics of Envoy", scrape, is_complete).await.map(drop)
}
