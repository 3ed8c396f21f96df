//! Runs a Kubernetes API server for experiments, until Ctrl-C.

use anyhow::{Context, Result};
use test_cluster::{TestCluster, programs};

#[tokio::main]
async fn main() -> Result<()> {
    let cluster = TestCluster::start(programs().await?).await?;
    cluster.create_namespace("kuma-system", serde_json::json!({"kuma.io/sidecar-injection": "false"})).await?;
    cluster.install_definitions().await?;
    println!("export KUBECONFIG={}", cluster.kubeconfig()?.display());
    tokio::signal::ctrl_c().await.context("could not wait for Ctrl-C")
}
