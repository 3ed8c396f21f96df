//! Zones join with the setting `multizone.zone.joinToken`, and keep the result in their store.

use anyhow::Result;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};
use serde_json::json;
use test_cluster::TestCluster;
use test_support::until;

use crate::kumactl::Kumactl;
use crate::status_on_kubernetes::start;
use crate::world::SOON;

/// A global control plane, and the settings with which the zone `east` joins it.
async fn global(sandbox: &Sandbox) -> Result<(ControlPlaneProcess, Kumactl, ControlPlaneSettings)> {
    let variables = vec![("KUMA_MODE", "global".to_owned())];
    let global = ControlPlaneProcess::start(sandbox, "global", ControlPlaneSettings { variables }).await?;
    let kumactl = Kumactl::for_control_plane(sandbox, &global).await?;
    let (_, line, _) = kumactl.run(&["generate", "join-token", "--zone", "east", "--address", "127.0.0.1"], "").await?;
    Ok((global, kumactl, ControlPlaneSettings { variables: vec![("KUMA_MULTIZONE_ZONE_JOIN_TOKEN", line)] }))
}

async fn until_zone_is(kumactl: &Kumactl, status: &str) -> Result<()> {
    until(status, async || kumactl.ok(&["inspect", "zones"], "").await, |text| text.contains(status)).await.map(drop)
}

#[tokio::test]
async fn smoke_a_zone_that_has_joined_is_online_until_it_is_revoked() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let (_global, kumactl, settings) = global(&sandbox).await?;
    let _east = ControlPlaneProcess::start(&sandbox, "east", settings).await?;
    until_zone_is(&kumactl, "Online").await?;
    assert!(!kumactl.ok(&["inspect", "zones", "-o", "json"], "").await?.contains("kumajoin1"));
    kumactl.ok(&["revoke", "zone", "east"], "").await?;
    until_zone_is(&kumactl, "Offline").await
}

#[tokio::test]
#[ignore = "long"]
async fn replicas_on_kubernetes_share_one_use_of_a_join_token() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::new().await?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let (global, kumactl, settings) = global(&sandbox).await?;
    let join = |name| start(&sandbox, &cluster, name, &settings.variables);
    let replicas = tokio::try_join!(join("first"), join("second"))?;
    until_zone_is(&kumactl, "Online").await?;
    // The second mesh arrives after the zone has stored a position.
    replicas.0.until("/meshes/default", SOON, |_| true).await?;
    global.apply(&json!({"type": "Mesh", "name": "early"})).await?;
    replicas.0.until("/meshes/early", SOON, |_| true).await?;
    drop(replicas);
    until_zone_is(&kumactl, "Offline").await?;
    let mut without_token = start(&sandbox, &cluster, "third", &[]).await?;
    until_zone_is(&kumactl, "Online").await?;

    // Copies that were read from Kubernetes have the digest of those that were sent. A resync would arrive before these meshes.
    for name in ["one", "two"] {
        global.apply(&json!({"type": "Mesh", "name": name})).await?;
        without_token.until(&format!("/meshes/{name}"), SOON, |_| true).await?;
    }
    let log = without_token.process().log();
    assert!(!log.contains("repair"), "{log}");
    Ok(())
}
