//! Runs the load tool with tiny meshes. It fails by itself if a policy or a change does not reach the proxies.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use sandbox::Sandbox;

const TINY: &str = "--proxies 14 --services 6 --rounds 2 --seconds 1 --quiet-seconds 0";

fn load(arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_load"));
    command.args(arguments.split(' '));
    command
}

/// The table of figures.
fn run(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

fn check(command: &mut Command, expected: &str) -> Result<()> {
    let table = run(command)?;
    ensure!(table.contains(expected), "{table}");
    Ok(())
}

fn read_figure(table: &str, name: &str) -> Result<f64> {
    let row = table.lines().find_map(|line| line.strip_prefix(&format!("| {name} | ")));
    Ok(row.with_context(|| format!("no {name} in {table}"))?.trim_end_matches(" |").parse()?)
}

#[test]
#[ignore = "long"]
fn a_comparison_measures_all_three_meshes() -> Result<()> {
    let program = Sandbox::for_control_planes()?.bin("kuma-cp");
    let row = "| timeout for all: affected proxies | 14 | 14 | 1.00 | 14 | 1.00 |";
    check(load(&format!("compare {TINY} --runs 1 --before")).arg(program), row)
}

#[test]
fn a_moved_endpoint_affects_only_permitted_callers() -> Result<()> {
    let scenarios = "endpoint,service,permission-one,rotation,reconnect,rolling";
    let mut command = load(&format!("run {TINY} --permitted 2 --stored --only {scenarios}"));
    check(&mut command, "| endpoint moves: affected proxies | 4 |")
}

#[test]
fn a_mass_start_reaches_all_callers_and_causes_few_writes() -> Result<()> {
    let sizes = "--proxies 120 --services 4 --rounds 1 --quiet-seconds 2";
    let table = run(&mut load(&format!("run {sizes} --mesh bare --only endpoint")))?;
    for (figure, expected) in [
        ("all connect: affected proxies", 120.0..=120.0),
        // An idle machine needs 4. On a busy one, proxies that start slowly get a second insight.
        ("all connect: writes for each proxy", 3.0..=6.0),
        ("endpoint moves: affected proxies", 120.0..=120.0),
        // The Dataplane and its record in the history, and delayed numbers of the four services.
        ("endpoint moves: writes", 2.0..=8.0),
    ] {
        ensure!(expected.contains(&read_figure(&table, figure)?), "{figure} is not in {expected:?}: {table}");
    }
    Ok(())
}

#[test]
fn a_real_envoy_accepts_the_production_mesh() -> Result<()> {
    check(&mut load("sidecar --services 4 --endpoints 8"), "| Envoy's heap, MiB |")
}

#[test]
fn no_instance_leaves_its_service_while_replicas_come_and_go() -> Result<()> {
    let scenarios = "cold-start,new-replica,replica-loss,rolling-restart";
    let mut command =
        load(&format!("run --proxies 6 --services 4 --replicas 2 --reports --quiet-seconds 0 --only {scenarios}"));
    check(&mut command, "| replica lost: endpoints removed at a caller | 0 |")
}

#[tokio::test]
#[ignore = "long"]
async fn a_new_pod_reaches_only_permitted_callers() -> Result<()> {
    if let Err(error) = test_cluster::programs().await {
        test_support::skip(format!("{error:#}"));
        return Ok(());
    }
    let mut command =
        load("kubernetes --pods 12 --services 6 --namespaces 2 --proxies 6 --permitted 2 --rounds 1 --seconds 1");
    check(&mut command, "| new Pod gets its address: affected proxies | 2 | 6 |")
}
