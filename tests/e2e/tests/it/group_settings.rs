//! Replicas take the mode, the zone name and other settings from their group, and are refused if they contradict it.

use anyhow::{Context, Result, ensure};
use sandbox::{
    ControlPlaneProcess, ControlPlaneSettings, ReplicaSettings, Replicas, Sandbox, free_port, global_settings, voters,
    zone_settings,
};
use serde_json::{Value, json};
use test_support::until;

use crate::kumactl::Kumactl;
use crate::replicas::{mesh, restore};
use crate::world::SOON;

/// Starts a replica with the command that `kumactl raft add` prints, after the variables in `prefix`.
async fn add(sandbox: &Sandbox, kumactl: &Kumactl, name: &str, prefix: &str) -> Result<ControlPlaneProcess> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let token = sandbox.dir().join("join-token");
    let printed = kumactl.ok(&["raft", "add", &address, "--token-file", &token.display().to_string()], "").await?;
    let command = printed[printed.find("KUMA_").context("no command")?..].replace("kuma-cp run", "\"$0\" run");
    let script = format!("exec env {prefix} {command}");
    ControlPlaneProcess::launch(sandbox, name, ControlPlaneSettings::default(), &["sh", "-c", &script])
}

/// Makes the second replica of a group its leader.
async fn lead(replica: &mut ControlPlaneProcess) -> Result<()> {
    replica.ready(SOON).await?;
    let id = replica.until("/raft", SOON, |status| voters(status) == 2).await?["id"].clone();
    until("a handover", async || replica.post("/raft/handover", &json!({"id": id})).await, |_| true).await?;
    let log = replica.work_dir().with_extension("log");
    let has_led = async || std::fs::read_to_string(&log).is_ok_and(|log| log.contains("default resources exist"));
    replica.process().wait_until("leading", SOON, has_led).await
}

async fn expect_refusal(replica: &mut ControlPlaneProcess, message: &str) -> Result<()> {
    let code = replica.process().ended(SOON).await?.code();
    let log = replica.process().log_tail();
    ensure!(code == Some(2) && log.contains(message), "{log}");
    Ok(())
}

fn is_only_zone(zones: &Value, name: &str) -> bool {
    zones["total"] == 1 && zones["items"][0]["name"] == name
}

#[tokio::test]
async fn a_replica_that_joins_a_global_control_plane_is_global_and_keeps_the_zones() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let mut settings = global_settings();
    settings.variables.push(("KUMA_STORE_RAFT_LISTEN", format!("127.0.0.1:{}", free_port()?)));
    let first = ControlPlaneProcess::start(sandbox, "cp-0", settings).await?;
    let east = zone_settings(sandbox, "east", &first, first.zone_port()).await?;
    let _east = ControlPlaneProcess::start(sandbox, "east", east).await?;
    let zone = first.until("/zones/east", SOON, |_| true).await?;
    let kumactl = Kumactl::for_control_plane(sandbox, &first).await?;

    let mut wrong = add(sandbox, &kumactl, "cp-1", "KUMA_MODE=zone").await?;
    expect_refusal(&mut wrong, r#"mode is "zone" here, but "global" in the group"#).await?;
    ensure!(first.get("/raft").await?["replicas"].as_array().map(Vec::len) == Some(1), "it became a member");

    let mut second = add(sandbox, &kumactl, "cp-1", "").await?;
    lead(&mut second).await?;
    ensure!(second.get("/config").await?["mode"] == "global");
    ensure!(second.scrape().await?.contains(r#"leader{zone="Global"}"#));
    let zones = second.get("/zones?consistent=true").await?;
    ensure!(is_only_zone(&zones, "east") && zones["items"][0]["creationTime"] == zone["creationTime"], "{zones}");

    let backup = sandbox.dir().join("backup");
    kumactl.ok(&["backup", "create", &backup.display().to_string()], "").await?;
    restore(sandbox, &backup, "restored").await?;
    let restored = ControlPlaneProcess::start(sandbox, "restored", ControlPlaneSettings::default()).await?;
    ensure!(is_only_zone(&restored.get("/zones").await?, "east"));
    Ok(())
}

#[tokio::test]
async fn a_zone_is_renamed_on_all_replicas_also_on_one_that_was_down() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let file = sandbox.dir().join("kuma-cp.yaml");
    let configure = |name: &str| std::fs::write(&file, json!({"multizone": {"zone": {"name": name}}}).to_string());
    configure("east")?;
    let script = format!("exec \"$0\" run -c {}", file.display());
    let mut group = Replicas::default();
    for by in [&["sh", "-c", script.as_str()][..], &[], &[]] {
        let place = group.launch(sandbox, ReplicaSettings { by, ..ReplicaSettings::default() })?;
        group.until_it_votes(place).await?;
    }
    group.until_whole().await?;
    let mut first = group.take(0)?.control_plane;
    first.process().stop().await?;
    configure("west")?;
    first.launch_again()?;
    expect_refusal(&mut first, r#"multizone.zone.name is "west" here, but "east" in the group"#).await?;

    let kumactl = Kumactl::for_control_plane(sandbox, &group.get(group.followers().await?[0])?.control_plane).await?;
    let backup = sandbox.dir().join("backup").display().to_string();
    kumactl.ok(&["backup", "create", &backup], "").await?;
    kumactl.ok(&["raft", "set", "--restart", "multizone.zone.name=west"], "").await?;
    for (_, replica) in group.iter() {
        replica.control_plane.until("/config", SOON, |config| config["multizone"]["zone"]["name"] == "west").await?;
        replica.control_plane.until("/zones", SOON, |zones| is_only_zone(zones, "west")).await?;
    }

    configure("east")?;
    first.launch_again()?;
    expect_refusal(&mut first, r#"multizone.zone.name is "east" here, but "west" in the group"#).await?;
    configure("west")?;
    first.start_again().await?;

    kumactl.ok(&["backup", "restore", &backup], "").await?;
    let shown = kumactl.ok(&["raft", "settings"], "").await?;
    ensure!(shown.contains("west"), "a restore has renamed the zone: {shown}");
    Ok(())
}

#[tokio::test]
async fn a_standalone_zone_is_federated_and_a_new_replica_takes_over_its_connection() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    global.apply(&mesh("first")).await?;
    let mut settings = zone_settings(sandbox, "east", &global, global.zone_port()).await?;
    settings.variables.retain(|(name, _)| !name.ends_with("GLOBAL_ADDRESS"));
    settings.variables.push(("KUMA_STORE_RAFT_LISTEN", format!("127.0.0.1:{}", free_port()?)));
    let first = ControlPlaneProcess::start(sandbox, "cp-0", settings).await?;
    let kumactl = Kumactl::for_control_plane(sandbox, &first).await?;

    let address = format!("multizone.zone.globalAddress=grpcs://localhost:{}", global.zone_port());
    kumactl.ok(&["raft", "set", "--restart", &address], "").await?;
    first.until("/meshes/first", SOON, |_| true).await?;

    let mut second = add(sandbox, &kumactl, "cp-1", "").await?;
    lead(&mut second).await?;
    global.apply(&mesh("second")).await?;
    second.until("/meshes/second", SOON, |_| true).await?;

    kumactl.ok(&["raft", "set", "--restart", "multizone.zone.globalAddress="], "").await?;
    second.until("/config", SOON, |config| config["multizone"]["zone"]["globalAddress"] == "").await?;
    Ok(())
}
