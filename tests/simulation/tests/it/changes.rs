//! Rollouts, drains and rotations, while links are slow and stall.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api_types::DrainOutcome;
use model::kinds::mesh_rollout::RolloutPhase;
use serde_json::json;
use simulation::{SimulatedCall, SimulatedCallError, Simulation, simulate};
use test_support::short_or_long;
use tokio::time::{Instant, sleep};

use crate::shop::{ORDER, Shop, roll_out_timeout, start_rotation, take_successful_calls, wait_for_rotation};

const STALL_MAX: Duration = Duration::from_secs(15);

/// Drains or undrains `shop-1`, and returns the servers of the calls in the five minutes after that is reported as delivered.
async fn list_servers_after(simulation: &Simulation, action: &str) -> Result<Vec<String>> {
    let path = format!("/meshes/default/dataplanes/shop-1/{action}");
    let request = if action == "_drain" { json!({"reason": "kernel update"}) } else { json!({}) };
    let outcome: DrainOutcome = simulation.api.post(&path, &request).await?;
    simulation.api.wait_for_revision(outcome.revision.context("nothing was written")?).await?;
    let delivered = Instant::now();
    sleep(Duration::from_mins(5)).await;
    let calls = take_successful_calls(simulation)?.into_iter().filter(|call| call.time > delivered);
    Ok(Vec::from_iter(BTreeSet::from_iter(calls.flat_map(|call| call.outcome).map(|server| server.to_string()))))
}

#[test]
fn half_an_hour_with_a_rollout_a_drain_and_a_rotation_fails_no_call() -> Result<()> {
    simulate(short_or_long(1, 5), async |simulation| {
        let started = Instant::now();
        let shop = Shop::start(simulation).await?;
        let _stalls = simulation.stall_links(STALL_MAX);
        sleep(Duration::from_mins(5)).await;

        let rollout = roll_out_timeout(simulation, "2s", "5m").await?;
        ensure!(rollout.phase == RolloutPhase::Completed, "{rollout:?}");
        ensure!(list_servers_after(simulation, "_drain").await? == ["shop-0", "shop-2"]);

        let old_cas = shop.callers[0].list_trusted_cas();
        start_rotation(simulation).await?;
        wait_for_rotation(simulation).await?;
        ensure!(!old_cas.is_empty() && shop.list_proxies().all(|proxy| proxy.list_trusted_cas().is_disjoint(&old_cas)));

        ensure!(list_servers_after(simulation, "_undrain").await? == ["shop-0", "shop-1", "shop-2"]);
        ensure!(started.elapsed() >= Duration::from_mins(30), "{:?}", started.elapsed());
        let too_slow = SimulatedCall { latency: Duration::from_secs(3), ..ORDER };
        ensure!(shop.callers.iter().all(|caller| caller.call(too_slow) == Err(SimulatedCallError::Timeout)));
        Ok(())
    })
}

#[test]
fn a_timeout_that_recent_calls_exceed_reaches_no_proxy() -> Result<()> {
    simulate(1, async |simulation| {
        let _shop = Shop::start(simulation).await?;
        sleep(Duration::from_mins(2)).await;
        let rollout = roll_out_timeout(simulation, "100ms", "5m").await?;
        ensure!(rollout.phase == RolloutPhase::Reverted, "{rollout:?}");
        sleep(Duration::from_mins(1)).await;
        take_successful_calls(simulation).map(drop)
    })
}

#[test]
fn a_timeout_that_fails_calls_in_the_first_stage_gets_no_further() -> Result<()> {
    simulate(short_or_long(1, 10), async |simulation| {
        let shop = Shop::start(simulation).await?;
        let _stalls = simulation.stall_links(STALL_MAX);
        sleep(Duration::from_mins(2)).await;

        let start_slow_calls = async {
            sleep(Duration::from_mins(1)).await;
            let slow = SimulatedCall { latency: Duration::from_secs(3), ..ORDER };
            Vec::from_iter(shop.callers.iter().map(|caller| caller.repeat_call(slow, 1)))
        };
        let (rollout, _slow_calls) = tokio::join!(roll_out_timeout(simulation, "2s", "5m"), start_slow_calls);
        let rollout = rollout?;
        ensure!(rollout.phase == RolloutPhase::Reverted, "{rollout:?}");
        sleep(2 * STALL_MAX).await;
        let failed = simulation.take_calls().into_iter().filter(|call| call.outcome.is_err());
        let harmed = BTreeSet::from_iter(failed.map(|call| call.caller));
        ensure!(harmed.len() == 1, "{harmed:?}");
        sleep(Duration::from_mins(1)).await;
        take_successful_calls(simulation).map(drop)
    })
}
