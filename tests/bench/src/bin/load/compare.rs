//! Two versions of the control plane, measured in turn so that both see the same machine.

use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Args;

use crate::figures::{Figures, table};
use crate::mesh::Profile;
use crate::plan::Plan;
use crate::run::measure;

/// What to compare.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The kuma-cp of the earlier version
    #[arg(long)]
    before: PathBuf,
    /// The mesh of the earlier version
    #[arg(long, default_value = "production")]
    before_mesh: Profile,
    /// The meshes of the current version
    #[arg(long, value_delimiter = ',', default_value = "production,patched")]
    mesh: Vec<Profile>,
    /// Runs of each version and mesh
    #[arg(long, default_value_t = 3)]
    runs: usize,
    #[command(flatten)]
    plan: Plan,
}

/// Runs the comparison and prints its table.
pub(crate) async fn run(flags: Flags) -> Result<()> {
    let before = Plan { program: Some(flags.before), ..flags.plan.clone() };
    let title = |version: &str, profile: Profile| format!("{version}, {profile:?}").to_lowercase();
    let mut variants = vec![(title("before", flags.before_mesh), (&before, flags.before_mesh))];
    variants.extend(flags.mesh.iter().map(|profile| (title("now", *profile), (&flags.plan, *profile))));
    in_turn(&variants, flags.runs, async |(plan, profile)| measure(plan, *profile).await).await
}

/// Measures each variant `runs` times, and prints a table with a column for each.
pub(crate) async fn in_turn<V>(
    variants: &[(String, V)],
    runs: usize,
    measure: impl AsyncFn(&V) -> Result<Figures>,
) -> Result<()> {
    let mut columns: Vec<_> = variants.iter().map(|(title, _)| (title.clone(), Figures::default())).collect();
    for run in 1..=runs {
        for ((title, variant), (_, figures)) in variants.iter().zip(&mut columns) {
            eprintln!("run {run} of {runs}: {title}");
            figures.add_medians(&measure(variant).await.with_context(|| title.clone())?);
        }
    }
    println!("{}", table(&columns));
    // The faults of an earlier version are only figures.
    columns.iter().skip(usize::from(columns.len() > 1)).try_for_each(|(_, figures)| figures.check())
}
