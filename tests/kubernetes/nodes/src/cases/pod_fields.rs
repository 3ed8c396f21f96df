//! The fields of Pods: what starts without a sidecar starts with one, or `kumactl check` says why not.

pub(super) mod host_network;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_support::until;

use super::kubeconfig::ClusterUser;
use crate::harness::{Namespace, container, pod, run, service, with};

/// The ports that a sidecar has by default.
const SIDECAR_PORTS: [u16; 6] = [9001, 9901, 9902, 15001, 15006, 15053];

/// A Pod with more fields in its spec and in its container.
fn pod_with(name: &str, spec: Value, app: Value) -> Value {
    with(pod(name), json!({"spec": with(spec, json!({"containers": [with(container(), app)]}))}))
}

fn object(kind: &str, name: &str, fields: Value) -> Value {
    with(json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}}), fields)
}

/// The Pod gets ready without a restart, and answers the client. With a sidecar, it refuses a node, which has no certificate.
async fn expect_served(ns: &Namespace, name: &str) -> Result<()> {
    ns.ready(&[name]).await?;
    let url = format!("http://{}:8080/", ns.address(name).await?);
    ns.curl_until("client", &url, "200").await?;
    let from_node = run(&format!("curl -sf --noproxy * --max-time 10 {url}")).await;
    ensure!(from_node.is_err() == ns.has_sidecars, "only sidecars must refuse plaintext: {from_node:?}");
    let restarts = ns.kubectl(&["get", "pod", name, "--output=jsonpath={..restartCount}"]).await?;
    ns.expect(&format!("the Pod {name} has restarted"), restarts.split(' ').any(|count| count != "0"), false);
    Ok(())
}

/// Users, tokens, ports, name servers and processes.
pub(super) async fn hardened(ns: &Namespace) -> Result<()> {
    let account = format!("billing.{}worker", "reconciliation-".repeat(4));
    ns.apply(&[object("ServiceAccount", &account, json!({"automountServiceAccountToken": false}))]).await?;
    let context = json!({"runAsNonRoot": true, "runAsUser": 1000, "runAsGroup": 5678, "fsGroup": 2000,
        "seccompProfile": {"type": "RuntimeDefault"},
        "sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]});
    let non_root = json!({"securityContext": context, "automountServiceAccountToken": false});
    let all_ports = || [8080].into_iter().chain(SIDECAR_PORTS);
    let ports = json!({
        "args": Vec::from_iter(["serve".to_owned()].into_iter().chain(all_ports().map(|port| port.to_string()))),
        "ports": Vec::from_iter(all_ports().map(|port| json!({"containerPort": port}))),
    });
    let like_node = json!({"hostPID": true, "dnsPolicy": "Default", "serviceAccountName": account});
    ns.apply(&[
        pod("client"),
        service("client"),
        pod_with("non-root", non_root, json!({})),
        pod_with("ports", json!({}), ports),
        pod_with("host-pid", like_node, json!({})),
    ])
    .await?;
    ns.ready(&["client"]).await?;
    for name in ["non-root", "ports", "host-pid"] {
        expect_served(ns, name).await?;
    }
    for name in ["non-root", "host-pid"] {
        let token = ns.sh(name, "test -e /var/run/secrets/kubernetes.io && echo yes || echo no").await?;
        ns.expect(&format!("the application in {name} has a token"), token, "no");
    }
    let listed = SIDECAR_PORTS.map(|port| json!({"name": format!("http-{port}"), "port": port, "appProtocol": "http"}));
    ns.apply(&[with(service("ports"), json!({"spec": {"ports": listed}}))]).await?;
    for port in SIDECAR_PORTS {
        let seen = ns.curl_until("client", &format!("http://ports:{port}/"), "200").await?;
        ns.expect(&format!("port {port}"), seen, "200 ports");
    }
    ns.expect("a call with moved ports", ns.curl_until("ports", "http://client/", "200").await?, "200 client");
    Ok(())
}

/// A ResourceQuota, a LimitRange, and resources for the whole Pod.
pub(super) async fn resources(ns: &Namespace) -> Result<()> {
    ns.apply(&[pod("client")]).await?;
    let amounts = json!({"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"cpu": "1", "memory": "256Mi"}});
    ns.apply(&[pod_with("shared", json!({"resources": amounts}), json!({}))]).await?;
    let quota = json!({"spec": {"hard": {"limits.cpu": "8", "limits.memory": "8Gi"}}});
    ns.apply(&[object("ResourceQuota", "team", quota)]).await?;
    let path = format!("/api/v1/namespaces/{}/resourcequotas/team", ns.name);
    ns.cluster.until("the quota is in effect", &path, |quota| quota["status"]["used"].is_object()).await?;
    ns.apply(&[pod_with("quota", json!({}), json!({"resources": amounts}))]).await?;

    let range = json!({"type": "Container", "min": {"cpu": "60m", "memory": "64Mi"}, "max": {"cpu": "1", "memory": "256Mi"},
        "maxLimitRequestRatio": {"memory": "2"}, "defaultRequest": {"cpu": "60m"}});
    ns.apply(&[object("LimitRange", "team", json!({"spec": {"limits": [range]}}))]).await?;
    ns.apply(&[pod("range")]).await?;
    ns.ready(&["client"]).await?;
    for name in ["shared", "quota", "range"] {
        expect_served(ns, name).await?;
    }
    if ns.has_sidecars {
        let note = ns.until_event("range", "PodFieldAffected").await?;
        ensure!(note.contains("LimitRange"), "{note}");
    }
    Ok(())
}

/// Copies of a running Pod, by `kubectl debug` and as a backup restores them.
pub(super) async fn copies(ns: &Namespace) -> Result<()> {
    ns.apply(&[pod("client"), pod("web")]).await?;
    ns.ready(&["client", "web"]).await?;
    ns.kubectl(&["debug", "web", "--copy-to=debugged", "--set-image=app=workload:test", "--profile=general"]).await?;
    let stored = ns.until_pod("web", "exists", |_| true).await?;
    let [labels, annotations] = ["labels", "annotations"].map(|field| &stored["metadata"][field]);
    let metadata = json!({"labels": labels, "annotations": annotations});
    // The cluster of the backup had another control plane.
    let spec = stored["spec"].to_string().replace("kuma-control-plane.kuma-system", "previous.kuma-system");
    let spec: Value = serde_json::from_str(&spec)?;
    ns.apply(&[object("Pod", "restored", json!({"metadata": metadata, "spec": spec}))]).await?;
    for name in ["debugged", "restored"] {
        expect_served(ns, name).await?;
    }
    ns.kubectl(&[
        "debug",
        "web",
        "--container=shell",
        "--image=workload:test",
        "--profile=general",
        "--",
        "sleep",
        "600",
    ])
    .await?;
    let url = format!("http://{}:8080/", ns.address("restored").await?);
    let call = async || ns.kubectl(&["exec", "web", "--container=shell", "--", "curl", "-sf", &url]).await;
    ns.expect("a call from an ephemeral container", until("a call", call, |_| true).await?, "restored");
    Ok(())
}

/// Pods that cannot start are refused with the remedy, or named by `kumactl check` with the cause.
pub(super) async fn failures(ns: &Namespace) -> Result<()> {
    let baseline = ns.sibling("baseline", true).await?;
    ns.kubectl(&["label", "namespace", &baseline.name, "pod-security.kubernetes.io/enforce=baseline"]).await?;
    let refusal = baseline.apply(&[pod("web")]).await.err().context("Pod Security is not enforced")?;
    ensure!(refusal.to_string().contains("install the CNI plugin"), "{refusal}");

    let annotations = json!({"kuma.io/sidecar-env-vars": "KUMA_DATAPLANE_RUNTIME_TOKEN_PATH=/typo"});
    let profile = json!({"seccompProfile": {"type": "Localhost", "localhostProfile": "missing.json"}});
    let typo = with(pod("typo"), json!({"metadata": {"annotations": annotations}}));
    ns.apply(&[typo, pod_with("seccomp", json!({"securityContext": profile}), json!({}))]).await?;
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    for (name, container, cause) in [("typo", "kuma-sidecar", "/typo"), ("seccomp", "kuma-init", "missing.json")] {
        let subject = format!("{name}.{}: container {container}", ns.name);
        let is_reported = |line: &&str| ["SidecarFailed", &subject, cause].iter().all(|part| line.contains(part));
        let read = async || Ok(admin.check().await);
        let check = until("check names the cause", read, |check| check.lines().any(|line| is_reported(&line))).await?;
        ns.cluster.say(check.lines().find(is_reported).unwrap_or_default());
        ns.until_event(name, "SidecarFailed").await?;
    }
    ns.kubectl(&["delete", "pods", "--all"]).await?;
    until("check forgets the Pods", async || Ok(admin.check().await), |it| !it.contains("SidecarFailed"))
        .await
        .map(drop)
}
