//! Two zones under one root.

use anyhow::Result;
use identity::x509::{authority_keys, constrained_anchor};
use sandbox::{ControlPlaneProcess, Sandbox, TwoZones, global_settings};
use serde_json::Value;

use super::server::{Vault, handshake_for_each_call, until_check};
use crate::kumactl::Kumactl;
use crate::rotation::ROTATE;
use crate::status::expect;
use crate::world::SOON;
use crate::zones::{allow_both, calls, finish};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn each_zone_moves_to_its_own_intermediate_without_a_failed_call() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let Some(vault) = Vault::start(sandbox).await? else { return Ok(()) };
    let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let kumactl = Kumactl::for_control_plane(sandbox, &global).await?;
    let zones = TwoZones::start(sandbox, &global, global.zone_port(), "24h", |_| ()).await?;
    global.apply(&handshake_for_each_call()).await?;
    global.apply(&allow_both()).await?;
    let _bank = TwoZones::start_bank(&global).await?;
    let call_west = || calls(&zones.clients[0], TwoZones::ORDERS);
    call_west()?.until(SOON, |made| made.last().is_some_and(|call| call.answer.is_ok())).await?;

    let mut traffic = call_west()?;
    vault.follow_manual(&kumactl, "enable approle").await?;
    vault.run("vault write auth/approle/role/kuma token_period=6s").await?;
    vault.follow_manual(&kumactl, "type: MeshIdentity").await?;
    // Proxies trust one key for each zone, only for its domain, and not the root.
    let trusts = global.get("/meshes/default/meshtrusts").await?;
    let mut keys = std::collections::BTreeSet::new();
    for spec in trusts["items"].as_array().into_iter().flatten().map(|trust| &trust["spec"]) {
        let [pem, domain] =
            [&spec["caBundles"][0]["pem"]["value"], &spec["trustDomain"]].map(|it| it.as_str().unwrap_or_default());
        assert_eq!((constrained_anchor(pem, domain).as_deref(), &spec["caBundles"][1]), (Some(pem), &Value::Null));
        keys.extend(authority_keys(pem));
    }
    assert_eq!(keys.len(), 2);
    expect(&kumactl, ROTATE, &Value::Null, 0, "is replaced").await?;

    vault.run("vault operator seal").await?;
    until_check(&kumactl, 0, "Vault is sealed").await?;
    let late = zones.join_client(sandbox, &zones.east, "late").await?;
    calls(&late, TwoZones::ORDERS)?.until(SOON, |made| made.last().is_some_and(|call| call.answer.is_ok())).await?;
    traffic.more(10, SOON).await?;
    assert!(zones.clients[0].handshakes().await?.total > 20);
    finish(traffic)
}
