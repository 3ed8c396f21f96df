//! A machine joins and leaves.

use anyhow::{Context, Result, ensure};
use sandbox::{Process, RunningWorkload, free_port};
use serde_json::json;

use crate::world::{SOON, World};

#[tokio::test]
async fn a_machine_joins_is_reported_for_its_wrong_port_and_leaves() -> Result<()> {
    let (world, application) = (World::permitted("24h").await?, RunningWorkload::start("vm").await?);
    let grant = json!({"workload": {"mesh": "default", "workload": "backend"}});
    let request = json!({"grant": grant, "uses": 1, "validForSeconds": 600, "credentialValidForSeconds": 3600});
    let answer = world.control_plane.post("/tokens/join", &request).await?;
    let variables = [
        ("KUMA_JOIN_TOKEN", answer["token"].as_str().context("no token")?.to_owned()),
        ("KUMA_DATAPLANE_RUNTIME_BINARY_PATH", world.sandbox.envoy().display().to_string()),
    ];
    let (state, log) = (world.sandbox.dir().join("vm"), world.sandbox.dir().join("vm.log"));
    let start = |command: &str| {
        let directory = state.display().to_string();
        let arguments: Vec<_> = command.split(' ').chain(["--state-dir", &directory]).collect();
        Process::start("kuma-dp", &world.sandbox.bin("kuma-dp"), &arguments, &variables, log.clone())
    };
    let ports = format!("--port {} --service-port {}", free_port()?, application.port());
    let mut proxy = start(&format!("join --foreground --name vm --address 127.0.0.1 {ports}"))?;
    let is_ready = async || std::fs::read_to_string(&log).is_ok_and(|text| text.contains("\nReady."));
    proxy.wait_until("ready", SOON, is_ready).await?;
    ensure!(proxy.log().contains("spiffe://default.default.mesh.local/workload/backend"), proxy.log());
    world.control_plane.until("/faults", SOON, |faults| faults.to_string().contains("has none of the ports")).await?;

    ensure!(start("leave")?.ended(SOON).await?.success(), proxy.log());
    ensure!(proxy.ended(SOON).await?.success() && !state.exists(), proxy.log());
    ensure!(world.control_plane.get("/meshes/default/dataplanes/vm").await.is_err());
    Ok(())
}
