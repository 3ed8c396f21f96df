//! The steps of the demonstration with two zones.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sandbox::resources::identity;
use sandbox::{Calls, ControlPlaneProcess, Proxy, Sandbox, TwoZones};
use serde_json::{Value, json};
use test_support::poll;
use tokio::time::Instant;

use crate::demo::{CHANGE_LIMIT, Steps, ms};
use crate::resources::permission;

/// The clients of both zones.
const CLIENTS: [&str; 2] =
    ["spiffe://default.east.mesh.local/workload/client", "spiffe://default.west.mesh.local/workload/client"];

/// Pause between requests that are counted.
const PAUSE: Duration = Duration::from_millis(5);

/// A permission is written once, and holds in both zones.
pub(crate) async fn policy_reaches_both(global: &ControlPlaneProcess, zones: &TwoZones, steps: &Steps) -> Result<()> {
    for client in &zones.clients {
        let denied = client.call_until(CHANGE_LIMIT, |status, _| status == 403).await;
        denied.context("a request without permission was not denied")?;
    }
    steps.say("client -> backend without a permission, in both zones: 403, denied");
    let written = Instant::now();
    global.apply(&permission("clients", &json!({"kind": "Mesh"}), &CLIENTS)).await?;
    let first_answer = async |client: &Proxy| {
        let answered = client.call_until(CHANGE_LIMIT, |status, _| status == 200).await;
        answered.map(|_| ms(written.elapsed())).context("a request with permission was not answered")
    };
    let [east, west] = &zones.clients;
    let (east, west) = tokio::try_join!(first_answer(east), first_answer(west))?;
    steps.say("a permission written to the global control plane holds in both");
    steps.say(format!("from the write to the first answer: {east} in east, {west} in west"));
    Ok(())
}

/// East calls a service that only west has.
pub(crate) async fn request_crosses(zones: &TwoZones, steps: &Steps) -> Result<()> {
    let mut calls = calls(&zones.clients[0], TwoZones::ORDERS)?;
    calls.until(CHANGE_LIMIT, |made| made.iter().any(|call| call.answer.is_ok())).await?;
    let answer = calls.finish().pop().context("no request")?.answer.map_err(anyhow::Error::msg)?;
    steps.say(format!("east -> orders, which runs in west alone: \"{answer}\""));
    steps.say("that went through the zone ingress of west, which cannot read it: mTLS holds from end to end");
    Ok(())
}

/// The backend of the own zone answers; when it is stopped, that of the other zone does.
pub(crate) async fn service_fails_over(zones: &mut TwoZones, sandbox: &Sandbox, steps: &Steps) -> Result<()> {
    // West answers until the backend in east has passed its first health check.
    let mut first_calls = calls(&zones.clients[0], TwoZones::BACKEND)?;
    first_calls.until(CHANGE_LIMIT, |made| made.iter().any(|call| call.is_from("backend in east"))).await?;
    drop(first_calls);
    // The backend in west may pass its first health check later, and cannot take over before that.
    let is_available = |service: &Value| service["spec"]["state"] == "Available";
    let all_available = |list: &Value| {
        let services = list["items"].as_array().into_iter().flatten();
        services.filter(|it| it["labels"]["kuma.io/display-name"] == "backend" && is_available(it)).count() == 2
    };
    zones.east.control_plane.until("/meshes/default/meshservices", CHANGE_LIMIT, all_available).await?;
    let mut calls = calls(&zones.clients[0], TwoZones::BACKEND)?;
    calls.more(50, CHANGE_LIMIT).await?;
    let stopped = Instant::now();
    zones.backends[0].process().stop().await?;
    calls.until(CHANGE_LIMIT, |made| made.last().is_some_and(|call| call.is_from("backend in west"))).await?;
    steps.say("backend is stopped in east: west answers; starting it again");
    zones.restart_backend(sandbox).await?;
    calls.until(CHANGE_LIMIT, |made| made.last().is_some_and(|call| call.is_from("backend in east"))).await?;
    let made = calls.finish();
    let elsewhere = made.iter().take(50).find(|call| !call.is_from("backend in east"));
    ensure!(elsewhere.is_none(), "the own zone is not preferred: {elsewhere:?}");
    let first = made.iter().find(|call| call.is_from("backend in west")).context("nobody in west answered")?;
    let failed = made.iter().filter(|call| call.answer.is_err()).count();
    steps.say(format!("east answers again; {failed} of {} requests failed", made.len()));
    if let Some(error) = made.iter().find_map(|call| call.answer.as_ref().err()) {
        steps.say(format!("the first failure: {error}"));
    }
    steps.say(format!("from the order to stop until the first answer of west: {}", ms(first.at - stopped)));
    Ok(())
}

/// The control plane of west dies, and its ingress restarts from the replica on its machine.
pub(crate) async fn ingress_restarts_from_its_replica(
    zones: &mut TwoZones,
    sandbox: &Sandbox,
    steps: &Steps,
) -> Result<()> {
    let west = &mut zones.west;
    let is_current = |raft: &Value| raft["ingressReplicas"][0]["lagMs"] == 0;
    west.control_plane.until("/raft", CHANGE_LIMIT, is_current).await?;
    steps.say("the ingress of west has a replica of the store, without a vote and without the secrets of the zone");
    west.control_plane.process().kill().await?;
    steps.say("the control plane of west is killed; restarting the ingress of west");
    west.ingress.process().stop().await?;
    let started = Instant::now();
    west.ingress.run_joined(sandbox).await?;
    let mut calls = calls(&zones.clients[0], TwoZones::ORDERS)?;
    calls.until(CHANGE_LIMIT, |made| made.iter().any(|call| call.answer.is_ok())).await?;
    steps.say(format!("it starts from its replica: east reaches orders again after {}", ms(started.elapsed())));
    west.control_plane.start_again().await?;
    west.control_plane.until("/raft", CHANGE_LIMIT, is_current).await?;
    steps.say("the control plane of west is back, and the replica follows it without lag");
    Ok(())
}

/// Shortens the lifetime of certificates enough to see one that is renewed.
async fn shorten_certificates(global: &ControlPlaneProcess, zones: &TwoZones) -> Result<()> {
    let [east, west] = &zones.clients;
    let before = [east.certificate().await?, west.certificate().await?];
    global.apply(&identity("40s")).await?;
    for (client, before) in zones.clients.iter().zip(before) {
        wait_for_new_certificate(client, &before).await?;
    }
    Ok(())
}

async fn wait_for_new_certificate(client: &Proxy, previous_serial: &str) -> Result<()> {
    let what = format!("a new certificate of {}", client.name());
    poll(&what, CHANGE_LIMIT, async || client.certificate().await, |serial| serial != previous_serial).await?;
    Ok(())
}

/// The global control plane dies. Both zones go on, take new proxies and renew certificates.
pub(crate) async fn zones_live_without_global(
    global: &mut ControlPlaneProcess,
    zones: &TwoZones,
    sandbox: &Sandbox,
    steps: &Steps,
) -> Result<()> {
    shorten_certificates(global, zones).await?;
    global.process().kill().await?;
    steps.say("the global control plane is killed");
    let [east, west] = &zones.clients;
    let from_east = calls(east, TwoZones::ORDERS)?;
    let from_west = calls(west, TwoZones::BACKEND)?;
    let before = [east.certificate().await?, west.certificate().await?];
    for zone in [&zones.east, &zones.west] {
        let joined = Instant::now();
        let mut late = zones.join_client(sandbox, zone, &format!("{}-client-2", zone.name)).await?;
        late.call_until(CHANGE_LIMIT, |status, _| status == 200).await?;
        steps.say(format!("a new proxy joined {}; first answer after {}", zone.name, ms(joined.elapsed())));
        late.process().stop().await?;
    }
    steps.say("waiting until certificates are renewed, which are valid for 40 seconds here");
    for (client, before) in zones.clients.iter().zip(before) {
        wait_for_new_certificate(client, &before).await?;
        steps.say(format!("the certificate of {} was renewed", client.name()));
    }
    let made = [from_east.finish(), from_west.finish()].concat();
    let failed: Vec<_> = made.iter().filter_map(|call| call.answer.as_ref().err()).collect();
    ensure!(failed.is_empty(), "of {} requests without the global control plane these failed: {failed:?}", made.len());
    steps.say(format!("meanwhile {} requests in and between the zones; none failed", made.len()));
    Ok(())
}

/// The global control plane is started again. Both zones connect, and it shows how they do.
pub(crate) async fn global_returns(global: &mut ControlPlaneProcess, steps: &Steps) -> Result<()> {
    steps.say("starting the global control plane again");
    global.start_again().await?;
    let is_current = |zone: &Value| zone["online"] == true && zone["behind"] == 0 && zone["replicas"] == 1;
    let are_current = |zones: &Value| zones["items"].as_array().is_some_and(|zones| zones.iter().all(is_current));
    let zones = global.until("/zones/_vitals", CHANGE_LIMIT, are_current).await?;
    for zone in zones["items"].as_array().into_iter().flatten() {
        let name = zone["name"].as_str().unwrap_or_default();
        steps.say(format!("it shows zone {name}: online, {} proxies, nothing missing", zone["proxies"]));
    }
    Ok(())
}

fn calls(client: &Proxy, outbound: usize) -> Result<Calls> {
    Calls::start(client.outbound_port(outbound).context("no outbound")?, PAUSE)
}
