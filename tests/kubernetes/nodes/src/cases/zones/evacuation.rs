//! The page "Evacuate a region" with the cluster and two zones of machines, which are 80 ms apart.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fleet::resources::{orders_anywhere, resource, to_mesh};
use fleet::{CallKind, CallTraffic, Fleet, FleetMachine, STREAM_PATH, seconds, until, within};
use serde_json::json;
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::setup::{connect_networks, install_zone};
use crate::cases::kubeconfig::ClusterUser;
use crate::harness::{Cluster, Namespace, deployment, pod, run, run_with, service};

const ORDERS: &str = "http://orders.mzsvc.mesh.local:8080";
const WEST: [(&str, &str); 3] = [("west", "cp"), ("west-in", "dp"), ("west-1", "dp")];

/// A zone of machines, and then the cluster, is drained, switched off, started and undrained. No POST and no stream fails.
pub(crate) async fn drain_each_kind(cluster: &Cluster) -> Result<()> {
    let cluster = cluster.clone();
    let runtime = Handle::current();
    // The functions of a fleet block, and panic when they fail.
    tokio::task::spawn_blocking(move || {
        let fleet = Fleet::new().context("machines need root and iptables")?;
        connect_networks(&fleet, &runtime)?;
        let global = start_machines(&fleet);
        let token = global.sh(&format!("kumactl generate join-token --zone k8s --address {}", global.ip()));
        let shop = runtime.block_on(start_pods(&cluster, &token))?;
        fleet.separate_regions(Duration::from_millis(80));
        let calls = [CallKind::Post, CallKind::Stream].map(|kind| fleet.machine("east-client").traffic(kind, 20001));
        await_all_zones(&calls[0]);
        let started = Instant::now();
        evacuate_machines(&fleet, &shop, &calls[0], &runtime)?;
        evacuate(&global, "k8s", &calls[0], |replicas| runtime.block_on(scale_cluster(&shop, replicas)))?;
        for traffic in &calls {
            let tally = traffic.assert_lossless("the machine's calls", started, started.elapsed());
            cluster.say(format!("0 of {} calls of the machine failed", tally.answered.values().sum::<usize>()));
        }
        global.kill("cp");
        runtime.block_on(act_without_global(&shop))?;
        until("the Pods deny the machine", || !calls[0].tally(Instant::now(), seconds(3)).failed.is_empty());
        await_all_zones(&calls[0]);
        cluster.say("the cluster has suspended a permission, and the suspension has ended");
        Ok(())
    })
    .await?
}

/// Every caller uses all zones, so that each drain moves calls of each caller.
fn start_machines(fleet: &Fleet) -> std::rc::Rc<FleetMachine> {
    let global = fleet.zones(&["east", "west"]);
    let pods = json!({"spiffeID": {"type": "Prefix", "value": "spiffe://default.k8s.mesh.local"}});
    global.apply(&[
        resource("MeshTrafficPermission", "pods", json!({"rules": [{"default": {"allow": [pods]}}]})),
        to_mesh("MeshLoadBalancingStrategy", "all-zones", json!({"localityAwareness": {"disabled": true}})),
    ]);
    for zone in ["east", "west"] {
        let ingress = fleet.unpublished_ingress(zone, &format!("{zone}-in"));
        let address = json!({"address": ingress.ip().to_string(), "port": 10001});
        fleet.machine(zone).apply(&[resource("MeshZoneAddress", "ingress", address)]);
        fleet.server(zone, &format!("{zone}-1"));
    }
    fleet.client("east", "east-client", &[orders_anywhere()]);
    global
}

async fn start_pods(cluster: &Cluster, token: &str) -> Result<Namespace> {
    install_zone(cluster, token).await?;
    let shop = Namespace::create(cluster, "shop", true).await?;
    let mut orders = service("orders");
    orders["spec"]["ports"][0]["port"] = json!(8080);
    shop.apply(&[deployment("orders", 1), orders, pod("client")]).await?;
    shop.ready(&["client"]).await?;
    shop.rolled_out("deployment/orders").await?;
    shop.curl_until("client", ORDERS, "200 west-1").await?;
    Ok(shop)
}

/// Evacuates `west` while a Pod calls too.
fn evacuate_machines(fleet: &Fleet, shop: &Namespace, posts: &CallTraffic, runtime: &Handle) -> Result<()> {
    let start = |path| runtime.block_on(shop.load("client", &format!("--post {ORDERS}{path}")));
    let loads = [start("/")?, start(STREAM_PATH)?];
    evacuate(&fleet.machine("global"), "west", posts, |replicas| {
        if replicas == 0 {
            fleet.power_off(&WEST.map(|(machine, _)| machine));
        } else {
            fleet.heal();
            WEST.iter().for_each(|(machine, daemon)| fleet.machine(machine).start_again(daemon));
        }
        Ok(())
    })?;
    for mut load in loads {
        let tally = runtime.block_on(load.tally())?;
        ensure!(tally.failed == 0, "calls of the Pod have failed: {tally:?}");
        shop.cluster.say(format!("0 of {} calls of the Pod failed", tally.answered));
    }
    Ok(())
}

/// `scale` switches the zone off with 0, and starts it with 1.
fn evacuate(global: &FleetMachine, zone: &str, posts: &CallTraffic, scale: impl Fn(u32) -> Result<()>) -> Result<()> {
    global.expect_kumactl(&format!("drain zone {zone} --dry-run"), 0, "can be lost");
    global.expect_kumactl(&format!("drain zone {zone} --pause 10s"), 0, "No calls or connections remain");
    scale(0)?;
    posts.assert_lossless("while the zone is off", Instant::now(), seconds(20));
    scale(1)?;
    until("the zone can take its calls", || global.run(&format!("kumactl undrain zone {zone} --dry-run")).code == 0);
    global.expect_kumactl(&format!("undrain zone {zone} --pause 10s"), 0, "has ended");
    await_all_zones(posts);
    Ok(())
}

/// Drains and undrains the other zones with the commands of the manual, and then suspends the permission of the machines.
async fn act_without_global(shop: &Namespace) -> Result<()> {
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    let pipe = async |arguments: &str, verb: &str| {
        let script = format!("env {} | kubectl {verb} -f -", admin.command_line(arguments)?.join(" "));
        run_with(Path::new("sh"), &["-c", &script], "").await
    };
    let calls = async || shop.sh("client", &format!("curl -s '{ORDERS}/[1-30]'")).await;
    for (command, has_calls) in [("drain zone west --lost", false), ("undrain zone west --pause 3s", true)] {
        pipe(&format!("{command} --manifest"), "create").await?;
        test_support::until(command, calls, |names| names.contains("west-1") == has_calls).await?;
        admin.kumactl("rollout status").await?;
    }
    shop.cluster.say("without the global control plane, the cluster has drained and undrained a zone");
    pipe("suspend meshtrafficpermission allow --for 20s --reason test", "apply").await.map(drop)
}

/// Scales the control plane, the ingress and the service.
async fn scale_cluster(shop: &Namespace, replicas: u32) -> Result<()> {
    run(&format!("kubectl --namespace=kuma-system scale deployment --all --replicas={replicas}")).await?;
    run("kubectl --namespace=kuma-system rollout status deployment --timeout=180s").await?;
    shop.kubectl(&["scale", "deployment/orders", &format!("--replicas={replicas}")]).await?;
    shop.rolled_out("deployment/orders").await
}

fn await_all_zones(posts: &CallTraffic) {
    within(seconds(120), "all zones answer", || {
        let tally = posts.tally(Instant::now(), seconds(3));
        tally.failed.is_empty() && tally.answered.len() == 3
    });
}
