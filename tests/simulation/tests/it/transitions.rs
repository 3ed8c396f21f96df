//! Changes that both ends of a call must agree on, while one proxy is late.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api_types::{PropagationTotal, UnappliedList};
use model::FaultReason;
use serde_json::{Value, json};
use simulation::{HandshakeError, SimulatedCall, SimulatedCallError, SimulatedWorkload, Simulation, simulate};
use test_support::{poll, short_or_long};
use tokio::time::{Instant, sleep};

use crate::shop::{ORDER, Shop, is_rotated, start_rotation, take_successful_calls, wait_for_rotation};

const SKIP: &str = "/meshes/default/_ca-rotation?resume=true&skipUnreachable=true";

fn build_mesh(mode: &str) -> Value {
    json!({"type": "Mesh", "name": "default", "mode": mode})
}

fn build_versions(version: &str) -> Value {
    let spec = json!({"rules": [{"default": {"tlsVersion": {"min": version, "max": version}}}]});
    json!({"type": "MeshTLS", "mesh": "default", "name": "versions", "spec": spec})
}

async fn write(simulation: &Simulation, resource: Value) -> Result<u64> {
    simulation.api.apply(&[resource]).await?.revision.context("nothing was written")
}

/// Waits until a write has taken all steps. Without mTLS, the policies that need it count as errors.
pub(crate) async fn wait_for_delivery(simulation: &Simulation, revision: u64) -> Result<PropagationTotal> {
    let path = format!("/propagation?revision={revision}&wait=25s");
    let read = async || simulation.api.get::<PropagationTotal>(&path).await;
    let is_delivered = |PropagationTotal { propagation, impact, .. }: &PropagationTotal| {
        propagation.folded
            && propagation.acknowledged == propagation.concerned
            && impact.unapplied.iter().all(|it| it.reason == FaultReason::NoIdentity && it.dataplane.is_empty())
    };
    poll(&format!("revision {revision} is delivered"), Duration::from_mins(20), read, is_delivered).await
}

/// The message of the step that waits.
async fn read_step(simulation: &Simulation) -> Result<String> {
    let faults: UnappliedList = simulation.api.get("/faults").await?;
    let step = faults.warnings.iter().find(|it| it.reason == FaultReason::WaitingForProxies);
    Ok(step.with_context(|| format!("no step waits: {faults:?}"))?.message.clone())
}

#[test]
fn each_change_waits_for_a_late_caller_or_server_and_names_it() -> Result<()> {
    simulate(short_or_long(1, 5), async |simulation| {
        write(simulation, build_versions("TLS12")).await?;
        let shop = Shop::start(simulation).await?;
        for (late, name, version) in [(&shop.callers[1], "web-1", "TLS13"), (&shop.servers[2], "shop-2", "TLS12")] {
            for change in [build_mesh("Plaintext"), build_mesh("Encrypted"), build_versions(version)] {
                late.link().stall(Duration::from_mins(3));
                let revision = write(simulation, change).await?;
                sleep(Duration::from_secs(170)).await;
                let step = read_step(simulation).await?;
                ensure!(step.starts_with("step 1 of 3") && step.contains(name), "{step}");
                let report: PropagationTotal = simulation.api.get(&format!("/propagation?revision={revision}")).await?;
                ensure!(!report.complete && report.impact.warnings.iter().any(|it| it.message.contains(name)));
                wait_for_delivery(simulation, revision).await?;
                take_successful_calls(simulation)?;
            }
        }
        Ok(())
    })
}

#[test]
fn a_lost_caller_keeps_ports_open_to_plaintext_for_at_most_five_minutes() -> Result<()> {
    simulate(1, async |simulation| {
        write(simulation, build_mesh("Plaintext")).await?;
        let shop = Shop::start(simulation).await?;
        shop.callers[0].link().cut();
        let started = Instant::now();
        write(simulation, build_mesh("Encrypted")).await?;
        sleep(Duration::from_mins(4)).await;
        let step = read_step(simulation).await?;
        ensure!(step.contains("ports accept plaintext") && step.contains("web-0"), "{step}");
        take_successful_calls(simulation)?;

        tokio::time::sleep_until(started + Duration::from_mins(5)).await;
        ensure!(shop.callers[0].call(ORDER) == Err(SimulatedCallError::Handshake(HandshakeError::OtherTransport)));
        ensure!(simulation.take_calls().iter().all(|call| call.outcome.is_ok() || &*call.caller == "web-0"));
        Ok(())
    })
}

#[test]
fn a_skipped_step_fails_the_calls_of_the_skipped_proxy_and_no_others() -> Result<()> {
    simulate(1, async |simulation| {
        write(simulation, build_versions("TLS12")).await?;
        let shop = Shop::start(simulation).await?;
        shop.callers[0].link().cut();
        let revision = write(simulation, build_versions("TLS13")).await?;
        sleep(Duration::from_mins(10)).await;
        ensure!(read_step(simulation).await?.ends_with("kumactl wait mesh default --skip-unreachable"));
        take_successful_calls(simulation)?;

        simulation.api.post::<Value>(SKIP, &json!({})).await?;
        sleep(Duration::from_secs(30)).await;
        simulation.api.wait_for_revision(revision).await?;
        ensure!(shop.callers[0].call(ORDER) == Err(SimulatedCallError::Handshake(HandshakeError::NothingInCommon)));
        ensure!(simulation.take_calls().iter().all(|call| call.outcome.is_ok() || &*call.caller == "web-0"));
        Ok(())
    })
}

#[test]
fn a_rotation_waits_for_a_caller_whose_dataplane_was_deleted() -> Result<()> {
    simulate(1, async |simulation| {
        let shop = Shop::start(simulation).await?;
        shop.callers[0].link().cut();
        start_rotation(simulation).await?;
        sleep(Duration::from_mins(10)).await;
        ensure!(simulation.api.get::<Value>("/meshes/default/dataplanes/web-0").await.is_err());
        ensure!(!is_rotated(simulation).await?);
        shop.callers[0].link().restore();
        wait_for_rotation(simulation).await?;
        take_successful_calls(simulation).map(drop)
    })
}

#[test]
fn a_port_changes_its_protocol_in_steps_that_wait_for_callers_or_instances() -> Result<()> {
    const CART: SimulatedWorkload = SimulatedWorkload { name: "cart", protocol: "http", calls: &[] };
    const WEB: SimulatedWorkload = SimulatedWorkload { name: "web", protocol: "http", calls: &["cart"] };
    simulate(short_or_long(1, 5), async |simulation| {
        let first = simulation.start_instance("cart-0", CART, 80).await?;
        let second = simulation.start_instance("cart-1", CART, 80).await?;
        let caller = simulation.start_proxy("web-0", WEB).await?;
        let _load = caller.repeat_call(SimulatedCall::to("cart"), 10);
        let read_protocol = async || {
            let service: Value = simulation.api.get("/meshes/default/meshservices/cart").await?;
            anyhow::Ok((service["spec"]["ports"][0]["appProtocol"].clone(), service["status"]["endpoints"].is_null()))
        };
        // The step to HTTP does not concern callers.
        for (protocol, waits) in [("tcp", true), ("http", false)] {
            caller.link().stall(Duration::from_mins(1));
            for instance in [&first, &second] {
                instance.set_protocol(protocol).await;
                sleep(Duration::from_secs(20)).await;
            }
            ensure!(read_protocol().await? == (json!(protocol), !waits));
            ensure!(!waits || read_step(simulation).await?.contains("all callers use TCP; waiting for proxy web-0"));
            sleep(Duration::from_secs(40)).await;
            ensure!(read_protocol().await? == (json!(protocol), true));
            take_successful_calls(simulation)?;
        }
        Ok(())
    })
}
