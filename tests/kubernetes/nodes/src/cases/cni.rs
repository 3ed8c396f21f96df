//! An installation with the CNI plugin, from `helm install` to `helm uninstall`.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_support::until;

use super::kubeconfig::ClusterUser;
use crate::harness::{Cluster, NODE_FILES, NODES, Namespace, Node, container, pod, run, service, with};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/charts/kuma");
const INSTALLERS: &str = "/api/v1/namespaces/kube-system/pods?labelSelector=app%3Dkuma-cni";

pub(super) async fn all(cluster: &Cluster) -> Result<()> {
    let before = node_files(cluster)?;
    let values =
        format!("--set=cni.enabled=true,cni.chained=true,cni.netDir={NODE_FILES}/cni,cni.binDir={NODE_FILES}/cni-bin");
    helm(cluster, &["install", "kuma", CHART, "--create-namespace", &values]).await?;
    cluster.enable_mtls().await?;
    let ns = Namespace::create(cluster, "cni", true).await?;
    run(&format!("kubectl label namespace {} kuma-system pod-security.kubernetes.io/enforce=restricted", ns.name))
        .await?;
    run("kubectl -n kube-system rollout status daemonset/kuma-cni-node --timeout=120s").await?;
    traffic_is_intercepted(&ns).await?;
    let unrestricted = ns.sibling("source", true).await?;
    super::inbound::source_address::callers(&unrestricted).await?;
    unrestricted.kubectl(&["delete", "pods", "--all", "--grace-period=1", "--wait=false"]).await?;
    plugin_outlasts_a_restart(cluster).await?;

    // This runs the Job for the definitions, and replaces the control plane and the plugin.
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    let more = "--set=cni.logLevel=debug,controlPlane.envVars.KUMA_API_SERVER_AUTHN_LOCALHOST_IS_ADMIN=true";
    helm(cluster, &["upgrade", "kuma", CHART, &values, more]).await?;
    run("kubectl -n kube-system rollout status daemonset/kuma-cni-node --timeout=120s").await?;
    helm(
        cluster,
        &["upgrade", "kuma", CHART, &values, more, "--set=meshes[0].name=default,meshes[0].egress.enabled=true"],
    )
    .await?;
    run("kubectl -n kuma-system rollout status deployment/kuma-default-egress --timeout=120s").await?;
    kumactl_follows_the_control_plane(&ns, &admin).await?;

    helm(cluster, &["uninstall", "kuma"]).await?;
    cluster.until("the installer is gone", INSTALLERS, |pods| pods["items"][0].is_null()).await?;
    let after = node_files(cluster)?;
    ensure!(after == before, "the nodes had {before:?}, and now have {after:?}");
    // Pods that started with the plugin can end without it.
    ns.kubectl(&["delete", "pods", "--all", "--grace-period=1", "--timeout=60s"]).await?;
    let plain = Namespace::create(cluster, "cni", false).await?;
    plain.apply(&[pod("client"), pod("web"), service("web")]).await?;
    plain.curl_until("client", "http://web/", "200 web").await?;
    let nodes = cluster.get("/api/v1/nodes").await?;
    ensure!((0..NODES.len()).all(|i| nodes["items"][i]["spec"]["taints"].is_null()), "a node is tainted");
    Ok(())
}

async fn helm(cluster: &Cluster, arguments: &[&str]) -> Result<()> {
    cluster.helm(&[arguments, &["--namespace=kuma-system", "--wait", "--timeout=300s"]].concat()).await?;
    cluster.say(format!("helm {}", arguments[0]));
    Ok(())
}

/// The network configuration of each node, and the number of files in its two CNI directories.
fn node_files(cluster: &Cluster) -> Result<Vec<(Value, usize, usize)>> {
    let of_node = |node: &Node| {
        let directory = node.directory(&cluster.directory);
        let network = serde_json::from_slice(&fs::read(directory.join("cni/pods.conflist"))?)?;
        let count = |name| fs::read_dir(directory.join(name)).map(Iterator::count);
        Ok((network, count("cni")?, count("cni-bin")?))
    };
    NODES.iter().map(of_node).collect()
}

/// Has no Pod-level security context that injected containers could inherit.
fn restricted_pod(name: &str) -> Value {
    let context = json!({"runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"}});
    with(pod(name), json!({"spec": {"containers": [with(container(), json!({"securityContext": context}))]}}))
}

async fn traffic_is_intercepted(ns: &Namespace) -> Result<()> {
    let refusal = ns.apply(&[pod("unrestricted")]).await.err().context("Pod Security is not enforced")?;
    ensure!(refusal.to_string().contains("violates PodSecurity"), "{refusal}");
    let outsider =
        with(restricted_pod("outsider"), json!({"metadata": {"labels": {"kuma.io/sidecar-injection": "disabled"}}}));
    ns.apply(&[restricted_pod("client"), restricted_pod("web"), service("web"), outsider]).await?;
    ns.ready(&["client", "web", "outsider"]).await?;
    until(
        "a call with mTLS",
        async || ns.curl("client", "http://web/identity").await,
        |seen| seen.contains("spiffe://"),
    )
    .await?;
    let seen = ns.curl("outsider", &format!("http://{}:8080/", ns.address("web").await?)).await?;
    ensure!(seen == "000", "a call without mTLS bypassed the sidecar: {seen}");
    ns.cluster.say("restricted Pods use mTLS, and refuse plain text");
    Ok(())
}

/// SIGTERM without a deletion of the Pod, as in a reboot.
async fn plugin_outlasts_a_restart(cluster: &Cluster) -> Result<()> {
    let installer = format!("{INSTALLERS}&fieldSelector=spec.nodeName%3D{}", NODES[0].name);
    let status = |pods: &Value| pods["items"][0]["status"]["containerStatuses"][0].clone();
    let pods = cluster.get(&installer).await?;
    let running = status(&pods);
    let name = pods["items"][0]["metadata"]["name"].as_str().unwrap_or_default();
    let id =
        running["containerID"].as_str().and_then(|id| id.strip_prefix("containerd://")).context("no installer runs")?;
    run(&format!("ctr --namespace k8s.io tasks kill {id}")).await?;
    cluster.until("the installer restarts", &installer, |pods| status(pods)["restartCount"] == 1).await?;
    let log = run(&format!("kubectl -n kube-system logs {name} --previous")).await?;
    ensure!(log.contains("keeping the plugin") && log.contains("goes through its sidecar"), "{log}");
    Ok(())
}

/// These checks of `kumactl connect` would disturb the cases of a shared cluster.
async fn kumactl_follows_the_control_plane(ns: &Namespace, admin: &ClusterUser) -> Result<()> {
    until("check passes with a warning", async || admin.gets("check", "localhostIsAdmin").await, |()| true).await?;
    let replace = async {
        ClusterUser::reader(ns).await?.gets_no_secret().await?;
        run("kubectl -n kuma-system delete pods --selector=app=kuma-control-plane --grace-period=1").await?;
        admin.gets("get meshes", "default").await
    };
    // It ends by its own timeout, not by the lost connection.
    tokio::try_join!(admin.fails("wait --revision 9000000000000000 --timeout 20s", "after 20s"), replace)?;
    ns.cluster.say("kumactl survives the replacement of the Pod, and gets no rights from localhost");
    Ok(())
}
