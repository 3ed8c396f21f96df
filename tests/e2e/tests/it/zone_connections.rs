//! How zones connect to the global control plane, and the quickstart that shows them.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sandbox::{ControlPlaneProcess, Replicas, Sandbox, global_settings, zone_settings};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::kumactl::Kumactl;
use crate::world::SOON;

/// How long the quickstart may take.
const QUICKSTART_LIMIT: Duration = Duration::from_secs(600);

fn timeout(name: &str) -> Value {
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "7s"}}]);
    json!({"type": "MeshTimeout", "mesh": "default", "name": name, "spec": {"to": to}})
}

#[tokio::test]
async fn another_replica_of_a_zone_takes_over_its_connection() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let settings = zone_settings(sandbox, "east", &global, global.zone_port()).await?;
    let mut zone = Replicas::start_three(sandbox, &settings.variables).await?;
    let is_whole = |zones: &Value| zones["items"][0]["online"] == true && zones["items"][0]["replicas"] == 3;
    global.until("/zones/_vitals", SOON, is_whole).await?;

    let leader = zone.leader().await?;
    zone.at(leader)?.control_plane.process().kill().await?;
    global.apply(&timeout("after-the-leader")).await?;
    let has_policy = |list: &Value| list.to_string().contains("after-the-leader");
    for place in zone.places().into_iter().filter(|place| *place != leader) {
        zone.get(place)?.control_plane.until("/meshes/default/meshtimeouts", SOON, has_policy).await?;
    }
    let connections = global.get("/zones/east/_overview").await?;
    let connections = connections.pointer("/zoneInsight/subscriptions").and_then(Value::as_array).cloned();
    let open = |connection: &&Value| connection["disconnectTime"].is_null();
    ensure!(connections.iter().flatten().filter(open).count() == 1, "{connections:?}");
    Ok(())
}

#[tokio::test]
async fn a_zone_with_a_wrong_token_is_told_so_and_connects_with_the_right_one() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let settings = zone_settings(sandbox, "east", &global, global.zone_port()).await?;
    let kumactl = Kumactl::for_control_plane(sandbox, &global).await?;
    let token = async |zone| kumactl.ok(&["generate", "zone-token", "--zone", zone, "--valid-for=1h"], "").await;
    let file = sandbox.dir().join("east.token");
    std::fs::write(&file, token("west").await?)?;
    // It has no mesh before it is connected, so only its log is waited for.
    let mut zone = ControlPlaneProcess::launch(sandbox, "east", settings, &[])?;
    let log = sandbox.dir().join("east.log");
    let is_told = async || {
        let log = std::fs::read_to_string(&log).unwrap_or_default();
        log.contains(r#"the zone token is that of zone \"west\", not of zone \"east\""#)
    };
    zone.process().wait_until("being refused", SOON, is_told).await?;
    ensure!(global.get("/zones").await?["total"] == 0, "a zone that is refused leaves no trace");

    std::fs::write(&file, token("east").await?)?;
    global.until("/zones/_vitals", SOON, |zones| zones["items"][0]["online"] == true).await.map(drop)
}

#[tokio::test]
#[ignore = "long"]
async fn the_quickstart_shows_one_zone_to_its_end() -> Result<()> {
    let steps = [
        "with the default permission: 200",
        "without a permission: 403",
        "with a permission: 200",
        "through the gateway edge",
        "kumactl check finds it",
        "the typo was never stored",
    ];
    run_quickstart(&[], &steps).await
}

#[tokio::test]
#[ignore = "long"]
async fn the_quickstart_shows_two_zones_to_its_end() -> Result<()> {
    let steps = [
        "holds in both",
        "orders in west saw",
        "No: zone west cannot be lost",
        "east was drained and undrained",
        "starts from its replica",
        "none failed",
        "zone west: online",
    ];
    run_quickstart(&["--zones", "2"], &steps).await
}

/// Fails unless the quickstart prints these steps, and cleans up.
async fn run_quickstart(flags: &[&str], steps: &[&str]) -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mut quickstart = Command::new(sandbox.bin("quickstart"));
    quickstart.args(flags).arg("--once").stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(QUICKSTART_LIMIT, quickstart.output()).await.context("it does not end")??;
    let shown = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{shown}{}", String::from_utf8_lossy(&output.stderr));
    for step in steps.iter().chain(&["every trace is removed"]) {
        ensure!(shown.contains(step), "{step:?} is missing:\n{shown}");
    }
    Ok(())
}

#[tokio::test]
async fn a_zone_connects_with_an_inline_token_and_does_not_show_it() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let kumactl = Kumactl::for_control_plane(sandbox, &global).await?;
    let token = kumactl.ok(&["generate", "zone-token", "--zone=east", "--scope=cp", "--valid-for=1h"], "").await?;
    let mut settings = zone_settings(sandbox, "east", &global, global.zone_port()).await?;
    settings.variables.retain(|(name, _)| !name.ends_with("TOKEN_PATH"));
    settings.variables.push(("KUMA_MULTIZONE_ZONE_KDS_AUTH_TOKEN_INLINE", token.clone()));
    let _zone = ControlPlaneProcess::launch(sandbox, "east", settings, &[])?;
    let overview = global.until("/zones/_overview", SOON, |zones| zones.to_string().contains("tokenInline")).await?;
    ensure!(!overview.to_string().contains(token.trim()));
    Ok(())
}
