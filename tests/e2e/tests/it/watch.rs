//! `kumactl get -w` and the live stream, while proxies and control planes come and go.

use anyhow::{Context, Result};
use hyper::Method;
use sandbox::{
    ControlPlaneProcess, ControlPlaneSettings, JoinRole, Process, Proxy, Replicas, Sandbox, global_settings,
};
use serde_json::{Value, json};
use test_cluster::TestCluster;

use crate::kumactl::Kumactl;
use crate::nack::patch;
use crate::status_on_kubernetes::start;
use crate::world::SOON;

/// Starts `kumactl get -w` with the addresses of these control planes.
async fn watch(sandbox: &Sandbox, addresses: &[String], arguments: &[&str]) -> Result<Process> {
    let kumactl = Kumactl { binary: sandbox.bin("kumactl"), config: sandbox.dir().join(arguments[0]) };
    kumactl.ok(&["config", "control-planes", "add", "--name=test", "--address", &addresses.join(",")], "").await?;
    let config = format!("--config-file={}", kumactl.config.display());
    let arguments = [&[&*config, "get", "-w"], arguments].concat();
    Process::start("kumactl", &kumactl.binary, &arguments, &[], kumactl.config.with_extension("log"))
}

/// Waits for a text in the output, ignoring the widths of columns.
async fn prints(kumactl: &Process, text: &str) -> Result<()> {
    let is_printed = async || kumactl.log().split_whitespace().collect::<Vec<_>>().join(" ").contains(text);
    test_support::eventually(text, is_printed).await.with_context(|| kumactl.log())
}

async fn open(control_plane: &ControlPlaneProcess, path: &str) -> Result<reqwest::Response> {
    Ok(sandbox::http_client().timeout(SOON).build()?.get(control_plane.api() + path).send().await?)
}

/// The path of a watch that continues the current list of meshes, without an epoch.
async fn after_list(control_plane: &ControlPlaneProcess) -> Result<String> {
    let list = open(control_plane, "/meshes").await?;
    Ok(format!("/meshes?watch=true&from={}", list.headers()["kuma-revision"].to_str()?))
}

async fn receives(stream: &mut reqwest::Response, text: &str) -> Result<()> {
    while !str::from_utf8(&stream.chunk().await?.with_context(|| format!("no {text}"))?)?.contains(text) {}
    Ok(())
}

fn mesh(name: &str) -> Value {
    json!({"type": "Mesh", "name": name})
}

#[tokio::test]
async fn a_global_control_plane_streams_the_proxies_of_two_zones() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mut global = ControlPlaneProcess::start(&sandbox, "global", global_settings()).await?;
    let kumactl = watch(&sandbox, &[global.api()], &["dataplanes"]).await?;
    let mut running = Vec::new();
    for name in ["east", "west"] {
        let zone = ControlPlaneProcess::join(&sandbox, name, &global, global.zone_port()).await?;
        zone.until("/meshes/default", SOON, |_| true).await?;
        let proxy = format!("web-{name}");
        running.push((Proxy::join(&sandbox, &zone, &proxy, JoinRole::Client(&[])).await?, zone));
        prints(&kumactl, &format!("ADDED default {proxy}")).await?;
    }
    let policy = watch(&sandbox, &[global.api()], &["meshproxypatch", "patch", "-oyaml"]).await?;
    let mut stream = open(&global, "/_live").await?;
    global.apply(&patch("no-address")).await?;
    receives(&mut stream, "DataplaneInsight").await?;
    prints(&policy, "type: ADDED").await?;
    global.process().stop().await?;
    receives(&mut stream, "shutdown").await?;
    prints(&kumactl, "shutting down").await
}

#[tokio::test]
async fn a_store_that_starts_empty_is_listed_again() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let variables = vec![("KUMA_STORE_TYPE", "memory".to_owned())];
    let mut control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings { variables }).await?;
    let path = after_list(&control_plane).await?;
    control_plane.apply(&mesh("lost")).await?;
    let kumactl = watch(&sandbox, &[control_plane.api()], &["meshes"]).await?;
    prints(&kumactl, "ADDED lost").await?;
    control_plane.process().kill().await?;
    control_plane.start_again().await?;
    control_plane.apply(&mesh("new")).await?;
    assert_eq!(open(&control_plane, &path).await?.status(), 410);
    for text in ["Listing again", "DELETED lost", "ADDED new"] {
        prints(&kumactl, text).await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn replicas_continue_a_watch_until_they_lose_their_quorum() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let mut replicas = Replicas::start_three(&sandbox, &[("KUMA_API_SERVER_IDLE_TIMEOUT", "3s".to_owned())]).await?;
    let addresses: Vec<_> = replicas.iter().map(|(_, replica)| replica.control_plane.api()).collect();
    let kumactl = watch(&sandbox, &addresses, &["meshes", "-ojson"]).await?;
    let places = replicas.places();
    prints(&kumactl, "default").await?;
    for (round, place) in places.iter().enumerate() {
        replicas.at(*place)?.control_plane.process().kill().await?;
        let leader = &replicas.get(replicas.leader().await?)?.control_plane;
        leader.apply(&mesh(&format!("round-{round}"))).await?;
        prints(&kumactl, &format!("round-{round}")).await?;
        replicas.at(*place)?.control_plane.start_again().await?;
    }
    let log = kumactl.log();
    assert!(log.matches("ADDED").count() == 4 && log.contains("Watching again") && !log.contains("Listing"), "{log}");

    let mut stream = open(&replicas.get(places[0])?.control_plane, "/_live").await?;
    for place in &places[1..] {
        replicas.at(*place)?.control_plane.process().kill().await?;
    }
    receives(&mut stream, "stale").await?;
    prints(&kumactl, "may miss changes").await
}

#[tokio::test]
#[ignore = "long"]
async fn replicas_on_kubernetes_do_not_share_revisions() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::for_control_planes()?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let mut control_plane = start(&sandbox, &cluster, "kuma-cp", &[]).await?;
    let kumactl = watch(&sandbox, &[control_plane.api()], &["meshes"]).await?;
    prints(&kumactl, "ADDED default").await?;
    let shop = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": "shop"}});
    cluster.request(Method::POST, "/apis/kuma.io/v1alpha1/meshes", &shop).await?;
    prints(&kumactl, "ADDED shop").await?;
    let path = after_list(&control_plane).await?;
    control_plane.process().stop().await?;
    cluster.request(Method::DELETE, "/apis/kuma.io/v1alpha1/meshes/shop", &Value::Null).await?;
    control_plane.start_again().await?;
    assert_eq!(open(&control_plane, &path).await?.status(), 410);
    // The control plane may have annotated the default mesh in the meantime, which the new list shows too.
    prints(&kumactl, "only their result is shown. Watching again.").await?;
    prints(&kumactl, "DELETED shop").await
}

#[tokio::test]
#[ignore = "long"]
async fn replicas_on_postgres_report_a_lost_database() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let sandbox = Sandbox::for_control_planes()?;
    let database = sandbox::Postgres::start().await?;
    let (one, other) = crate::postgres::two_replicas(&sandbox, &database, "zone").await?;
    let kumactl = watch(&sandbox, &[one.api()], &["meshes"]).await?;
    let path = after_list(&other).await?;
    other.apply(&mesh("shop")).await?;
    receives(&mut open(&one, &path).await?, "shop").await?;
    prints(&kumactl, "ADDED shop").await?;
    database.crash().await?;
    prints(&kumactl, "may miss changes").await?;
    database.start_again().await?;
    prints(&kumactl, "Watching again").await
}
