//! Helm takes the installation over, and upgrades it.

use anyhow::Result;

use super::shop::Shop;
use crate::harness::Cluster;

pub(crate) const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/charts/kuma");

/// Installs or upgrades the chart with these values and the previous ones, and waits for its Pods.
pub(crate) async fn set_values(cluster: &Cluster, values: &str) -> Result<()> {
    let flags = "--install --namespace=kuma-system --create-namespace --reset-then-reuse-values --force-conflicts --wait --timeout=180s";
    let arguments = ["upgrade", "kuma", CHART, "--set", values].into_iter().chain(flags.split(' '));
    cluster.helm(&Vec::from_iter(arguments)).await.map(drop)
}

/// The control plane is upgraded under traffic; before that, a Job of the chart updates the definitions. Then the
/// injector has Pods of its own, and the mesh an egress.
pub(super) async fn upgrade(shop: &Shop<'_>) -> Result<()> {
    let before = shop.tally().await?;
    // What kubectl has written belongs to it as well.
    let common = ["kuma", CHART, "--namespace=kuma-system", "--force-conflicts", "--wait", "--timeout=180s"];
    let adopt = ["upgrade", "--install", "--take-ownership"];
    shop.cluster.helm(&[&adopt[..], &common[..]].concat()).await?;
    shop.cluster.say("Helm has taken the installation over");
    let more = ["upgrade", "--set=injector.enabled=true", "--set=meshes[0].name=default,meshes[0].egress.enabled=true"];
    shop.cluster.helm(&[&more[..], &common[..]].concat()).await?;
    shop.cluster.say(format!(
        "helm upgrade, after a Job has updated the definitions: {}",
        shop.failed_since(&before, 100).await?
    ));
    Ok(())
}
