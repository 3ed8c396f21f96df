//! What is seen of a proxy: its own admin API through the control plane, its metrics, and its access log.

use std::os::unix::fs::PermissionsExt;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_support::until;

use crate::collector::Collector;
use crate::status::resource;
use crate::world::{SOON, World};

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
async fn the_default_access_log_has_no_query_and_is_closed_to_other_users_and_follows_a_rotation() -> Result<()> {
    let open = tempfile::tempdir()?;
    let mut world = World::permitted("24h").await?;
    // Envoy is confined, and could not create the second file by itself.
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
    for file in files.iter().chain(&files) {
        let call_and_read = async || {
            world.client.call("/pay?access_token=hunter2").await?;
            Ok(std::fs::read_to_string(file).unwrap_or_default())
        };
        let log = until("a line in the log", call_and_read, |log: &String| log.contains("GET /pay")).await?;
        ensure!(log.contains("\"GET /pay HTTP/") && !log.contains("hunter2"), "{log}");
        assert_eq!(std::fs::metadata(file)?.permissions().mode() & 0o007, 0);
        let caller =
            if *file == files[0] { "\"client\"" } else { "\"spiffe://default.default.mesh.local/workload/client\"" };
        ensure!(log.contains(caller), "{log}");
        std::fs::rename(file, file.with_extension("1"))?;
        for proxy in [&mut world.client, &mut world.backend] {
            proxy.process().signal(nix::sys::signal::Signal::SIGUSR1)?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn spans_say_who_has_called_what_and_lost_logs_are_a_finding() -> Result<()> {
    let world = World::permitted("24h").await?;
    let collector = Collector::start().await?;
    let zipkin = json!({"type": "Zipkin", "zipkin": {"url": collector.zipkin_url}});
    world.control_plane.apply(&resource("MeshTrace", "trace", json!({"default": {"backends": [zipkin]}}))).await?;
    let nobody = json!({"type": "Tcp", "tcp": {"address": format!("127.0.0.1:{}", sandbox::free_port()?)}});
    world
        .control_plane
        .apply(&resource("MeshAccessLog", "log", json!({"rules": [{"default": {"backends": [nobody]}}]})))
        .await?;
    for (kind, attribute, value) in [
        ("SERVER", "kuma.caller", "spiffe://default.default.mesh.local/workload/client"),
        ("CLIENT", "service.peer.name", "backend"),
    ] {
        let find_span = async || {
            world.client.call("/pay?card=1").await?;
            Ok(collector.spans()?.into_iter().find(|span| span["kind"] == kind))
        };
        let span = until("a span", find_span, Option::is_some).await?.context("no span")?;
        let tags = &span["tags"];
        let found = [&span["name"], &tags["url.path"], &tags["http.response.status_code"], &tags[attribute]];
        assert_eq!(found, ["GET", "/pay", "200", value], "{span:#}");
    }
    let is_named =
        |report: &serde_json::Value| report.to_string().contains("backend-1 drops access logs for 127.0.0.1:");
    world.control_plane.until("/check", SOON, is_named).await.map(drop)
}
