//! Envoy's metrics have the same names and labels with our bootstrap as with Kuma's.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Context, Result};
use sandbox::{Process, Proxy, Sandbox};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::services::Services;
use crate::world::SOON;

/// The name and the labels of a series. As in Prometheus, an empty label is no label.
type Series = (String, BTreeSet<String>);

/// Kuma's expressions for tags, and nothing is deferred.
fn like_kuma(bootstrap: &mut Value) {
    bootstrap["deferredStatOptions"] = json!({});
    bootstrap["clusterManager"] = json!({});
    bootstrap["statsConfig"]["statsTags"] = json!([
        {"tagName": "name", "regex": r"^grpc\.((.+)\.)"},
        {"tagName": "status", "regex": r"^grpc.*streams_closed(_([0-9]+))"},
        {"tagName": "worker", "regex": r"(worker_([0-9]+)\.)"},
        {"tagName": "listener", "regex": r"((.+?)\.)rbac\."},
    ]);
}

/// Restarts an agent with a program that only sleeps in place of its Envoy.
async fn remove_envoy(sandbox: &Sandbox, proxy: &mut Proxy) -> Result<()> {
    let [program, admin] =
        ["no-envoy", "kuma-envoy-admin.sock"].map(|file| sandbox.dir().join(proxy.name()).join(file));
    let envoy = sandbox.envoy().display();
    std::fs::write(&program, format!("#!/bin/sh\n[ $1 = --version ] && exec '{envoy}' $1\nexec sleep 600\n"))?;
    std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755))?;
    proxy.process().stop().await?;
    std::fs::remove_file(&admin)?;
    // A slow start would otherwise be served from it.
    std::fs::remove_dir_all(admin.with_file_name("kuma-xds-cache"))?;
    proxy.process().respawn(&[("KUMA_DATAPLANE_RUNTIME_BINARY_PATH", program.as_os_str())])?;
    // The link follows the bootstrap, and would replace the socket of our Envoy.
    proxy.process().wait_until("linking the admin socket", SOON, async || admin.is_symlink()).await
}

/// Starts an Envoy for such an agent, with an edited bootstrap.
async fn start_envoy(mesh: &Services, proxy: &Proxy, edit: fn(&mut Value)) -> Result<Process> {
    let dir = mesh.sandbox.dir().join(proxy.name());
    let mut bootstrap = serde_json::from_slice(&std::fs::read(dir.join("bootstrap.yaml"))?)?;
    edit(&mut bootstrap);
    let file = dir.join("edited.json");
    std::fs::write(&file, bootstrap.to_string())?;
    let flags = "--disable-hot-restart --concurrency 1 --drain-time-s 1 --config-path".split(' ');
    let arguments: Vec<_> = flags.map(OsStr::new).chain([file.as_os_str()]).collect();
    let mut envoy = Process::start(proxy.name(), mesh.sandbox.envoy(), &arguments, &[], dir.join("envoy.log"))?;
    let is_live = async || proxy.admin("/ready").await.is_ok_and(|state| state.contains("LIVE"));
    envoy.wait_until("being ready", SOON, is_live).await?;
    Ok(envoy)
}

async fn series(mesh: &Services, query: &str) -> Result<BTreeSet<Series>> {
    let mut all = BTreeSet::new();
    for proxy in [&mesh.proxies[0], &mesh.client] {
        let text = proxy.admin(&format!("/stats/prometheus{query}")).await?;
        for (name, rest) in text.lines().filter_map(|line| line.split_once('{')) {
            let (labels, _) = rest.rsplit_once('}').context("the labels do not end")?;
            let labels = labels.split(',').filter(|label| !label.is_empty() && !label.ends_with("=\"\""));
            all.insert((name.to_owned(), labels.chain([proxy.name()]).map(str::to_owned).collect()));
        }
    }
    Ok(all)
}

/// All series of new Envoys after a permitted and a denied call, and those of them that were updated.
async fn after_calls(mesh: &Services, edit: fn(&mut Value)) -> Result<[BTreeSet<Series>; 2]> {
    let mut server = start_envoy(mesh, &mesh.proxies[0], edit).await?;
    let mut client = start_envoy(mesh, &mesh.client, edit).await?;
    let is_endpoint = |line: &str| line.starts_with("kri_msvc") && line.ends_with("health_flags::healthy");
    let has_endpoint = async || mesh.client.admin("/clusters").await.is_ok_and(|text| text.lines().any(is_endpoint));
    client.wait_until("having an endpoint", SOON, has_endpoint).await?;
    for denied in ["other", "client"] {
        let id = json!({"type": "Exact", "value": format!("spiffe://default.default.mesh.local/workload/{denied}")});
        mesh.apply("MeshTrafficPermission", "deny", json!({"rules": [{"default": {"deny": [{"spiffeID": id}]}}]}))
            .await?;
        for headers in ["", "content-type: application/grpc\r\n"] {
            let answer = mesh.ask("POST", "/shop.Cart/Add", headers).await.unwrap_or_default();
            assert_eq!(answer.contains("grpc-status: 0"), denied == "other", "{answer}");
        }
    }
    let found = [series(mesh, "").await?, series(mesh, "?usedonly").await?];
    client.kill().await?;
    server.kill().await?;
    Ok(found)
}

async fn check(protocol: &'static str, metric: &str, label: &str) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    let app = axum::Router::new().fallback(async || [("content-type", "application/grpc"), ("grpc-status", "0")]);
    tokio::spawn(async move { axum::serve(listener, app).await });
    let mut mesh = Services::with_protocol(protocol, &[("app", port)]).await?;
    for proxy in [&mut mesh.client, &mut mesh.proxies[0]] {
        remove_envoy(&mesh.sandbox, proxy).await?;
    }
    let [ours, our_used] = after_calls(&mesh, |_| {}).await?;
    let [kumas, kumas_used] = after_calls(&mesh, like_kuma).await?;

    assert!(our_used.iter().any(|(name, labels)| name == metric && labels.contains(label)), "{our_used:?}");
    let different: Vec<_> = ours.difference(&kumas).chain(kumas_used.difference(&ours)).collect();
    assert!(different.is_empty(), "{different:?}");
    // Only clusters that were never called lack some series.
    let is_of_idle_cluster =
        |(_, labels): &&Series| labels.iter().any(|it| it.starts_with("envoy_cluster_name=\"system_"));
    let (deferred, missing): (Vec<_>, Vec<_>) = kumas.difference(&ours).partition(is_of_idle_cluster);
    assert!(missing.is_empty(), "{missing:?}");
    assert!(!deferred.is_empty(), "no statistics are deferred");
    Ok(())
}

#[tokio::test]
async fn metrics_of_http_are_those_of_kuma() -> Result<()> {
    check("http", "envoy_rbac_denied", "listener=\"http.self_inbound_dp_main\"").await
}

#[tokio::test]
async fn metrics_of_grpc_are_those_of_kuma() -> Result<()> {
    check("grpc", "envoy_cluster_grpc_success", "envoy_cluster_name=\"self_inbound_dp_main\"").await
}

#[tokio::test]
async fn metrics_of_tcp_are_those_of_kuma() -> Result<()> {
    check("tcp", "envoy_rbac_allowed", "listener=\"self_inbound_dp_main\"").await
}
