//! A machine joins and leaves.

use anyhow::{Context, Result, ensure};
use sandbox::{JoinRole, Process, Proxy, RunningWorkload, free_port};

use crate::world::{SOON, World};

/// Envoy has neither the terminal nor the standard input of `kuma-dp`.
fn check_envoy_is_detached(agent: &Process) -> Result<()> {
    let agent = agent.id().context("kuma-dp has ended")?.to_string();
    for process in std::fs::read_dir("/proc")?.flatten().map(|entry| entry.path()) {
        let status = std::fs::read_to_string(process.join("stat")).unwrap_or_default();
        if let [id, _, _, parent, _, session, ..] = status.split(' ').collect::<Vec<_>>()[..]
            && parent == agent
        {
            let [input, of_agent] = [id, parent].map(|process| std::fs::read_link(format!("/proc/{process}/fd/0")));
            ensure!(session == id && input? != of_agent?, "{status}");
            return Ok(());
        }
    }
    anyhow::bail!("Envoy does not run")
}

#[tokio::test]
async fn smoke_a_machine_joins_is_reported_for_its_wrong_port_and_leaves() -> Result<()> {
    let world = World::permitted("24h").await?;
    let application = RunningWorkload::start("vm").await?;
    let port = free_port()?;
    let service_port = application.port();
    let role = JoinRole::Service { workload: "backend", address: "127.0.0.1", port, service_port };
    let mut proxy = Proxy::join(&world.sandbox, &world.control_plane, "vm", role).await?;
    let proxy = proxy.process();
    ensure!(proxy.log().contains("spiffe://default.default.mesh.local/workload/backend"), proxy.log());
    check_envoy_is_detached(proxy)?;
    world.control_plane.until("/faults", SOON, |faults| faults.to_string().contains("has none of the ports")).await?;

    let state = world.sandbox.dir().join("vm");
    let log = world.sandbox.dir().join("leave.log");
    let arguments = ["leave", &format!("--state-dir={}", state.display())];
    let mut leave = Process::start("kuma-dp", &world.sandbox.bin("kuma-dp"), &arguments, &[], log)?;
    ensure!(leave.ended(SOON).await?.success(), leave.log());
    ensure!(proxy.ended(SOON).await?.success() && !state.exists(), proxy.log());
    ensure!(world.control_plane.get("/meshes/default/dataplanes/vm").await.is_err());
    Ok(())
}
