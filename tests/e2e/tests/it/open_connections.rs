//! What changes do to running streams. `tests/fleet` changes every kind of policy under real programs.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_support::poll;

use crate::application::{Application, echo, upgrade};
use crate::services::Services;
use crate::world::{SOON, allow};

fn access_log(path: &str) -> Value {
    json!({"rules": [{"default": {"backends": [{"type": "File", "file": {"path": path}}]}}]})
}

#[tokio::test]
async fn smoke_a_stream_outlives_the_renewal_of_its_connections_and_ends_with_its_permission() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let short_lived = json!({"networkFilter": {"operation": "Patch",
        "match": {"name": "envoy.filters.network.http_connection_manager"},
        "jsonPatches": [
            {"op": "add", "path": "/commonHttpProtocolOptions", "value": {"maxConnectionDuration": "2s"}},
            {"op": "add", "path": "/http1SafeMaxConnectionDuration", "value": true},
            {"op": "add", "path": "/drainTimeout", "value": "0.001s"}]}});
    mesh.apply("MeshProxyPatch", "age", json!({"default": {"appendModifications": [short_lived]}})).await?;
    mesh.client.call("/").await?;
    let mut stream = upgrade(mesh.port(0)?, "/", "websocket").await?;
    for proxy in [&mesh.client, &mesh.proxies[0]] {
        let expired = async || proxy.admin("/stats?usedonly&filter=http.(kri|self).*cx_max_duration_reached").await;
        poll("the connection is too old", SOON, expired, |stats: &String| !stats.is_empty()).await?;
    }
    mesh.apply("MeshAccessLog", "log", access_log("/dev/null")).await?;
    echo(&mut stream, "still there").await?;

    mesh.apply("MeshTrafficPermission", "allow", allow("Exact", "spiffe://other/caller")["spec"].take()).await?;
    assert_eq!(mesh.client.call("/").await?.0, 403);
    let is_open = async || Ok(echo(&mut stream, "forbidden").await.is_ok());
    poll("the stream is closed", SOON, is_open, |is_open| !is_open).await.map(drop)
}

#[tokio::test]
async fn filters_change_after_their_listener_and_a_rejected_one_stays_rejected() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let envoy = mesh.proxies[0].envoy_pid().await?;
    // Only the chain for mTLS has the version. Envoy would crash if the other one stayed.
    for min in ["TLS12", "TLS13"] {
        let conf = json!({"mode": "Permissive", "tlsVersion": {"min": min}});
        mesh.apply("MeshTLS", "tls", json!({"rules": [{"default": conf}]})).await?;
    }
    let mut stream = upgrade(mesh.port(0)?, "/", "websocket").await?;
    mesh.apply("MeshAccessLog", "log", access_log("/dev/null")).await?;

    let typo =
        json!({"type": "MeshAccessLog", "mesh": "default", "name": "log", "spec": access_log("/nonexistent/log")});
    mesh.control_plane.apply(&typo).await?;
    let faults = "/meshes/default/meshaccesslogs/log/_faults";
    let is_reported = |it: &Value| it["total"].as_u64() > Some(0);
    mesh.control_plane.until(faults, SOON, is_reported).await?;
    mesh.control_plane.process().stop().await?;
    mesh.control_plane.start_again().await?;
    mesh.control_plane.until(faults, SOON, is_reported).await.context("after a restart of the control plane")?;
    ensure!(mesh.proxies[0].envoy_pid().await? == envoy && mesh.client.call("/").await?.0 == 200);
    echo(&mut stream, "still there").await
}

#[tokio::test]
async fn a_name_with_the_hash_of_a_permitted_one_keeps_no_connection() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::with_protocol("tcp", &[("app", application.port())]).await?;
    let mut stream = upgrade(mesh.port(0)?, "/", "websocket").await?;
    // Envoy's hash of this ID, `xxh64(id) % 1000000`, is that of the client.
    let colliding = allow("Exact", "spiffe://default.default.mesh.local/workload/web-1129591");
    mesh.apply("MeshTrafficPermission", "allow", colliding["spec"].clone()).await?;
    let is_open = async || Ok(echo(&mut stream, "forbidden").await.is_ok());
    poll("the connection is closed", SOON, is_open, |is_open| !is_open).await.map(drop)
}

#[tokio::test]
async fn a_renamed_port_keeps_its_listener_and_gets_later_changes() -> Result<()> {
    let application = Application::start("app", None).await?;
    for protocol in ["tcp", "http"] {
        let mut mesh = Services::with_protocol(protocol, &[("app", application.port())]).await?;
        let port = mesh.proxies[0].inbound_port();
        let build_service = |name: &str| {
            let ports = json!([{"name": name, "port": port, "targetPort": port, "appProtocol": protocol}]);
            json!({"selector": {"dataplaneLabels": {"matchLabels": {"kuma.io/workload": "app"}}}, "ports": ports})
        };
        mesh.apply("MeshService", "app", build_service("first")).await?;
        let mut stream = upgrade(mesh.port(0)?, "/", "websocket").await?;
        for (name, restarts) in [("second", true), ("third", false)] {
            mesh.apply("MeshService", "app", build_service(name)).await?;
            ensure!(mesh.client.call("/").await?.0 == 200);
            let connections = format!("/stats?filter=cluster.kri_.*_{name}.upstream_cx_total");
            ensure!(mesh.client.admin(&connections).await?.trim().ends_with(": 1"), "{protocol} {name}");
            if restarts {
                mesh.control_plane.process().stop().await?;
                mesh.control_plane.start_again().await?;
            }
        }
        echo(&mut stream, "still there").await?;
        let removed = mesh.client.admin("/stats?filter=listener_manager.listener_(removed|modified)").await?;
        ensure!(removed.lines().all(|line| line.ends_with(": 0")), "{protocol}: {removed}");
    }
    Ok(())
}
