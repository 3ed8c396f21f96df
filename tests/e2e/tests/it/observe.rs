//! What is seen of a proxy: its own admin API through the control plane, its metrics, and its access log.

use std::os::unix::fs::PermissionsExt;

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

#[tokio::test]
async fn the_default_access_log_has_no_query_and_is_closed_to_other_users() -> Result<()> {
    let open = tempfile::tempdir()?;
    let world = World::permitted("24h").await?;
    // Envoy creates the first file. It is confined, so `kuma-dp` creates the second.
    let files = [open.path().join("outbound.log"), world.sandbox.dir().join("inbound.log")];
    let [outbound, inbound] =
        files.each_ref().map(|path| json!({"backends": [{"type": "File", "file": {"path": path}}]}));
    for (name, spec) in [
        ("outbound", json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": outbound}]})),
        ("inbound", json!({"rules": [{"default": inbound}]})),
    ] {
        world
            .control_plane
            .apply(&json!({"type": "MeshAccessLog", "mesh": "default", "name": name, "spec": spec}))
            .await?;
    }
    for file in &files {
        let call_and_read = async || {
            world.client.call("/pay?access_token=hunter2").await?;
            Ok(std::fs::read_to_string(file).unwrap_or_default())
        };
        let log = until("a line in the log", call_and_read, |log: &String| log.contains("GET /pay")).await?;
        ensure!(log.contains("\"GET /pay HTTP/") && !log.contains("hunter2"), "{log}");
        assert_eq!(std::fs::metadata(file)?.permissions().mode() & 0o007, 0);
    }
    Ok(())
}
