//! A Kubernetes API server to try things with: `cargo run -p test-cluster`, until Ctrl-C. With `--build` it only
//! builds the program, so that tests need not.

use anyhow::{Context, Result, bail};
use test_cluster::{TestCluster, find_or_build};

#[tokio::main]
async fn main() -> Result<()> {
    let only_builds = match std::env::args().nth(1).as_deref() {
        None => false,
        Some("--build") => true,
        Some(_) => bail!("usage: test-cluster [--build]"),
    };
    let program = tokio::task::spawn_blocking(find_or_build).await??;
    if only_builds {
        return Ok(());
    }
    let cluster = TestCluster::start(program).await?;
    cluster.create_namespace("kuma-system", serde_json::json!({"kuma.io/sidecar-injection": "false"})).await?;
    cluster.install_definitions().await?;
    println!("export KUBECONFIG={}", cluster.kubeconfig()?.display());
    tokio::signal::ctrl_c().await.context("could not wait for Ctrl-C")
}
