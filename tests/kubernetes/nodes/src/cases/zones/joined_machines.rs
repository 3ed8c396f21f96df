//! Machines join the zone of a cluster, and their service moves into Pods, with the commands of the manual.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use fleet::{CallKind, Fleet, FleetMachine, until};
use sandbox::manual::code_blocks;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::setup::connect_networks;
use crate::cases::kubeconfig::ClusterUser;
use crate::cases::lifecycle::helm::{CHART, set_values};
use crate::harness::{Cluster, NODE_ADDRESS, Namespace, deployment, pod, run, run_with, service, with};

const PAGE: &str = include_str!("../../../../../../docs/tasks/kubernetes/machines.md");
const LEDGER: &str = "http://ledger.svc.mesh.local:8080/";
const MACHINES: [&str; 2] = ["ledger-a", "ledger-b"];
const TELLER_ID: &str = "spiffe://default.default.mesh.local/workload/teller";

pub(crate) async fn move_into_pods(cluster: &Cluster) -> Result<()> {
    let cluster = cluster.clone();
    let runtime = Handle::current();
    // The functions of a fleet block, and panic when they fail.
    tokio::task::spawn_blocking(move || {
        let fleet = Fleet::new().context("machines need root and iptables")?;
        connect_networks(&fleet, &runtime)?;
        let operator = runtime.block_on(Operator::install(&cluster))?;
        runtime.block_on(operator.follow("helm upgrade"))?;
        join(&fleet, &operator, &runtime)?;
        call_pods(&fleet, &operator, &runtime)?;
        runtime.block_on(refuse_other_namespace(&operator))?;
        replace_machines(&fleet, &operator, &runtime)
    })
    .await?
}

struct Operator {
    shop: Namespace,
    user: ClusterUser,
}

impl Operator {
    async fn install(cluster: &Cluster) -> Result<Self> {
        set_values(cluster, "controlPlane.machineService.type=NodePort").await?;
        let identity = async || cluster.apply(include_str!("../../../manifests/identity.yaml")).await;
        test_support::until("the identity is accepted", identity, |()| true).await?;
        let shop = Namespace::create_exactly(cluster, "shop").await?;
        shop.apply(&[service("web"), pod("web"), pod("client")]).await?;
        shop.ready(&["web", "client"]).await?;
        let user = ClusterUser::admin().await?;
        user.kumactl("connect").await?;
        Ok(Self { shop, user })
    }

    /// Runs the block of the page that contains `text`.
    async fn follow(&self, text: &str) -> Result<()> {
        let script = find_block(text)?.replace("deploy/charts/kuma", CHART);
        run_with(Path::new("bash"), &["-ec", &script], "").await.map(drop)
    }

    /// Lets the workload `teller` call the proxies of the workload `name`.
    async fn allow_teller(&self, name: &str, labels: serde_json::Value) -> Result<()> {
        let rules = json!([{"default": {"allow": [{"spiffeID": {"type": "Exact", "value": TELLER_ID}}]}}]);
        let permission = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTrafficPermission",
            "metadata": {"name": name, "namespace": "kuma-system"},
            "spec": {"targetRef": {"kind": "Dataplane", "labels": labels}, "rules": rules}});
        self.shop.cluster.apply(&permission.to_string()).await
    }
}

fn find_block(text: &str) -> Result<String> {
    code_blocks(PAGE, "sh")
        .into_iter()
        .find(|it| it.contains(text))
        .with_context(|| format!("the page has no {text:?}"))
}

fn join(fleet: &Fleet, operator: &Operator, runtime: &Handle) -> Result<()> {
    let generate = find_block("join-token")?;
    let printed = runtime.block_on(operator.user.kumactl(generate.trim().trim_start_matches("kumactl ")))?;
    let command = find_block("join TOKEN")?.trim().replace("sudo kuma-dp join TOKEN", printed.trim());
    until("join refuses without a route to Pods, and points to zones", || {
        let refused = fleet.machine(MACHINES[0]).run(&command);
        refused.code != 0 && refused.text.contains("zone")
    });

    fleet.router().sh(&format!("ip route add 10.244.0.0/16 via {NODE_ADDRESS} dev cluster onlink"));
    runtime.block_on(run("iptables -t nat -I POSTROUTING -o machines -j RETURN"))?;
    for name in MACHINES {
        fleet.machine(name).serve("127.0.0.1:8081");
        fleet.machine(name).start("dp", &command);
    }
    runtime.block_on(async {
        operator.shop.curl_until("client", LEDGER, "403").await?;
        operator.follow("shop-to-ledger").await?;
        for name in MACHINES {
            operator.shop.curl_until("client", LEDGER, &format!("200 {name}")).await?;
        }
        Ok(())
    })
}

fn call_pods(fleet: &Fleet, operator: &Operator, runtime: &Handle) -> Result<()> {
    let printed = runtime.block_on(operator.user.kumactl("generate join-token --workload teller --uses 2"))?;
    let teller = fleet.machine("teller");
    let transparent = fleet.machine("transparent");
    teller.start("dp", &format!("{} --outbound 20001=web.shop:80 --outbound 20002=ledger:8080", printed.trim()));
    transparent.start("dp", &format!("{} --transparent-proxy", printed.trim()));
    let call = |machine: &FleetMachine, host: &str| {
        machine.run(&format!("curl -s --max-time 5 http://{host}/identity")).stdout
    };
    until("the machine is denied", || call(&teller, "127.0.0.1:20001").contains("access denied"));
    runtime.block_on(operator.allow_teller("teller-to-web", json!({"app": "web"})))?;
    runtime.block_on(operator.allow_teller("teller-to-ledger", json!({"kuma.io/workload": "ledger"})))?;
    for (machine, host) in
        [(&teller, "127.0.0.1:20001"), (&transparent, "web.shop.svc.cluster.local"), (&transparent, "web.shop.svc")]
    {
        until(&format!("{host} sees the identity of the machine"), || call(machine, host).ends_with(TELLER_ID));
    }
    until("kumactl check passes", || runtime.block_on(operator.user.kumactl("check")).is_ok());
    operator.shop.cluster.say("Pods and machines call each other with mTLS and permissions");
    Ok(())
}

async fn refuse_other_namespace(operator: &Operator) -> Result<()> {
    let other = operator.shop.sibling("other", true).await?;
    let annotations = json!({"metadata": {"annotations": {"kuma.io/machine-workload": "ledger"}}});
    other.apply(&[with(service("thief"), annotations)]).await?;
    let check = async || Ok(operator.user.check().await);
    test_support::until("check names the remedy", check, |text| text.contains("allowed-machine-workloads")).await?;
    let listed = other.kubectl(&["get", "meshservice/thief", "--output=json"]).await?;
    ensure!(!listed.contains(MACHINES[0]), "a namespace includes machines that it is not allowed");
    other.kubectl(&["delete", "service/thief"]).await.map(drop)
}

fn replace_machines(fleet: &Fleet, operator: &Operator, runtime: &Handle) -> Result<()> {
    let shop = &operator.shop;
    let teller = fleet.machine("teller");
    until("the machine reaches ledger", || (0..10).all(|_| teller.call(20002).is_ok()));
    let of_machine = teller.traffic(CallKind::Post, 20002);
    let started = Instant::now();
    let mut of_pod = runtime.block_on(async {
        let mut load = shop.load("client", &format!("--post --keep-alive {LEDGER}")).await?;
        operator.follow("allowed-machine-workloads=").await?;
        operator.follow("kind: MeshHTTPRoute").await?;
        shop.kubectl(&["create", "serviceaccount", "ledger"]).await?;
        let mut ledger =
            with(deployment("ledger", 2), json!({"spec": {"template": {"spec": {"serviceAccountName": "ledger"}}}}));
        ledger["spec"]["template"]["spec"]["containers"][0]["args"] = json!(["serve", "8080", "8081"]);
        shop.apply(&[ledger]).await?;
        shop.rolled_out("deployment/ledger").await?;
        load.until("both machines and both Pods answer", |tally| tally.counts.len() >= 4).await?;
        anyhow::Ok(load)
    })?;
    for name in MACHINES {
        fleet.machine(name).sh(find_block("leave")?.trim_start_matches("sudo "));
    }
    runtime.block_on(operator.follow("annotate service"))?;
    let tally = runtime.block_on(of_pod.more(300))?;
    ensure!(tally.failed == 0, "calls of the Pod have failed: {:?}", tally.counts);
    let results = of_machine.assert_lossless("the move", started, started.elapsed());
    shop.cluster.say(format!("calls of a Pod: {:?}; of a machine: {:?}", tally.counts, results.answered));
    until("kumactl check passes", || runtime.block_on(operator.user.kumactl("check")).is_ok());
    shop.cluster.say(runtime.block_on(operator.user.check()));
    Ok(())
}
