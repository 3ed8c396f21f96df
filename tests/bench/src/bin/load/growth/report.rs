//! Runs the cases at both sizes, and prints them by their growth.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde::Deserialize;
use tokio::process::Command;

use super::cases::{Case, list_cases};
use super::subject::{Cost, StoreKind, Subject};
use crate::figures::ms;
use crate::mesh::{Mesh, Profile};
use crate::plan::raise_file_limit;

const GROWTH: usize = 10;
const INSTANCES: usize = 3;
/// A case is too slow if it grows more than this, or takes longer than that in the larger mesh.
const GROWTH_MAX: f64 = 12.0;
const TIME_MAX: Duration = Duration::from_secs(1);
/// A smaller cost counts as this for its growth, which would otherwise be noise.
const CPU_MIN: Duration = Duration::from_millis(5);
/// A case runs up to three times, until it has used this much CPU time. The cheapest run counts.
const REPETITION_CPU: Duration = Duration::from_millis(600);
const PAGES_WITH_PARAMETERS: [&str; 4] = [
    "changes/{revision}",
    "policies/{mesh}/MeshTrafficPermission/{permission}",
    "proxies/{mesh}/{proxy}",
    "services/{mesh}/MeshService/{service}",
];
const PAGES_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../src/web/scripts/measure.js");

/// What to run.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The kuma-cp to measure [default: the one beside this program]
    #[arg(long)]
    program: Option<PathBuf>,
    #[arg(long, default_value = "raft")]
    store: StoreKind,
    /// Number of services in the smaller mesh. Each has three instances with a connected proxy
    #[arg(long, default_value_t = 100)]
    services: usize,
    /// Each service may call this many others, and a MeshScope gives it only those
    #[arg(long, default_value_t = 20)]
    permitted: usize,
    /// Only the cases that contain this text
    #[arg(long, default_value = "")]
    only: String,
    /// Also load the pages of the web interface in Chromium. That needs `npm ci` in src/web
    #[arg(long)]
    pages: bool,
}

pub(crate) async fn run(flags: Flags) -> Result<()> {
    raise_file_limit(INSTANCES * GROWTH * flags.services)?;
    let small = measure(&flags, flags.services).await?;
    let large = measure(&flags, GROWTH * flags.services).await?;
    let rows = large.iter().filter_map(|(name, large)| {
        let small = small.get(name)?;
        Some((large.cpu.div_duration_f64(small.cpu.max(CPU_MIN)), name, small, large))
    });
    let mut rows = Vec::from_iter(rows);
    rows.sort_by(|a, b| b.0.total_cmp(&a.0));
    println!("| case | growth | CPU, ms | ten times as large | time there, ms | note |\n|---|---|---|---|---|---|");
    for (growth, name, small, large) in rows {
        let is_slow = growth > GROWTH_MAX || large.cpu.max(large.elapsed) > TIME_MAX;
        let notes = Vec::from_iter(is_slow.then_some("**too slow**").into_iter().chain(large.failure.as_deref()));
        let [before, after, elapsed] = [small.cpu, large.cpu, large.elapsed].map(ms);
        println!("| `{name}` | {growth:.1} | {before:.0} | {after:.0} | {elapsed:.0} | {} |", notes.join("; "));
    }
    Ok(())
}

async fn measure(flags: &Flags, services: usize) -> Result<BTreeMap<String, Cost>> {
    let mesh = Mesh::new(Profile::Production, services, INSTANCES * services, Some(flags.permitted))?;
    let subject = Subject::start(flags.program.as_deref(), flags.store, mesh).await?;
    eprintln!("the mesh of {services} services runs at {}", subject.control_plane.api());
    let cases = list_cases(&subject.sandbox.bin("kumactl"), &subject.control_plane.get("/openapi.json").await?)?;
    let mut costs = if flags.pages { measure_pages(&subject).await? } else { BTreeMap::new() };
    for case in cases.into_iter().filter(|case| case.line.contains(&flags.only)) {
        let cost = repeat(&subject, &case).await.with_context(|| case.line.clone())?;
        costs.extend(cost.map(|cost| (case.line, cost)));
    }
    Ok(costs)
}

async fn repeat(subject: &Subject, case: &Case) -> Result<Option<Cost>> {
    let Some(first) = subject.measure(case).await? else { return Ok(None) };
    let mut runs = vec![first];
    while !case.is_change && runs.len() < 3 && runs.iter().map(|run| run.cpu).sum::<Duration>() < REPETITION_CPU {
        runs.extend(subject.measure(case).await?);
    }
    Ok(runs.into_iter().min_by_key(|run| run.cpu))
}

/// A line of the script that loads the pages.
#[derive(Deserialize)]
struct PageTime {
    page: String,
    ms: u64,
}

/// The time until a page shows its data also counts as its CPU time.
async fn measure_pages(subject: &Subject) -> Result<BTreeMap<String, Cost>> {
    let mut command = Command::new("node");
    command.arg(PAGES_SCRIPT).arg(format!("{}/gui/", subject.control_plane.api()));
    command.args(PAGES_WITH_PARAMETERS.map(|page| subject.fill_in(page)));
    let output = command.kill_on_drop(true).output().await.context("could not run node")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let costs = serde_json::from_slice::<Vec<PageTime>>(&output.stdout)?.into_iter().map(|PageTime { page, ms }| {
        // The sizes differ in their revisions.
        let page = page.replace(&subject.fill_in("changes/{revision}"), "changes/{revision}");
        let elapsed = Duration::from_millis(ms);
        (format!("page {page}"), Cost { cpu: elapsed, elapsed, failure: None })
    });
    Ok(costs.collect())
}
