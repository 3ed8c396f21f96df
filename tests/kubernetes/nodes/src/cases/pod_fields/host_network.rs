//! Pods in the network of their node get no sidecar, and never put rules there.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_support::until;

use crate::cases::kubeconfig::ClusterUser;
use crate::harness::{NODES, Namespace, pod, service, with};

/// A DaemonSet behind an ordinary and a headless Service, like an exporter of metrics.
pub(crate) async fn skipped(ns: &Namespace) -> Result<()> {
    // Both runs share the nodes.
    let port = if ns.has_sidecars { 9101 } else { 9100 };
    let app = json!({"name": "app", "image": "workload:test", "args": ["serve", port.to_string()],
        "readinessProbe": {"tcpSocket": {"port": port}, "periodSeconds": 2}});
    let labels = json!({"app": "agent"});
    let template = json!({"metadata": {"labels": labels}, "spec": {"hostNetwork": true, "containers": [app]}});
    let agents = json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "agent"},
        "spec": {"selector": {"matchLabels": labels}, "template": template}});
    let ports = json!([{"port": 80, "targetPort": port, "appProtocol": "http"}]);
    let agent = with(service("agent"), json!({"spec": {"ports": ports}}));
    let headless = json!({"metadata": {"name": "agents"}, "spec": {"clusterIP": "None", "ports": [{"port": port}]}});
    ns.apply(&[agents, with(agent.clone(), headless), agent, pod("client"), pod("web"), service("web")]).await?;
    ns.rolled_out("daemonset/agent").await?;
    ns.ready(&["client", "web"]).await?;
    let by_address = NODES.map(|node| ("the address of a node", format!("{}:{port}", node.address)));
    let by_name = [("a Service", "agent".to_owned()), ("a headless Service", format!("agents:{port}"))];
    for (what, host) in by_name.into_iter().chain(by_address) {
        ns.observe(what, ns.curl_until("client", &format!("http://{host}/version"), "200").await?);
    }
    ns.expect("a Pod on the other node", ns.curl_until("client", "http://web/", "200").await?, "200 web");
    ns.expect("rules on the nodes", count_node_rules(ns).await?, 0);
    if !ns.has_sidecars {
        return Ok(());
    }
    let names =
        ns.kubectl(&["get", "pods", "--selector=app=agent", "--output=jsonpath={.items[*].metadata.name}"]).await?;
    for name in names.split(' ') {
        let note = ns.until_event(name, "SidecarSkipped").await?;
        ensure!(note.starts_with("spec.hostNetwork"), "{note}");
    }
    let dataplanes = ns.kubectl(&["get", "dataplanes", "--output=jsonpath={.items[*].metadata.name}"]).await?;
    ensure!(dataplanes == "client web", "Dataplanes: {dataplanes}");
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    let check = admin.check().await;
    ensure!(check.contains("the control plane answers") && !check.contains("agent"), "{check}");
    Ok(())
}

/// A Pod that has the injected containers already. The webhook refuses it, and where that is not asked, `kuma-init` does.
pub(crate) async fn refused(ns: &Namespace) -> Result<()> {
    ns.apply(&[pod("web")]).await?;
    let injected = ns.until_pod("web", "exists", |_| true).await?;
    let on_node = |name: &str| {
        let metadata = json!({"name": name, "annotations": injected["metadata"]["annotations"]});
        let spec = with(injected["spec"].clone(), json!({"hostNetwork": true}));
        let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        pod["spec"]["containers"][0]["ports"] = json!([]);
        pod
    };
    let refusal = ns.apply(&[on_node("copy")]).await.err().context("the webhook has accepted the Pod")?;
    ensure!(refusal.to_string().contains("spec.hostNetwork"), "{refusal}");

    let mut own_hosts = on_node("own-hosts");
    let push = |list: &mut Value, item| list.as_array_mut().map(|list| list.push(item));
    push(&mut own_hosts["spec"]["volumes"], json!({"name": "hosts", "hostPath": {"path": "/etc/hosts"}}));
    let mount = json!({"name": "hosts", "mountPath": "/etc/hosts", "readOnly": true});
    push(&mut own_hosts["spec"]["initContainers"][0]["volumeMounts"], mount);
    let plain = ns.sibling("by-hand", false).await?;
    plain.apply(&[on_node("copy"), own_hosts]).await?;
    for name in ["copy", "own-hosts"] {
        let has_refused = |pod: &Value| pod["status"]["initContainerStatuses"][0].to_string().contains("(hostNetwork)");
        plain.until_pod(name, "is refused by kuma-init", has_refused).await?;
    }
    ns.expect("rules on the nodes", count_node_rules(ns).await?, 0);
    ns.expect("Dataplanes", plain.kubectl(&["get", "dataplanes", "--output=name"]).await?, "");
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    let wanted = format!("copy.{}: spec.hostNetwork", plain.name);
    until("check names the Pod", async || Ok(admin.check().await), |check| check.contains(&wanted)).await?;
    // Other cases expect that the check passes.
    plain.kubectl(&["delete", "pods", "--all"]).await.map(drop)
}

async fn count_node_rules(ns: &Namespace) -> Result<usize> {
    let rules = ns.cluster.on_all_nodes("iptables-nft-save; iptables-legacy-save").await?;
    ensure!(rules.iter().all(|rules| rules.contains("KUBE-SERVICES")), "these are not the rules of the nodes");
    Ok(rules.concat().matches("KUMA").count())
}
