//! Helm takes the installation over, and upgrades it.

use anyhow::Result;

use super::shop::Shop;

pub(super) const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/charts/kuma");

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
