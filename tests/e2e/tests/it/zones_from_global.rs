//! What an operator sees of all zones at the global control plane.

use anyhow::{Context, Result, ensure};
use sandbox::{ControlPlaneProcess, Replicas, Sandbox, SandboxZone, TcpLoadBalancer, TwoZones, global_settings};
use serde_json::{Value, json};

use crate::kumactl::Kumactl;
use crate::nack::patch;
use crate::world::SOON;

const DATAPLANES: &str = "/meshes/default/dataplanes";

fn timeout(connection: &str) -> Value {
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": connection}}]);
    json!({"type": "MeshTimeout", "mesh": "default", "name": "slow", "spec": {"to": to}})
}

/// The name that a proxy of a zone has at the global control plane.
async fn name_at(global: &ControlPlaneProcess, proxy: &str) -> Result<String> {
    let find = |list: &Value| {
        let items = list["items"].as_array()?;
        let found = items.iter().find(|item| item["labels"]["kuma.io/display-name"] == proxy)?;
        found["name"].as_str().map(str::to_owned)
    };
    let list = global.until(DATAPLANES, SOON, |list| find(list).is_some()).await?;
    find(&list).with_context(|| format!("no proxy {proxy}"))
}

/// The row of a zone in the output of `kumactl`, cell by cell.
fn cells<'a>(shown: &'a str, zone: &str) -> Vec<&'a str> {
    let row = shown.lines().find(|line| line.split(' ').next() == Some(zone)).unwrap_or_default();
    row.split("   ").map(str::trim).filter(|cell| !cell.is_empty()).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn every_replica_of_the_global_control_plane_shows_proxies_of_all_zones() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let group = Replicas::start_three(sandbox, &global_settings().variables).await?;
    let load_balancer = TcpLoadBalancer::open().await?;
    load_balancer.lead_to(group.iter().map(|(_, replica)| replica.control_plane.zone_port()).collect());
    let zones = TwoZones::start(sandbox, &group.get(0)?.control_plane, load_balancer.port(), "24h", |_| ()).await?;

    for (_, replica) in group.iter() {
        let global = &replica.control_plane;
        for proxy in ["east-client", "west-ingress"] {
            let path = format!("{DATAPLANES}/{}", name_at(global, proxy).await?);
            let dump = global.get(&format!("{path}/xds?include_eds=true")).await?;
            let node = dump.pointer("/configs/0/bootstrap/node/id");
            ensure!(node == Some(&json!(format!("default.{proxy}"))), "{proxy}: {node:?}");
            ensure!(dump.to_string().contains("EndpointsConfigDump"), "{proxy}: no endpoints");
            ensure!(global.get(&format!("{path}/stats?format=json")).await?["stats"].is_array());
            ensure!(global.get(&format!("{path}/clusters?format=json")).await?["cluster_statuses"].is_array());
            let config = global.get(&format!("{path}/_config")).await?;
            ensure!(config["xds"]["type.googleapis.com/envoy.config.cluster.v3.Cluster"].is_object(), "{config}");
        }
        until_all_have_the_newest(global).await?;
        zones_are_shown(sandbox, global).await?;
    }
    drop(zones);
    Ok(())
}

async fn until_all_have_the_newest(global: &ControlPlaneProcess) -> Result<()> {
    let has_all = |total: &Value| total["complete"] == true && total["zones"] == 2 && total["concerned"] == 9;
    global.until("/propagation", SOON, has_all).await.map(drop)
}

async fn zones_are_shown(sandbox: &Sandbox, global: &ControlPlaneProcess) -> Result<()> {
    // A zone tells every few seconds how many proxies it has.
    let have_proxies = |zones: &Value| zones["items"][0]["proxies"] == 4 && zones["items"][1]["proxies"] == 5;
    global.until("/zones/_vitals", SOON, have_proxies).await?;
    let kumactl =
        Kumactl { binary: sandbox.bin("kumactl"), config: sandbox.dir().join(global.api().replace('/', "-")) };
    kumactl.ok(&["config", "control-planes", "add", "--name=global", "--address", &global.api()], "").await?;
    let status = kumactl.ok(&["status"], "").await?;
    ensure!(status.contains("2 of 2 online"), "{status}");
    for (zone, proxies) in [("east", "4"), ("west", "5")] {
        let [_, connection, since, _, replicas, connected, behind, refused] = cells(&status, zone)[..] else {
            anyhow::bail!("{status}");
        };
        ensure!([connection, replicas, connected, refused] == ["Online", "1", proxies, "0"], "{status}");
        // The global control plane writes by itself too, so a zone can be behind for a moment.
        ensure!(behind.parse::<u64>().is_ok(), "{status}");
        ensure!(since.ends_with(['s', 'm']), "{status}");
        let shown = kumactl.ok(&["get", "zones"], "").await?;
        ensure!(cells(&shown, zone)[1] == "Online" && cells(&shown, zone).len() == 8, "{shown}");
        let shown = kumactl.ok(&["inspect", "zones", "-o", "wide"], "").await?;
        ensure!(cells(&shown, zone)[1] == "Online" && cells(&shown, zone).len() == 14, "{shown}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_is_awaited_at_the_proxies_of_all_zones() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let mut global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let mut zones = TwoZones::start(sandbox, &global, global.zone_port(), "24h", |_| ()).await?;
    let kumactl = Kumactl::for_control_plane(sandbox, &global).await?;

    global.apply(&timeout("7s")).await?;
    let told = kumactl.ok(&["wait", "-f", "-"], &timeout("7s").to_string()).await?;
    ensure!(told.contains("has reached all ") && told.ends_with(" proxies that it affects\n"), "{told}");
    // What has nothing for the zones is known to be everywhere without asking them.
    let revision = global.write(&json!({"type": "Zone", "name": "north", "enabled": true})).await?;
    let total = global.get(&format!("/propagation?revision={revision}")).await?;
    ensure!(total["concerned"] == 0 && total["zones"] == 2, "{total}");
    ensure!(total["unknown"] == json!([{"zone": "north", "why": "it has never been connected"}]), "{total}");
    global.delete("/zones/north").await?;

    what_envoys_refuse_is_told(&global, &kumactl).await?;
    a_zone_that_is_gone_is_named(&mut global, &mut zones.west, &kumactl).await
}

async fn what_envoys_refuse_is_told(global: &ControlPlaneProcess, kumactl: &Kumactl) -> Result<()> {
    // Only Envoy knows that the endpoint of a static cluster must be an address.
    let refused = patch("no-address");
    global.apply(&refused).await?;
    let of_both = |faults: &Value| {
        let items = faults["items"].as_array().map(Vec::as_slice).unwrap_or_default();
        ["east", "west"].iter().all(|zone| items.iter().any(|fault| fault["zone"] == *zone))
    };
    global.until("/meshes/default/meshproxypatches/patch/_faults", SOON, of_both).await?;
    // Each proxy searches the cause by itself.
    let client = name_at(global, "east-client").await?;
    let has_cause = |faults: &Value| faults["items"][0]["origins"][0].is_object();
    global.until(&format!("{DATAPLANES}/{client}/_faults"), SOON, has_cause).await?;
    let (code, _, told) = kumactl.run(&["wait", "-f", "-"], &refused.to_string()).await?;
    ensure!(code == Some(2) && told.contains("(from MeshProxyPatch patch)") && told.contains(" in zone "), "{told}");
    let shown = kumactl.ok(&["inspect", "dataplane", &client, "--type", "faults"], "").await?;
    ensure!(shown.contains(&client) && shown.contains("MeshProxyPatch patch"), "{shown}");
    global.delete("/meshes/default/meshproxypatches/patch").await?;
    // Both clients have an outbound for an external service that this test does not create.
    let left = global.until("/faults", SOON, |faults| faults["total"] == 2).await?;
    for (index, zone) in ["east", "west"].into_iter().enumerate() {
        let item = &left["items"][index];
        ensure!(item["zone"] == zone && item["reason"] == "UnresolvedReference", "{left}");
    }
    ensure!(left["warnings"].is_null(), "{left}");
    Ok(())
}

/// The zone is killed, and the global control plane while it still believes that the zone is there.
async fn a_zone_that_is_gone_is_named(
    global: &mut ControlPlaneProcess,
    west: &mut SandboxZone,
    kumactl: &Kumactl,
) -> Result<()> {
    global.process().kill().await?;
    west.control_plane.process().kill().await?;
    global.start_again().await?;
    let is_closed = |zone: &Value| {
        let subscriptions = zone.pointer("/zoneInsight/subscriptions").and_then(Value::as_array);
        subscriptions.is_some_and(|all| all.iter().all(|subscription| subscription["disconnectTime"].is_string()))
    };
    global.until("/zones/west/_overview", SOON, is_closed).await?;
    let is_east_back = |zones: &Value| zones["items"][0]["online"] == true && zones["items"][1]["online"] == false;
    global.until("/zones/_vitals", SOON, is_east_back).await?;

    global.apply(&timeout("8s")).await?;
    let (code, _, told) = kumactl.run(&["wait", "-f", "-", "--timeout=5s"], &timeout("8s").to_string()).await?;
    ensure!(code == Some(3) && told.contains("zone west: it has not been connected since "), "{told}");
    ensure!(!told.contains("east"), "{told}");
    west.control_plane.start_again().await?;
    kumactl.ok(&["wait", "-f", "-"], &timeout("8s").to_string()).await.map(drop)
}
