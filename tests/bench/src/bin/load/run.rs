//! One run: a new control plane, and the scenarios one after the other.

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use nix::sys::signal::Signal;

use crate::figures::{Figures, table};
use crate::fleet::Fleet;
use crate::mesh::{Mesh, Profile};
use crate::plan::{Plan, Scenario, raise_file_limit};
use crate::scenarios::{calls, changes, connect, replicas, rolling, rounds};
use crate::target::Target;
use crate::writes::until_writes_stop;

/// What to run.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The policies and labels of the mesh
    #[arg(long, default_value = "production")]
    mesh: Profile,
    #[command(flatten)]
    plan: Plan,
}

/// Runs the scenarios and prints their figures.
pub(crate) async fn run(flags: Flags) -> Result<()> {
    let figures = measure(&flags.plan, flags.mesh).await?;
    println!("{}", table(&[("value".to_owned(), figures.clone())]));
    figures.check()
}

/// Runs the scenarios on a new control plane.
pub(crate) async fn measure(plan: &Plan, profile: Profile) -> Result<Figures> {
    raise_file_limit(plan.proxies.div_ceil(plan.replicas.into()))?;
    let mesh = Mesh::new(profile, plan.services, plan.proxies, plan.permitted)?;
    plan.check()?;
    let mut figures = Figures::default();
    if plan.only.contains(&Scenario::Calls) {
        tokio::task::block_in_place(|| calls::measure_full_table(mesh, &mut figures))?;
    }
    let mut target = Target::start(plan.program.as_deref(), mesh, plan.replicas).await?;
    target.quiet_time = std::time::Duration::from_secs(plan.quiet_seconds.into());
    let mut fleet = Fleet::default();
    let is_wanted = |scenario: &Scenario| *scenario == Scenario::Connect || plan.only.contains(scenario);
    for scenario in Scenario::value_variants().iter().copied().filter(is_wanted) {
        let result = run_scenario(&mut target, &mut fleet, plan, scenario).await;
        let measured = result.with_context(|| format!("{scenario:?} failed; {}", target.log_tails()))?;
        measured.log();
        figures.add_medians(&measured);
    }
    figures.add("peak RSS, MiB", target.peak_rss_mib()?);
    if plan.keep {
        eprintln!("Web interface: {}/gui/", target.api()?.api());
        tokio::signal::ctrl_c().await.context("could not wait for Ctrl-C")?;
    }
    drop(fleet);
    target.stop(&target.replicas.places(), Signal::SIGKILL).await?;
    Ok(figures)
}

async fn run_scenario(target: &mut Target, fleet: &mut Fleet, plan: &Plan, scenario: Scenario) -> Result<Figures> {
    let count = usize::from(plan.rounds);
    match scenario {
        Scenario::Connect => {
            let figures = connect::connect(target, fleet, plan).await?;
            rounds::add_moving_pod(target, fleet).await?;
            // Proxies that move would distort the next scenarios.
            if plan.only != [Scenario::Connect] {
                replicas::until_balanced(target, fleet).await?;
                until_writes_stop(target, async || Ok(())).await?;
                target.until_idle(fleet).await?;
                fleet.take_traffic().await?;
            }
            Ok(figures)
        }
        Scenario::Idle => connect::idle(target, plan.seconds).await,
        Scenario::Calls => calls::report(target, fleet, plan.seconds).await,
        Scenario::Endpoint => rounds::repeat(target, fleet, plan, changes::endpoint, 3 * count).await,
        Scenario::Permission => rounds::repeat(target, fleet, plan, changes::permission, 3 * count).await,
        Scenario::Timeout => rounds::repeat(target, fleet, plan, changes::timeout, count).await,
        Scenario::Overlap => rounds::overlap(target, fleet, count).await,
        Scenario::Service => rounds::repeat(target, fleet, plan, changes::service, count).await,
        Scenario::PermissionOne => rounds::repeat(target, fleet, plan, changes::permission_of_one, count).await,
        Scenario::Rotation => rounds::rotation(target, fleet).await,
        Scenario::Reconnect => replicas::restart_all(target, fleet).await,
        Scenario::ColdStart => connect::start_cold(target, fleet, plan).await,
        Scenario::NewReplica => replicas::add(target, fleet).await,
        Scenario::ReplicaLoss => replicas::kill_leader(target, fleet).await,
        Scenario::RollingRestart => replicas::restart_in_turn(target, fleet).await,
        Scenario::Rolling => rolling::rolling(target, fleet, plan).await,
    }
}
