//! Vault reviews a service account token at a real API server, which is also the store.

use anyhow::{Context, Result};
use hyper::Method;
use sandbox::Sandbox;
use serde_json::{Value, json};
use test_cluster::TestCluster;

use super::server::{Vault, documented, file, until_check, until_new_ca, vault_identity};
use crate::kumactl::Kumactl;
use crate::rotation::ROTATE;
use crate::status::expect;
use crate::status_on_kubernetes::{OBJECTS, start};

const TRUST: &str = "/meshes/default/meshtrusts/identity.kuma-system";

#[tokio::test]
#[ignore = "long"]
async fn a_service_account_logs_in_and_the_next_leader_keeps_the_ca() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::new().await?;
    let Some(mut vault) = Vault::start(&sandbox).await? else { return Ok(()) };
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let token = vault.directory.join("service-account");
    std::fs::write(&token, create_service_account(&cluster).await?)?;
    vault.variables.push(("KUBERNETES_URL", cluster.config().await?.cluster_url.to_string()));
    vault.variables.push(("KUBERNETES_CA", cluster.directory().join("ca.crt").display().to_string()));
    vault.run(&documented("enable kubernetes")).await?;

    let variables = [("KUMA_GENERAL_DATA_SOURCE_DIRECTORY", vault.directory.display().to_string())];
    let mut first = start(&sandbox, &cluster, "first", &variables).await?;
    let connection =
        vault.connection(json!({"type": "Kubernetes", "kubernetes": {"role": "kuma", "token": file(&token)}}))?;
    let spec = vault_identity("identity", &connection, json!({"mount": "mesh-pki"}))["spec"].take();
    let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshIdentity", "metadata": {"name": "identity"}, "spec": spec});
    cluster.request(Method::POST, &format!("{OBJECTS}/meshidentities"), &object).await?;
    let ca = until_new_ca(&first, TRUST, "").await?;

    let second = start(&sandbox, &cluster, "second", &variables).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &second).await?;
    vault.run("vault operator seal").await?;
    first.process().stop().await?;
    until_check(&kumactl, 0, "Vault is sealed").await?;
    assert_eq!(until_new_ca(&second, TRUST, "").await?, ca);
    vault.unseal().await?;
    expect(&kumactl, ROTATE, &Value::Null, 0, "is replaced").await?;
    until_new_ca(&second, TRUST, &ca).await.map(drop)
}

/// Returns its token. As in the chart, it may review tokens.
async fn create_service_account(cluster: &TestCluster) -> Result<String> {
    let accounts = "/api/v1/namespaces/kuma-system/serviceaccounts";
    let name = "kuma-control-plane";
    cluster.request(Method::POST, accounts, &json!({"metadata": {"name": name}})).await?;
    let binding = json!({
        "metadata": {"name": name},
        "roleRef": {"kind": "ClusterRole", "name": "system:auth-delegator"},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": "kuma-system"}],
    });
    cluster.request(Method::POST, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding).await?;
    let issued = cluster.request(Method::POST, &format!("{accounts}/{name}/token"), &json!({"spec": {}})).await?;
    Ok(issued["status"]["token"].as_str().context("no token")?.to_owned())
}
