//! One mesh moves to Vault and back while requests flow.

use anyhow::Result;
use identity::x509::Intermediate;
use serde_json::{Value, json};

use super::server::{TRUST, Vault, handshake_for_each_call, inline, until_check, until_new_ca, vault_identity};
use crate::kumactl::Kumactl;
use crate::rotation::ROTATE;
use crate::status::expect;
use crate::world::{SOON, World, identity};
use crate::zones::{calls, finish};

#[tokio::test(flavor = "multi_thread")]
async fn no_call_fails_during_a_move_a_renewal_and_an_outage_of_vault() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let Some(vault) = Vault::start(&world.sandbox).await? else { return Ok(()) };
    let kumactl = Kumactl::for_control_plane(&world.sandbox, &world.control_plane).await?;
    world.control_plane.apply(&handshake_for_each_call()).await?;
    let traffic = calls(&world.client, 0)?;
    a_wrong_address_changes_nothing(&world, &kumactl).await?;

    vault.follow_manual(&kumactl, "enable approle").await?;
    // The control plane looks for a new issuer whenever it renews its token.
    vault.run("vault write auth/approle/role/kuma token_period=6s").await?;
    vault.follow_manual(&kumactl, "type: MeshIdentity").await?;
    assert!(has_ca_from_vault(&world).await?);
    let first = until_new_ca(&world.control_plane, TRUST, "").await?;
    let certificate = world.client.certificate().await?;
    vault.create_root("second").await?;
    let second = until_new_ca(&world.control_plane, TRUST, &first).await?;
    assert_ne!(world.client.certificate().await?, certificate);
    assert!(world.client.handshakes().await?.total > 20);

    vault.run("vault operator seal").await?;
    world.control_plane.process().stop().await?;
    world.control_plane.start_again().await?;
    finish(traffic)?;
    let certificate = world.client.certificate().await?;
    world.restart_client().await?;
    world.client.call_until(SOON, |status, _| status == 200).await?;
    assert_ne!(world.client.certificate().await?, certificate);
    let mut traffic = calls(&world.client, 0)?;
    until_check(&kumactl, 0, "Vault is sealed").await?;
    let report = world.control_plane.get("/meshes/default/_identity").await?;
    assert_eq!(report["faults"][0]["first"]["reason"], "CaRenewalFailed");

    vault.unseal().await?;
    expect(&kumactl, ROTATE, &Value::Null, 0, "is replaced").await?;
    until_new_ca(&world.control_plane, TRUST, &second).await?;
    assert_eq!(world.control_plane.get("/meshes/default/_identity").await?["faults"], json!([]));

    drop(vault);
    world.control_plane.apply(&identity("24h")).await?;
    kumactl.ok(&[ROTATE, &["--resume"]].concat(), "").await?;
    assert!(!has_ca_from_vault(&world).await?);
    traffic.more(10, SOON).await?;
    finish(traffic)
}

/// Both in the current identity, and in a new one that would win over it.
async fn a_wrong_address_changes_nothing(world: &World, kumactl: &Kumactl) -> Result<()> {
    let control_plane = &world.control_plane;
    let certificate = world.client.certificate().await?;
    let connection = json!({"server": {"address": "http://127.0.0.1:1", "auth": {"token": inline("x")}}});
    let pki = json!({"certificateParameters": {"expiry": "24h"}});
    control_plane.apply(&vault_identity("better", &connection, pki.clone())).await?;
    until_check(kumactl, 1, "Vault has not signed its CA yet").await?;
    control_plane.delete("/meshes/default/meshidentities/better").await?;
    control_plane.apply(&vault_identity("identity", &connection, pki)).await?;
    until_check(kumactl, 0, "The current CA is valid until").await?;
    expect(kumactl, &["rotate", "mesh-ca", "--resume", "--timeout", "1s"], &Value::Null, 3, "Connection refused")
        .await?;
    assert_eq!(world.client.certificate().await?, certificate);
    Ok(())
}

async fn has_ca_from_vault(world: &World) -> Result<bool> {
    let trust = world.control_plane.get(TRUST).await?;
    Ok(trust["spec"]["caBundles"][0]["pem"]["value"].as_str().and_then(Intermediate::parse).is_some())
}
