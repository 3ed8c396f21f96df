//! Runs a scenario once for each seed, and names the seed of a failure.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::runtime::{Builder, LocalOptions, RngSeed};

use crate::world::Simulation;

/// A scenario that waits for something that never happens would otherwise let simulated time run forever.
const DURATION_MAX: Duration = Duration::from_hours(3);

/// Runs `scenario` in a new simulation for each of `seeds` seeds. `SIMULATION_SEEDS` overrides their number, and `SIMULATION_SEED`
/// sets the first one.
///
/// # Errors
/// The first error of the scenario.
pub fn simulate(seeds: u64, scenario: impl AsyncFn(&Simulation) -> Result<()>) -> Result<()> {
    let first = read_number("SIMULATION_SEED")?.unwrap_or(1);
    let seeds = read_number("SIMULATION_SEEDS")?.unwrap_or(seeds);
    for seed in first..first + seeds {
        let outcome = catch_unwind(AssertUnwindSafe(|| run_seed(seed, &scenario)));
        if !matches!(outcome, Ok(Ok(()))) {
            let thread = std::thread::current();
            let test = thread.name().unwrap_or_default();
            eprintln!("Seed {seed} failed. To repeat it: SIMULATION_SEED={seed} SIMULATION_SEEDS=1 ./test.sh {test}");
        }
        outcome.unwrap_or_else(|panic| resume_unwind(panic))?;
    }
    Ok(())
}

fn read_number(variable: &str) -> Result<Option<u64>> {
    let text = std::env::var(variable).ok();
    text.map(|text| text.parse().with_context(|| format!("{variable}: expected a number"))).transpose()
}

fn run_seed(seed: u64, scenario: &impl AsyncFn(&Simulation) -> Result<()>) -> Result<()> {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().start_paused(true).rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()));
    builder.build_local(LocalOptions::default())?.block_on(async {
        clock::simulate_from(clock::now());
        let simulation = Simulation::start(seed).await?;
        let outcome = tokio::time::timeout(DURATION_MAX, Box::pin(scenario(&simulation))).await;
        // A broken stream explains most other failures.
        simulation.check_streams()?;
        outcome.context("the scenario did not end")?
    })
}
