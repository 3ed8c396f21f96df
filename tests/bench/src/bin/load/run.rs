//! One run: a new control plane, and the scenarios one after the other.

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};

use crate::figures::{Figures, table};
use crate::mesh::{Mesh, Profile};
use crate::plan::{Plan, Scenario};
use crate::proxies::Fleet;
use crate::scenarios::{calls, changes, connect, rolling, rounds};
use crate::target::Target;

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
    println!("{}", table(&[("value".to_owned(), measure(&flags.plan, flags.mesh).await?)]));
    Ok(())
}

/// Runs the scenarios on a new control plane.
pub(crate) async fn measure(plan: &Plan, profile: Profile) -> Result<Figures> {
    plan.raise_file_limit()?;
    let mesh = Mesh::new(profile, plan.services, plan.proxies, plan.permitted)?;
    plan.check()?;
    let mut figures = Figures::default();
    if plan.only.contains(&Scenario::Calls) {
        tokio::task::block_in_place(|| calls::measure_full_table(mesh, &mut figures))?;
    }
    let mut target = Target::start(plan.program.as_deref(), mesh).await?;
    eprintln!("the control plane is process {}", target.pid);
    let mut fleet = Fleet::new(&target).await?;
    let is_wanted = |scenario: &Scenario| *scenario == Scenario::Connect || plan.only.contains(scenario);
    for scenario in Scenario::value_variants().iter().copied().filter(is_wanted) {
        let result = run_scenario(&mut target, &mut fleet, plan, scenario).await;
        let measured = result.with_context(|| {
            format!("{scenario:?} failed; the log of the control plane:\n{}", target.control_plane.process().log_tail())
        })?;
        measured.log();
        figures.add_medians(&measured);
    }
    figures.add("peak RSS, MiB", target.usage()?.peak_rss_mib);
    if plan.keep {
        eprintln!("Web interface: {}/gui/", target.control_plane.api());
        tokio::signal::ctrl_c().await.context("could not wait for Ctrl-C")?;
    }
    fleet.disconnect().await;
    target.control_plane.process().kill().await?;
    Ok(figures)
}

async fn run_scenario(target: &mut Target, fleet: &mut Fleet, plan: &Plan, scenario: Scenario) -> Result<Figures> {
    let count = usize::from(plan.rounds);
    match scenario {
        Scenario::Connect => {
            let figures = connect::connect(target, fleet, plan.stored).await?;
            rounds::add_moving_pod(target, fleet).await?;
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
        Scenario::Reconnect => connect::reconnect(target, fleet).await,
        Scenario::Rolling => rolling::rolling(target, fleet, plan).await,
    }
}
