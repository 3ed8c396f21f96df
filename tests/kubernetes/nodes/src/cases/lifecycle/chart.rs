//! What the values of the chart do on a running installation: rights and parameters of Gateways, and the separate injector.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use sandbox::manual::code_blocks;
use serde_json::{Value, json};
use test_support::until;

use super::helm::set_values;
use crate::cases::gateway_api::conformance::install_crds;
use crate::cases::kubeconfig::ClusterUser;
use crate::harness::{Cluster, Namespace, pod, run, run_with};

const UNINSTALL_PAGE: &str = include_str!("../../../../../../docs/install/uninstall.md");
const SYSTEM: &str = "kubectl --namespace=kuma-system";

pub(crate) async fn from_install_to_uninstall(cluster: &Cluster) -> Result<()> {
    set_values(cluster, "controlPlane.envVars.KUMA_RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_DRAIN_TIME=17s")
        .await?;
    install_crds(cluster).await?;
    cluster.enable_mtls().await?;
    let shop = Namespace::create_exactly(cluster, "shop").await?;
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    grant_rights(&shop).await.context("rights")?;
    declare_parameters(&shop).await.context("parameters")?;
    inherit_rights(&shop).await.context("upgrade from a chart with rights everywhere")?;
    separate_injector(&shop, &admin).await.context("separate injector")?;
    replace_incomplete_pod(&shop).await.context("a gateway's Pod without the injector")?;
    uninstall(&shop).await.context("uninstall")
}

async fn wait_for_condition(shop: &Namespace, text: &str) -> Result<()> {
    let read = async || shop.kubectl(&["get", "gateway/edge", "--output=jsonpath={.status.conditions}"]).await;
    until(text, read, |conditions| conditions.contains(text)).await.map(drop)
}

async fn may_read_secrets(namespace: &str) -> bool {
    let user = "system:serviceaccount:kuma-system:kuma-control-plane";
    run(&format!("kubectl auth can-i get secrets --namespace={namespace} --as={user}")).await.is_ok()
}

async fn grant_rights(shop: &Namespace) -> Result<()> {
    ensure!(!may_read_secrets("shop").await, "the control plane may read Secrets by default");
    shop.apply_yaml(include_str!("../../../manifests/gateway.yaml")).await?;
    wait_for_condition(shop, "add shop to the Helm value gateways.namespaces").await?;
    set_values(&shop.cluster, "gateways.namespaces={shop}").await?;
    shop.kubectl(&["wait", "gateway/edge", "--for=condition=Programmed", "--timeout=180s"]).await.map(drop)
}

async fn declare_parameters(shop: &Namespace) -> Result<()> {
    let declare = async |deployment: Value| {
        let service = json!({"spec": {"type": "NodePort", "ports": [{"port": 80, "nodePort": 30080}]}});
        let data = json!({"deployment": deployment.to_string(), "service": service.to_string()});
        shop.apply(&[json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "edge"}, "data": data})])
            .await
    };
    let reference =
        json!({"spec": {"infrastructure": {"parametersRef": {"group": "", "kind": "ConfigMap", "name": "edge"}}}});
    shop.kubectl(&["patch", "gateway/edge", "--type=merge", "--patch", &reference.to_string()]).await?;
    wait_for_condition(shop, "does not exist").await?;
    declare(json!({"spec": {"replica": 2}})).await?;
    wait_for_condition(shop, ".spec.replica").await?;
    let container = json!({"name": "kuma-sidecar", "env": [{"name": "OWN", "value": "1"}],
        "lifecycle": {"preStop": {"sleep": {"seconds": 1}}}});
    declare(json!({"spec": {"replicas": 2, "template": {"spec": {"containers": [container]}}}})).await?;
    let path =
        "{range .items[*].spec.containers[0]}{.env[?(@.name=='OWN')].value}{.lifecycle.preStop.sleep.seconds} {end}";
    let read = async || shop.kubectl(&["get", "pods", &format!("--output=jsonpath={path}")]).await;
    until("two Pods have the declared fields", read, |fields| fields.trim() == "11 11").await?;
    shop.rolled_out("deployment/edge-kuma").await?;
    let call = async || run(&format!("curl -s -w %{{http_code}} http://{}:30080", crate::harness::NODE_ADDRESS)).await;
    until("the declared node port answers", call, |answer| answer.ends_with("404")).await.map(drop)
}

/// The previous chart is recognized by the right to get Secrets in its role for workloads.
async fn inherit_rights(shop: &Namespace) -> Result<()> {
    let rule = json!([{"op": "add", "path": "/rules/-", "value": {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}}]);
    let patch = ["patch", "clusterrole/kuma-control-plane-workloads", "--type=json", "--field-manager=helm", "--patch"];
    shop.kubectl(&[&patch[..], &[&rule.to_string()]].concat()).await?;
    for _ in 0..2 {
        set_values(&shop.cluster, "gateways.namespaces=null").await?;
        ensure!(may_read_secrets("shop").await, "the namespace of a running gateway has lost its rights");
        ensure!(!may_read_secrets("default").await, "another namespace has kept its rights");
    }
    Ok(())
}

async fn separate_injector(shop: &Namespace, admin: &ClusterUser) -> Result<()> {
    let try_pod = async || {
        let arguments = ["--namespace=shop", "create", "--dry-run=server", "--output=yaml", "--filename=-"];
        let created = shop.cluster.kubectl(&arguments, &pod("new").to_string()).await?;
        ensure!(created.contains("kuma-sidecar") && created.contains("17s"), "a Pod lacks its sidecar or the setting");
        Ok(())
    };
    let keep_trying = async {
        loop {
            try_pod().await?;
        }
    };
    tokio::select! {
        enabled = set_values(&shop.cluster, "injector.enabled=true") => enabled?,
        refused = keep_trying => return refused,
    }
    let scale = async |name: &str, replicas: u8| {
        run(&format!("{SYSTEM} scale deployment/{name} --replicas={replicas}")).await?;
        let list = async || run(&format!("{SYSTEM} get pods --selector=app={name} --output=name")).await;
        until("the Pods are scaled", list, |pods| pods.lines().count() == usize::from(replicas)).await?;
        run(&format!("{SYSTEM} rollout status deployment/{name} --timeout=180s")).await
    };
    scale("kuma-control-plane", 0).await?;
    try_pod().await.context("without the control plane")?;
    scale("kuma-control-plane", 1).await?;
    scale("kuma-injector", 0).await?;
    try_pod().await.context("without the injector")?;
    until("check warns", async || Ok(admin.check().await), |text| text.contains("InjectorUnavailable")).await.map(drop)
}

async fn replace_incomplete_pod(shop: &Namespace) -> Result<()> {
    let webhooks = "mutatingwebhookconfiguration/kuma-admission-mutating-webhook-configuration";
    shop.kubectl(&["delete", webhooks]).await?;
    let before = shop.kubectl(&["get", "pods", "--output=name"]).await?;
    shop.kubectl(&["delete", before.lines().next().context("no Pod")?, "--wait=false"]).await?;
    let images = async || {
        shop.kubectl(&["get", "pods", "--output=jsonpath={.items[*].metadata.annotations.kuma\\.io/sidecar-injected}"])
            .await
    };
    until("a Pod has no proxy", images, |flags| flags.trim() == "true").await?;
    set_values(&shop.cluster, "injector.enabled=false").await?;
    let ready =
        async || shop.kubectl(&["get", "deployment/edge-kuma", "--output=jsonpath={.status.readyReplicas}"]).await;
    until("both Pods are ready", ready, |count| count == "2").await.map(drop)
}

async fn uninstall(shop: &Namespace) -> Result<()> {
    let blocks = code_blocks(UNINSTALL_PAGE, "sh");
    let script = blocks.iter().find(|block| block.contains("helm uninstall")).context("the page has no commands")?;
    let programs = crate::harness::program("")?;
    run_with(Path::new("bash"), &["-ec", &format!("PATH=$PATH:{}\n{script}", programs.display())], "").await?;
    let list =
        async || shop.kubectl(&["get", "gateways,deployments,services,rolebindings,pods", "--output=name"]).await;
    until("nothing of the gateway is left", list, |left| left.trim().is_empty()).await.map(drop)
}
