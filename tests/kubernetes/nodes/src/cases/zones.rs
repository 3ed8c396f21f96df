//! A cluster and a zone of machines in one mesh, set up with the commands of the manual.

pub(super) mod evacuation;
pub(super) mod joined_machines;
mod setup;
pub(super) mod tutorial;

use anyhow::{Context, Result, ensure};
use fleet::resources::{identity, resource};
use fleet::{CallKind, Fleet, seconds, until};
use serde_json::{Value, json};
use tokio::runtime::Handle;

use super::gateway_api::conformance::install_crds;
use crate::harness::{Cluster, Namespace, deployment, pod, run, service, with};
use setup::{connect_networks, install_zone};

/// The service on the machines, as Pods call it.
const LEDGER: &str = "http://ledger.svc.vms.mesh.local:8080/";

/// The outbound of the machine `teller` to the Service `web`.
const WEB: u16 = 20001;

/// Pods and machines call each other with mTLS and permissions, also during a rolling update.
pub(super) async fn cluster_and_machines(cluster: &Cluster) -> Result<()> {
    let cluster = cluster.clone();
    let runtime = Handle::current();
    // The functions of a fleet block, and panic when they fail.
    tokio::task::spawn_blocking(move || {
        let fleet = Fleet::new().context("machines need root and iptables")?;
        connect_networks(&fleet, &runtime)?;
        let global = fleet.control_plane("global", 1, "KUMA_MODE=global");
        global.apply(&[sandbox::resources::mesh_with_trust(), identity("identity")]);
        let token = global.sh(&format!("kumactl generate join-token --zone k8s --address {}", global.ip()));
        let shop = runtime.block_on(join_cluster(&cluster, &token))?;
        join_machines(&fleet, &shop.name);
        call_both_ways(&fleet, &shop, &runtime)
    })
    .await?
}

fn join_machines(fleet: &Fleet, namespace: &str) {
    let global = fleet.machine("global");
    let zone = fleet.machine("vms");
    zone.start("cp", &global.sh("kumactl generate join-token --zone vms"));
    zone.wait_for_control_plane();
    fleet.machine("ledger").serve("127.0.0.1:8081");
    for (name, role, flags) in [
        ("ingress", "--zone-ingress", ""),
        ("ledger", "--workload ledger", "--service-port 8081 --protocol http"),
        ("teller", "--workload teller", &format!("--outbound {WEB}=web.{namespace}@k8s:80")),
    ] {
        let join = zone.sh(&format!("kumactl generate join-token {role}"));
        fleet.machine(name).start("dp", &format!("{join} {flags}"));
    }
}

async fn join_cluster(cluster: &Cluster, token: &str) -> Result<Namespace> {
    install_zone(cluster, token).await?;
    let shop = Namespace::create(cluster, "shop", true).await?;
    // Other zones send mTLS, so they must never be sent to this Pod.
    let labels = json!({"app": "web", "kuma.io/sidecar-injection": "disabled"});
    let without_sidecar = with(pod("legacy"), json!({"metadata": {"labels": labels}}));
    // As without a mesh, POSTs fail if a server stops before its callers know.
    let mut web = deployment("web", 2);
    web["spec"]["template"]["spec"]["containers"][0]["lifecycle"] = json!({"preStop": {"sleep": {"seconds": 5}}});
    shop.apply(&[web, without_sidecar, service("web"), pod("client")]).await?;
    shop.ready(&["client", "legacy"]).await?;
    shop.rolled_out("deployment/web").await?;
    Ok(shop)
}

fn call_both_ways(fleet: &Fleet, shop: &Namespace, runtime: &Handle) -> Result<()> {
    let global = fleet.machine("global");
    let teller = fleet.machine("teller");
    let identity = || teller.run(&format!("curl -s --max-time 5 http://127.0.0.1:{WEB}/identity")).stdout;
    runtime.block_on(shop.curl_until("client", LEDGER, "403"))?;
    until("the machine is denied", || identity().contains("access denied"));
    shop.cluster.say("without a permission, both directions are denied");

    let of_machine = "spiffe://default.vms.mesh.local/workload/teller";
    let of_pods = format!("spiffe://default.k8s.mesh.local/ns/{}/sa/default", shop.name);
    global.apply(&[permission([of_machine, &of_pods])]);
    runtime.block_on(shop.curl_until("client", LEDGER, "200 ledger"))?;
    until("the Pods see the machine's identity", || (0..20).all(|_| identity().ends_with(of_machine)));
    shop.cluster.say("with a permission, a Pod and a machine call each other");

    let ports = json!([{"port": 8080, "appProtocol": "http"}]);
    let selector = json!({"meshService": {"matchLabels": {"kuma.io/display-name": "ledger"}}});
    let of_gateway = of_pods.replace("/sa/default", "/sa/edge-kuma");
    let mut for_gateway = permission([&of_gateway]);
    for_gateway["name"] = json!("gateway");
    global.apply(&[
        for_gateway,
        resource("MeshMultiZoneService", "ledger", json!({"selector": selector, "ports": ports})),
    ]);
    runtime.block_on(route_to_machine(shop))?;
    global.sh("kumactl delete meshtrafficpermission gateway");
    shop.cluster.say("HTTPRoutes and MeshHTTPRoutes of the cluster lead to the machine, at a gateway and at a sidecar");

    let traffic = teller.traffic(CallKind::Post, WEB);
    let started = tokio::time::Instant::now();
    runtime.block_on(shop.kubectl(&["rollout", "restart", "deployment/web"]))?;
    runtime.block_on(shop.rolled_out("deployment/web"))?;
    let tally = traffic.assert_lossless("a rolling update", started, started.elapsed() + seconds(10));
    ensure!(!tally.answered.contains_key("legacy"), "a Pod without a sidecar got calls of another zone");
    shop.cluster.say(format!("rolling update: 0 of {} calls failed", tally.answered.values().sum::<usize>()));

    global.write("typo.json", &permission([&of_machine.replace("teller", "tellr"), &of_pods]).to_string());
    let rollout = global.run("kumactl apply -f typo.json --stages --timeout 50s").text;
    ensure!(rollout.contains("no proxy has got it") && rollout.contains("--accept teller:web"), "{rollout}");
    shop.cluster.say("a permission with a typo, from the global control plane, reaches no Pod");

    runtime.block_on(shop.kubectl(&["delete", "pod", "legacy"]))?;
    until("kumactl check passes", || global.run("kumactl check").code == 0);
    runtime.block_on(run("kubectl --namespace=kuma-system scale deployment/kuma-default-ingress --replicas=0"))?;
    until("kumactl check notices the lost ingress", || {
        let check = global.run("kumactl check");
        check.code == 1 && check.text.contains("zone ingress has no ready Pod")
    });
    Ok(())
}

async fn route_to_machine(shop: &Namespace) -> Result<()> {
    install_crds(&shop.cluster).await?;
    shop.apply_yaml(include_str!("../../manifests/gateway.yaml")).await?;
    shop.kubectl(&["wait", "gateway/edge", "--for=condition=Programmed", "--timeout=180s"]).await?;
    let mut routes = String::new();
    for (kind, labels) in [
        ("MeshService", "{kuma.io/display-name: ledger, kuma.io/zone: vms}"),
        ("MeshMultiZoneService", "{kuma.io/display-name: ledger}"),
    ] {
        let names = shop.cluster.kubectl(&["get", kind, "--namespace=kuma-system", "--output=name"], "").await?;
        let mut objects = names.lines().filter_map(|line| Some(line.split_once('/')?.1));
        let object = objects.find(|name| name.starts_with("ledger")).context("the service has not arrived")?;
        routes = include_str!("../../manifests/routes-to-machine.yaml").replace("$NAMESPACE", &shop.name);
        routes = routes.replace("$KIND", kind).replace("$OBJECT", object).replace("$LABELS", labels);
        shop.cluster.apply(&routes).await?;
        for (origin, host) in
            [("HTTPRoute", "edge-kuma"), ("HTTPRoute", "web"), ("MeshHTTPRoute", "edge-kuma"), ("MeshHTTPRoute", "web")]
        {
            shop.curl_until("client", &format!("-H case:{origin}-{kind} http://{host}"), "200 ledger").await?;
        }
    }
    shop.cluster.kubectl(&["delete", "--filename=-"], &routes).await?;
    shop.kubectl(&["delete", "gateway/edge"]).await.map(drop)
}

fn permission<const N: usize>(clients: [&str; N]) -> Value {
    let allow = Vec::from(clients.map(|id| json!({"spiffeID": {"type": "Exact", "value": id}})));
    resource("MeshTrafficPermission", "allow", json!({"rules": [{"default": {"allow": allow}}]}))
}
