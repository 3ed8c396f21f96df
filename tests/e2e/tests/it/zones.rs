//! Two zones under a global control plane, with requests from one to the other.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sandbox::{
    Call, Calls, ControlPlaneProcess, JoinRole, Proxy, Replicas, Sandbox, TcpLoadBalancer, TwoZones, global_settings,
};
use serde_json::{Value, json};
use test_support::{poll, until};

use crate::world::SOON;

/// Pause between requests.
const PAUSE: Duration = Duration::from_millis(10);

/// Permission for the workloads of both zones to call everything.
pub(crate) fn allow_both() -> Value {
    let of =
        |zone: &str| json!({"spiffeID": {"type": "Prefix", "value": format!("spiffe://default.{zone}.mesh.local/")}});
    let rules = json!([{"default": {"allow": [of("east"), of("west")]}}]);
    json!({"type": "MeshTrafficPermission", "mesh": "default", "name": "allow", "spec": {"rules": rules}})
}

/// A policy for the requests to the backend of all zones.
fn locality(awareness: &Value) -> Value {
    let backend = json!({"kind": "MeshMultiZoneService", "labels": {"kuma.io/display-name": "backend"}});
    json!({
        "type": "MeshLoadBalancingStrategy",
        "mesh": "default",
        "name": "locality",
        "spec": {"to": [{"targetRef": backend, "default": {"localityAwareness": awareness}}]},
    })
}

pub(crate) fn calls(client: &Proxy, outbound: usize) -> Result<Calls> {
    Calls::start(client.outbound_port(outbound).context("no outbound")?, PAUSE)
}

/// Waits until the last requests were all answered by workloads with one of these names, and each of them answered.
async fn until_answered_by(calls: &mut Calls, names: &[&str]) -> Result<()> {
    let is_so = |made: &Vec<Call>| {
        let last = &made[made.len().saturating_sub(20)..];
        let by_any = |call: &Call| names.iter().any(|name| call.is_from(name));
        last.len() == 20
            && last.iter().all(by_any)
            && names.iter().all(|name| last.iter().any(|call| call.is_from(name)))
    };
    calls.until(SOON, is_so).await.with_context(|| format!("expected answers from {names:?}"))
}

/// Ends the requests; none may have failed.
pub(crate) fn finish(calls: Calls) -> Result<()> {
    let made = calls.finish();
    let failed: Vec<_> = made.iter().filter_map(|call| call.answer.as_ref().err()).collect();
    ensure!(failed.is_empty(), "of {} requests these failed: {failed:?}", made.len());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn smoke_requests_cross_zones_and_follow_localities_and_addresses() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let mut global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let mut zones = TwoZones::start(sandbox, &global, global.zone_port(), "24h", |_| ()).await?;
    global.apply(&allow_both()).await?;
    another_zone_is_called(&zones).await?;
    // The lag is never stored, so the global control plane must ask the zones for it.
    let are_current = |raft: &Value| [0, 1].iter().all(|at| raft["ingressReplicas"][at]["lagMs"] == 0);
    global.until("/raft", SOON, are_current).await?;
    an_external_service_is_called_through_the_egress(&zones, &global).await?;
    no_proxy_notices_a_restart_of_the_global_control_plane(&zones, &mut global).await?;
    localities_are_followed(&mut zones, &global, sandbox).await?;
    an_ingress_moves(&mut zones, sandbox).await
}

async fn another_zone_is_called(zones: &TwoZones) -> Result<()> {
    let mut orders = calls(&zones.clients[0], TwoZones::ORDERS)?;
    orders.until(SOON, |made| made.last().is_some_and(|call| call.answer.is_ok())).await?;
    let answer = orders.finish().pop().context("no request")?.answer.map_err(anyhow::Error::msg)?;
    ensure!(answer == "orders in west saw spiffe://default.east.mesh.local/workload/client", "{answer}");
    let services = zones.east.control_plane.get("/meshes/default/meshservices").await?;
    let copy = services["items"].as_array().into_iter().flatten().find(|s| s["labels"]["kuma.io/zone"] == "west");
    let hostname = copy.and_then(|copy| copy.pointer("/status/addresses/0/hostname")?.as_str());
    ensure!(hostname.is_some_and(|name| name.ends_with(".svc.west.mesh.local")), "{services}");
    Ok(())
}

async fn an_external_service_is_called_through_the_egress(
    zones: &TwoZones,
    global: &ControlPlaneProcess,
) -> Result<()> {
    let _bank = TwoZones::start_bank(global).await?;
    for client in &zones.clients {
        until_answered_by(&mut calls(client, TwoZones::BANK)?, &["bank"]).await?;
    }
    let passed = zones.east.egress.admin("/stats?filter=cluster.kri_extsvc.*upstream_rq_total").await?;
    ensure!(!passed.is_empty() && !passed.trim_end().ends_with(": 0"), "the egress saw no request: {passed}");
    Ok(())
}

/// How many answers of its control plane each Envoy has taken or refused, for each subscription.
async fn answers(zones: &TwoZones) -> Result<Vec<String>> {
    let zone_proxies = [&zones.east, &zones.west].into_iter().flat_map(|zone| [&zone.ingress, &zone.egress]);
    let proxies = zones.clients.iter().chain(&zones.backends).chain([&zones.orders]).chain(zone_proxies);
    let mut answers = Vec::new();
    for proxy in proxies {
        let counters = proxy.admin("/stats?filter=%5C.update_(success|rejected)$").await?;
        ensure!(counters.contains("cluster_manager.cds.update_success"), "{counters}");
        // Envoy looks up the name of the control plane every 5 s, and counts that as an update too.
        let counters: Vec<_> = counters.lines().filter(|line| !line.starts_with("cluster.system_ads.")).collect();
        answers.push(format!("{}:\n{}", proxy.name(), counters.join("\n")));
    }
    Ok(answers)
}

async fn no_proxy_notices_a_restart_of_the_global_control_plane(
    zones: &TwoZones,
    global: &mut ControlPlaneProcess,
) -> Result<()> {
    // A policy for nobody: when the zones have it, they have all that was written before.
    let for_nobody = |name| {
        let mut policy = timeout(name);
        policy["spec"]["targetRef"] = json!({"kind": "Dataplane", "labels": {"nobody": "has-this"}});
        policy
    };
    let settled = |total: &Value| total["complete"] == true;
    global.apply(&for_nobody("before-the-restart")).await?;
    until_in_both(zones, "before-the-restart").await?;
    global.until("/propagation", SOON, settled).await?;
    let before = answers(zones).await?;
    global.process().stop().await?;
    global.start_again().await?;
    global.apply(&for_nobody("after-the-restart")).await?;
    until_in_both(zones, "after-the-restart").await?;
    global.until("/propagation", SOON, settled).await?;
    for (before, after) in before.iter().zip(answers(zones).await?) {
        ensure!(*before == after, "before the restart {before}\nafter it {after}");
    }
    Ok(())
}

async fn localities_are_followed(zones: &mut TwoZones, global: &ControlPlaneProcess, sandbox: &Sandbox) -> Result<()> {
    let mut backend = calls(&zones.clients[0], TwoZones::BACKEND)?;
    until_answered_by(&mut backend, &["backend in east"]).await?;
    global.apply(&locality(&json!({"disabled": true}))).await?;
    until_answered_by(&mut backend, &["backend in east", "backend in west"]).await?;
    // The first rule leads to a zone that is not there.
    let to = |zone: &str| json!({"to": {"type": "Only", "zones": [zone]}});
    global.apply(&locality(&json!({"crossZone": {"failover": [to("north"), to("west")]}}))).await?;
    until_answered_by(&mut backend, &["backend in east"]).await?;
    zones.backends[0].process().stop().await?;
    until_answered_by(&mut backend, &["backend in west"]).await?;
    zones.restart_backend(sandbox).await?;
    until_answered_by(&mut backend, &["backend in east"]).await?;
    finish(backend)
}

/// West gets another zone ingress, and the former one is stopped.
async fn an_ingress_moves(zones: &mut TwoZones, sandbox: &Sandbox) -> Result<()> {
    let mut orders = calls(&zones.clients[0], TwoZones::ORDERS)?;
    let next = Proxy::join(sandbox, &zones.west.control_plane, "west-ingress-2", JoinRole::Ingress).await?;
    let address = format!("127.0.0.1:{}", next.inbound_port());
    let clusters = async || zones.clients[0].admin("/clusters").await;
    poll(&format!("the client knows {address}"), SOON, clusters, |clusters| clusters.contains(&address)).await?;
    zones.west.ingress.process().stop().await?;
    orders.more(50, SOON).await?;
    finish(orders)
}

/// Whether a list has a resource of this display name.
fn has(list: &Value, name: &str) -> bool {
    let items = list["items"].as_array().map(Vec::as_slice).unwrap_or_default();
    items.iter().any(|item| item["labels"]["kuma.io/display-name"] == name)
}

fn timeout(name: &str) -> Value {
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "7s"}}]);
    json!({"type": "MeshTimeout", "mesh": "default", "name": name, "spec": {"to": to}})
}

async fn until_in_both(zones: &TwoZones, timeout: &str) -> Result<()> {
    for zone in [&zones.east, &zones.west] {
        zone.control_plane.until("/meshes/default/meshtimeouts", SOON, |list| has(list, timeout)).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_request_fails_while_control_planes_die_and_the_link_is_cut() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let mut group = Replicas::start_three(sandbox, &global_settings().variables).await?;
    let load_balancer = TcpLoadBalancer::open().await?;
    let ports = |group: &Replicas| group.iter().map(|(_, replica)| replica.control_plane.zone_port()).collect();
    load_balancer.lead_to(ports(&group));
    let mut zones = TwoZones::start(sandbox, &group.get(0)?.control_plane, load_balancer.port(), "24h", |_| ()).await?;
    group.get(1)?.control_plane.apply(&allow_both()).await?;
    let [east, west] = &zones.clients;
    let mut from_east = calls(east, TwoZones::ORDERS)?;
    let mut from_west = calls(west, TwoZones::BACKEND)?;
    from_east.until(SOON, |made| made.last().is_some_and(|call| call.answer.is_ok())).await?;
    from_west.until(SOON, |made| made.last().is_some_and(|call| call.answer.is_ok())).await?;
    drop((from_east, from_west));
    let from_east = calls(east, TwoZones::ORDERS)?;
    let from_west = calls(west, TwoZones::BACKEND)?;

    // The leader of the global control plane dies.
    let leader = group.leader().await?;
    group.at(leader)?.control_plane.process().kill().await?;
    let follower = group.places().into_iter().find(|place| *place != leader).context("nobody is left")?;
    let write = async || group.get(follower)?.control_plane.apply(&timeout("after-the-leader")).await;
    until("a follower accepts a write", write, |()| true).await?;
    until_in_both(&zones, "after-the-leader").await?;

    // The link is cut; both sides go on, and have everything when it is there again.
    load_balancer.lead_to(Vec::new());
    group.get(follower)?.control_plane.apply(&timeout("during-the-cut")).await?;
    let late = zones.join_client(sandbox, &zones.east, "east-client-2").await?;
    late.call_until(SOON, |status, _| status == 200).await?;
    load_balancer.lead_to(ports(&group));
    until_in_both(&zones, "during-the-cut").await?;
    let dataplanes = "/meshes/default/dataplanes";
    group.get(follower)?.control_plane.until(dataplanes, SOON, |list| has(list, "east-client-2")).await?;

    // The control plane of a zone dies and comes back.
    zones.east.control_plane.process().kill().await?;
    group.get(follower)?.control_plane.apply(&timeout("without-east")).await?;
    zones.east.control_plane.start_again().await?;
    until_in_both(&zones, "without-east").await?;
    finish(from_east)?;
    finish(from_west)
}
