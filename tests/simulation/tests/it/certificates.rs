//! Certificates and CAs, while a proxy does not hear from its control plane.

use std::time::Duration;

use anyhow::{Result, ensure};
use api_types::UnappliedList;
use serde_json::json;
use simulation::{HandshakeError, SimulatedCallError, simulate};
use test_support::short_or_long;
use tokio::time::sleep;

use crate::shop::{ORDER, Shop, is_rotated, start_rotation, take_successful_calls, wait_for_rotation};

#[test]
fn a_rotation_waits_ten_minutes_for_a_stalled_proxy_and_names_it() -> Result<()> {
    simulate(short_or_long(1, 5), async |simulation| {
        let shop = Shop::start(simulation).await?;
        shop.servers[1].link().stall(Duration::from_mins(10));
        start_rotation(simulation).await?;
        sleep(Duration::from_mins(9)).await;
        ensure!(!is_rotated(simulation).await?);
        let faults: UnappliedList = simulation.api.get("/faults").await?;
        ensure!(faults.items.iter().chain(&faults.warnings).any(|it| it.message.contains("shop-1")), "{faults:?}");
        wait_for_rotation(simulation).await?;
        take_successful_calls(simulation).map(drop)
    })
}

#[test]
fn certificates_are_renewed_and_only_that_of_a_disconnected_proxy_expires() -> Result<()> {
    simulate(1, async |simulation| {
        let own_workloads = json!({"spiffeID": {"type": "Prefix", "value": "spiffe://default.default.mesh.local/"}});
        let spec = json!({"rules": [{"default": {"allow": [own_workloads]}}]});
        let permission = json!({"type": "MeshTrafficPermission", "mesh": "default", "name": "all", "spec": spec});
        simulation.api.apply(&[permission, sandbox::resources::identity("5m")]).await?;
        let shop = Shop::start(simulation).await?;
        sleep(Duration::from_mins(11)).await;
        take_successful_calls(simulation)?;

        shop.callers[0].link().cut();
        sleep(Duration::from_mins(6)).await;
        ensure!(shop.callers[0].call(ORDER) == Err(SimulatedCallError::Handshake(HandshakeError::Expired)));
        ensure!(simulation.take_calls().iter().all(|call| call.outcome.is_ok() || &*call.caller == "web-0"));
        shop.callers[0].link().restore();
        test_support::until("the calls succeed again", async || Ok(shop.callers[0].call(ORDER)?), |_| true)
            .await
            .map(drop)
    })
}
