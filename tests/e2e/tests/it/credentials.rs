//! Token and CA files that change while proxies and zones run.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use identity::x509::{KeyAlgorithm, Purpose, generate_for_hosts};
use sandbox::{Calls, ControlPlaneProcess, Process, Sandbox, global_settings, zone_settings};
use serde_json::{Value, json};

use crate::world::{SOON, World, allow};

#[tokio::test]
#[ignore = "long"]
async fn a_proxy_connects_with_its_renewed_token_after_the_former_has_expired() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let mut calls = Calls::start(world.client.outbound_port(0).context("no outbound")?, Duration::from_millis(20))?;
    let dir = world.sandbox.dir().to_owned();
    let file = dir.join("backend-1/token");
    let log = dir.join("backend-1.log");
    let short = json!({"mesh": "default", "name": "backend-1", "workload": "backend", "validFor": "30s"});
    fs::write(&file, world.control_plane.token("dataplane", &short).await?)?;
    until_logged(world.backend.process(), &log, "reloaded").await?;
    restart(&mut world.control_plane).await?;
    until_logged(world.control_plane.process(), &dir.join("kuma-cp.log"), "connected proxy has expired").await?;

    let renewed = world.control_plane.dataplane_token("default", "backend-1", "backend").await?;
    renew_and_damage(world.backend.process(), &log, &file, &renewed).await?;
    restart(&mut world.control_plane).await?;
    until_connected(&mut world).await?;
    ensure!(!world.backend.admin("/config_dump").await?.contains(&renewed), "Envoy shows the token");
    calls.more(20, SOON).await?;
    ensure_lossless_and_configured(&world, calls).await
}

#[tokio::test]
async fn proxies_trust_the_new_authority_in_their_file() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let mut calls = Calls::start(world.client.outbound_port(0).context("no outbound")?, Duration::from_millis(20))?;
    replace_authority(&mut world.control_plane).await?;
    until_connected(&mut world).await?;
    calls.more(20, SOON).await?;
    ensure_lossless_and_configured(&world, calls).await?;

    world.backend.process().stop().await?;
    let log = world.backend.process().log();
    ensure!(log.contains("sends callers to other instances"), "the stop notice was not accepted:\n{log}");
    Ok(())
}

#[tokio::test]
async fn proxies_acknowledge_each_stage_of_a_rotation_of_the_control_plane_ca() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let mut calls = Calls::start(world.client.outbound_port(0).context("no outbound")?, Duration::from_millis(20))?;
    for stage in ["publish", "switch", "retire", "done"] {
        let status = world.control_plane.until("/control-plane-ca", SOON, |it| it["waitingFor"] == json!([])).await?;
        let step = world.control_plane.post("/control-plane-ca/advance", &json!({"from": status["step"]})).await?;
        ensure!(step["stage"] == stage, "{step}");
    }
    ensure!(world.control_plane.delete("/globalsecrets/kuma-control-plane-ca").await.is_err());
    restart(&mut world.control_plane).await?;
    until_connected(&mut world).await?;
    calls.more(20, SOON).await?;
    ensure_lossless_and_configured(&world, calls).await
}

#[tokio::test]
async fn a_zone_connects_with_the_last_good_token_and_authority() -> Result<()> {
    let sandbox = &Sandbox::for_control_planes()?;
    let mut global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let [ca_file, token_file, log] = ["global.crt", "east.token", "east.log"].map(|name| sandbox.dir().join(name));
    fs::copy(global.ca_file(), &ca_file)?;
    let mut settings = zone_settings(sandbox, "east", &global, global.zone_port()).await?;
    settings.variables.push(("KUMA_MULTIZONE_ZONE_KDS_ROOT_CA_FILE", ca_file.display().to_string()));
    let mut zone = ControlPlaneProcess::start(sandbox, "east", settings).await?;

    let renewed = global.token("zone", &json!({"zone": "east", "scope": ["cp"], "validFor": "1h"})).await?;
    let former = identity::token::token_id(&fs::read_to_string(&token_file)?);
    let mut revocations = identity::token::secret_spec(former.as_bytes());
    revocations["type"] = json!("GlobalSecret");
    revocations["name"] = json!("zone-token-revocations");
    renew_and_damage(zone.process(), &log, &token_file, &renewed).await?;
    global.apply(&revocations).await?;
    replace_authority(&mut global).await?;
    renew_and_damage(zone.process(), &log, &ca_file, &fs::read_to_string(global.ca_file())?).await?;
    restart(&mut global).await?;
    global.apply(&allow("Exact", "spiffe://default.east.mesh.local/workload/late")).await?;
    let has_arrived = |list: &Value| list.to_string().contains("workload/late");
    zone.until("/meshes/default/meshtrafficpermissions", SOON, has_arrived).await.map(drop)
}

#[tokio::test]
async fn a_revoked_proxy_says_so_is_reported_and_deletes_its_cache() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let dir = world.sandbox.dir().to_owned();
    let id = identity::token::token_id(&fs::read_to_string(dir.join("backend-1/token"))?);
    let mut revocations = identity::token::secret_spec(id.as_bytes());
    revocations["type"] = json!("Secret");
    revocations["mesh"] = json!("default");
    revocations["name"] = json!("dataplane-token-revocations-default");
    world.control_plane.apply(&revocations).await?;
    until_logged(world.backend.process(), &dir.join("backend-1.log"), "refuses this proxy: the token is revoked")
        .await?;
    let is_reported = |report: &Value| report.to_string().contains("the token is revoked");
    world.control_plane.until("/faults", SOON, is_reported).await?;
    until_logged(world.backend.process(), &dir.join("backend-1.log"), "deleted the configuration cache").await?;
    world.backend.process().stop().await?;
    ensure!(!dir.join("backend-1/kuma-xds-cache/config.gz").exists());
    Ok(())
}

/// Writes a file, cuts its end off, and removes it. The process must log each step.
async fn renew_and_damage(process: &mut Process, log: &Path, file: &Path, content: &str) -> Result<()> {
    let name = file.display();
    process.clear_log()?;
    fs::write(file, content)?;
    until_logged(process, log, &format!("reloaded {name}")).await?;
    fs::write(file, &content[..content.len() - 50])?;
    until_logged(process, log, &format!("{name} has ")).await?;
    fs::remove_file(file)?;
    until_logged(process, log, &format!("{name} could not be read")).await
}

async fn until_logged(process: &mut Process, log: &Path, text: &str) -> Result<()> {
    process.wait_until(text, SOON, async || fs::read_to_string(log).is_ok_and(|log| log.contains(text))).await
}

async fn restart(control_plane: &mut ControlPlaneProcess) -> Result<()> {
    control_plane.process().kill().await?;
    control_plane.start_again().await
}

/// Restarts the control plane with an unrelated certificate in its work directory, which is also the CA file of its clients.
async fn replace_authority(control_plane: &mut ControlPlaneProcess) -> Result<()> {
    let hosts = ["localhost", "127.0.0.1"].map(str::to_owned);
    let pair = generate_for_hosts(&hosts, Purpose::Server, KeyAlgorithm::P256, clock::now())?;
    fs::write(control_plane.ca_file(), pair.certificate_pem)?;
    fs::write(control_plane.work_dir().join("kuma-cp.key"), pair.key_pem)?;
    restart(control_plane).await
}

/// Waits until both proxies have ADS and HDS streams to a restarted control plane.
async fn until_connected(world: &mut World) -> Result<()> {
    for streams in ["xds_streams_active", "hds_streams_active"] {
        let are_open = async || world.control_plane.metric(streams, "").await.is_ok_and(|count| count >= 2.0);
        world.backend.process().wait_until(streams, SOON, are_open).await?;
    }
    Ok(())
}

/// No call has failed, and the backend obeys a new permission.
async fn ensure_lossless_and_configured(world: &World, calls: Calls) -> Result<()> {
    let failed: Vec<_> = calls.finish().into_iter().filter_map(|call| call.answer.err()).collect();
    ensure!(failed.is_empty(), "{failed:?}");
    world.control_plane.apply(&allow("Exact", "spiffe://default.default.mesh.local/workload/other")).await?;
    world.client.call_until(SOON, |status, _| status == 403).await.map(drop)
}
