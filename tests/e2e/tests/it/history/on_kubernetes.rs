//! Users write with kubectl through a real API server, whose webhooks one of two replicas answers.

use anyhow::{Result, ensure};
use hyper::Method;
use model::kinds::secret::Secret;
use sandbox::{ControlPlaneProcess, Proxy, ProxySettings, Sandbox, free_port};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::eventually;

use super::access::audited;
use super::rollback::run;
use crate::kumactl::Kumactl;
use crate::status_on_kubernetes::start;
use crate::world::SOON;

const ROLLBACK: &str = "rollback meshtimeout fast.kuma-system";

/// Starts a replica, and sends it the reviews of the users of this test.
async fn with_webhooks(sandbox: &Sandbox, cluster: &TestCluster) -> Result<ControlPlaneProcess> {
    let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    let port = free_port()?;
    std::fs::write(sandbox.dir().join("tls.crt"), pair.cert.pem())?;
    std::fs::write(sandbox.dir().join("tls.key"), pair.signing_key.serialize_pem())?;
    let variables = [
        ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT", port.to_string()),
        ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR", sandbox.dir().display().to_string()),
    ];
    let replica = start(sandbox, cluster, "second", &variables).await?;
    let bundle = &json!(Secret::new(pair.cert.pem().as_bytes()))["data"];
    for (kind, path, operations) in [
        ("Mutating", "default-kuma-io-v1alpha1-mesh", json!(["CREATE", "UPDATE"])),
        ("Validating", "validate-kuma-io-v1alpha1", json!(["*"])),
    ] {
        let webhook = json!({"name": "test.kuma.io", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "clientConfig": {"url": format!("https://127.0.0.1:{port}/{path}"), "caBundle": bundle},
            "matchConditions": [{"name": "users", "expression": "request.userInfo.username in ['alice', 'bob']"}],
            "rules": [{"apiGroups": ["kuma.io"], "apiVersions": ["*"], "resources": ["*"], "operations": operations}]});
        let all = format!("/apis/admissionregistration.k8s.io/v1/{}webhookconfigurations", kind.to_lowercase());
        cluster.request(Method::POST, &all, &json!({"metadata": {"name": "kuma"}, "webhooks": [webhook]})).await?;
    }
    Ok(replica)
}

/// Runs kubectl as a user. `manifest` is the content of the file of that name.
async fn kubectl(cluster: &TestCluster, user: &str, line: &str, manifest: impl ToString) -> Result<()> {
    std::fs::write(cluster.directory().join("manifest"), manifest.to_string())?;
    let mut kubectl = tokio::process::Command::new("kubectl");
    kubectl.current_dir(cluster.directory()).env("KUBECONFIG", cluster.kubeconfig()?);
    kubectl.args(["--as", user, "--as-group=system:masters", "--cache-dir=cache", "-n", "kuma-system"]);
    let output = kubectl.args(line.split(' ')).output().await?;
    ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn timeout(duration: &str) -> Value {
    json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTimeout", "metadata": {"name": "fast"},
        "spec": {"rules": [{"default": {"connectionTimeout": duration}}]}})
}

#[tokio::test]
#[ignore = "long"]
async fn only_stored_writes_are_recorded_and_kubectl_applies_the_rollback() -> Result<()> {
    let Some(cluster) = &TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = &Sandbox::new().await?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let mut first = start(sandbox, cluster, "first", &[("KUMA_API_SERVER_READ_ONLY", "true".to_owned())]).await?;
    let mut second = with_webhooks(sandbox, cluster).await?;
    eventually("tokens are issued", async || second.dataplane_token("default", "web", "web").await.is_ok()).await?;
    let proxy = Proxy::start(sandbox, &second, &ProxySettings::service("default", "web.kuma-system", "web", 9)).await?;
    let runs_it = async || proxy.admin("/config_dump").await.is_ok_and(|dump| dump.contains("_timeout\": \"7s\""));
    let dry_run =
        async |duration| kubectl(cluster, "bob", "create -f manifest --dry-run=server", timeout(duration)).await;
    eventually("the webhook is asked", async || dry_run("-1s").await.is_err()).await?;

    dry_run("7s").await?;
    kubectl(cluster, "alice", "apply -f manifest", timeout("7s")).await?;
    eventually("the proxy runs it", runs_it).await?;
    // The webhook refuses the first. It allows the second, which Kubernetes refuses.
    for duration in ["-1s", "8s"] {
        kubectl(cluster, "bob", "create -f manifest", timeout(duration)).await.unwrap_err();
    }
    let nobody = json!({"spec": {"targetRef": {"kind": "Dataplane", "labels": {"app": "typo"}}}});
    kubectl(cluster, "bob", "patch meshtimeout fast --type=merge --patch-file=manifest", nobody).await?;
    eventually("the proxy has lost it", async || !runs_it().await).await?;
    first.until("/history", SOON, |page| page["total"] == 2).await?;

    let kumactl = &Kumactl::for_control_plane(sandbox, &first).await?;
    run(kumactl, "history meshtimeout fast", 0, "Kubernetes does not tell the addresses").await?;
    let roll_back = async || {
        let (code, manifest, preview) = kumactl.run(&Vec::from_iter(ROLLBACK.split(' ')), "").await?;
        ensure!(code == Some(0) && preview.contains("1 of 1 proxies would change"), "{preview}");
        kubectl(cluster, "alice", "apply -f manifest", manifest).await?;
        eventually("the proxy runs it again", runs_it).await
    };
    roll_back().await?;
    run(kumactl, &format!("{ROLLBACK} --before 1"), 1, "kubectl delete meshtimeout.kuma.io fast -n kuma-system")
        .await?;
    kubectl(cluster, "bob", "delete meshtimeout.kuma.io fast", "").await?;
    first.until("/history", SOON, |page| page["total"] == 4).await?;
    roll_back().await?;

    let history = second.until("/history", SOON, |page| page["total"] == 5).await?;
    let authors = [0, 1, 2, 3, 4].map(|position| &history["items"][position]["author"]);
    assert_eq!(authors, ["alice", "bob", "alice", "bob", "alice"]);
    first.process().kill().await?;
    first.start_again().await?;
    assert_eq!(first.get("/history").await?, history);
    let log = second.process().log();
    let resource = "MeshTimeout/default/fast.kuma-system";
    audited(&log, &json!({"author": "bob", "action": "delete", "resource": resource, "result": "success"}))?;
    audited(&log, &json!({"claimed_author": "bob", "action": "create", "resource": resource, "result": "refused"}))
}
