//! Helm upgrades the previous release to this one and rolls it back, as in `docs/operate/upgrade.md`.
//!
//! `PREVIOUS_BIN` names a directory with `kuma-cp`, `kuma-dp`, `kumactl` and the chart `kuma-VERSION.tgz` of that release.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use images::Catalog;
use serde_json::json;
use test_support::until;

use super::helm::CHART;
use crate::cases::kubeconfig::ClusterUser;
use crate::harness::{Cluster, Load, Namespace, container, deployment, pod, program, run, run_with, service, with};

/// No POST may fail, on new or reused connections.
pub(crate) async fn upgrade_and_roll_back(cluster: &Cluster) -> Result<()> {
    let previous = PathBuf::from(std::env::var_os("PREVIOUS_BIN").context("PREVIOUS_BIN is not set")?);
    let chart = import_release(cluster, &previous).await?;
    run_helm(&format!("install kuma {} --create-namespace --set=controlPlane.replicas=2", chart.display())).await?;
    cluster.enable_mtls().await?;
    let shop = Namespace::create(cluster, "shop", true).await?;
    // As without a mesh, POSTs can fail if a server stops before its callers know.
    let app = with(container(), json!({"lifecycle": {"preStop": {"exec": {"command": ["sleep", "8"]}}}}));
    let web = with(deployment("web", 2), json!({"spec": {"template": {"spec": {"containers": [app]}}}}));
    shop.apply(&[web, service("web")]).await?;
    shop.rolled_out("deployment/web").await?;
    let mut loads = Vec::from(start_caller(&shop, "previous").await?);

    run_helm(&format!("upgrade kuma {CHART} --reset-then-reuse-values")).await?;
    check_calls(cluster, "helm upgrade", &mut loads).await?;
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    until("check passes", async || admin.kumactl("check").await, |output| output.contains("OutdatedProxy")).await?;
    loads.extend(start_caller(&shop, "current").await?);
    restart_servers(&shop).await?;
    check_calls(cluster, "new sidecars", &mut loads).await?;

    run_helm("rollback kuma").await?;
    check_calls(cluster, "helm rollback", &mut loads).await?;
    restart_servers(&shop).await?;
    check_calls(cluster, "previous sidecars", &mut loads).await
}

/// Gives the nodes the images of the release in a directory, and returns its chart.
async fn import_release(cluster: &Cluster, directory: &Path) -> Result<PathBuf> {
    let printed = run_with(&directory.join("kuma-cp"), &["version"], "").await?;
    let version = printed.split_whitespace().find(|word| word.contains('.')).context("kuma-cp prints no version")?;
    let catalog = Catalog::new(directory, &sandbox::envoy::find_or_fetch(&program("")?).await?)?;
    for name in ["kuma-cp", "kuma-dp", "kuma-init", "kumactl"] {
        let archive = cluster.directory.join("previous.tar");
        images::write(&catalog.image(name)?, &format!("{name}:{version}"), &archive)?;
        cluster.import_image(&archive).await?;
    }
    Ok(directory.join(format!("kuma-{version}.tgz")))
}

async fn run_helm(arguments: &str) -> Result<()> {
    run(&format!("helm {arguments} --namespace=kuma-system --wait --timeout=300s")).await.map(drop)
}

async fn start_caller(shop: &Namespace, name: &str) -> Result<[Load; 2]> {
    shop.apply(&[pod(name)]).await?;
    shop.ready(&[name]).await?;
    shop.curl_until(name, "http://web/", "200").await?;
    Ok([shop.load(name, "--post http://web/").await?, shop.load(name, "--post --keep-alive http://web/").await?])
}

async fn restart_servers(shop: &Namespace) -> Result<()> {
    shop.kubectl(&["rollout", "restart", "deployment/web"]).await?;
    shop.rolled_out("deployment/web").await
}

async fn check_calls(cluster: &Cluster, step: &str, loads: &mut [Load]) -> Result<()> {
    let list_pods = async || run("kubectl get pods --all-namespaces").await;
    until("the replaced Pods have ended", list_pods, |pods| !pods.contains("Terminating")).await?;
    let tallies = futures::future::try_join_all(loads.iter_mut().map(|load| load.more(200))).await?;
    ensure!(tallies.iter().all(|tally| tally.failed == 0), "{step}: {tallies:#?}");
    cluster.say(format!("{step}: none of {} POSTs has failed", tallies.iter().map(|it| it.answered).sum::<u64>()));
    Ok(())
}
