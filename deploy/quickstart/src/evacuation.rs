//! Asks whether each zone can be lost, and drains the one that can.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sandbox::{Calls, ControlPlaneProcess, Sandbox, TwoZones};

use crate::demo::{CHANGE_LIMIT, Steps};
use crate::explore::run_kumactl;

/// The exit code of a dry run that has found an obstacle.
const OBSTACLE: i32 = 2;
/// The pause between requests.
const PAUSE: Duration = Duration::from_millis(20);

/// Leaves both zones in service.
pub(crate) async fn show(
    sandbox: &Sandbox,
    global: &ControlPlaneProcess,
    zones: &TwoZones,
    steps: &Steps,
) -> Result<()> {
    let mut calls = Calls::start(zones.clients[0].outbound_port(TwoZones::BACKEND).context("no outbound")?, PAUSE)?;
    calls.more(100, CHANGE_LIMIT).await?;
    for (purpose, command, code, answering) in [
        ("can west be lost?", "drain zone west --dry-run", OBSTACLE, "backend in east"),
        ("can east be lost?", "drain zone east --dry-run", 0, "backend in east"),
        ("moving the calls of east to west:", "drain zone east --pause 3s", 0, "backend in west"),
        ("returning them:", "undrain zone east --pause 3s", 0, "backend in east"),
    ] {
        steps.say(format!("{purpose} kumactl {command}"));
        println!("\n{}", run_kumactl(sandbox, &global.api(), command.split(' '), code).await?);
        calls.until(CHANGE_LIMIT, |made| made.last().is_some_and(|call| call.is_from(answering))).await?;
    }
    let made = calls.finish();
    let failure = made.iter().find_map(|call| call.answer.as_ref().err());
    ensure!(failure.is_none(), "a request failed during the drain: {failure:?}");
    steps.say(format!("east was drained and undrained, and all {} requests succeeded", made.len()));
    Ok(())
}
