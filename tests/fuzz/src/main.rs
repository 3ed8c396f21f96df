//! `cargo run -p fuzz` feeds mutated seed inputs to every fuzz target for some time, and saves any input that makes a target
//! fail.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Parser;
use fuzz::{Length, TARGETS, Target, run_for};

/// Gives anything to the parsers that anonymous clients reach.
#[derive(Debug, Parser)]
struct Flags {
    /// Targets; all by default
    targets: Vec<String>,
    /// How long all of them take together
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// How many inputs each of them gets, instead of a time
    #[arg(long, value_name = "COUNT", conflicts_with = "seconds")]
    inputs: Option<u64>,
    /// Repeats a run
    #[arg(long)]
    seed: Option<u64>,
    /// Writes the seeds into directories of this one, for cargo fuzz, instead of running
    #[arg(long)]
    write_seeds: Option<PathBuf>,
    /// Runs the inputs in these files instead, with one target
    #[arg(long)]
    input: Vec<PathBuf>,
}

fn main() -> ExitCode {
    match execute(&Flags::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn execute(flags: &Flags) -> Result<()> {
    let is_wanted = |target: &&Target| flags.targets.is_empty() || flags.targets.iter().any(|name| name == target.name);
    let targets: Vec<_> = TARGETS.iter().filter(is_wanted).collect();
    if targets.len() < flags.targets.len().max(1) {
        let names: Vec<_> = TARGETS.iter().map(|target| target.name).collect();
        bail!("unknown target, expected some of {}", names.join(", "));
    }
    if let Some(dir) = &flags.write_seeds {
        return write_seeds(&targets, dir);
    }
    let seed = flags.seed.unwrap_or_else(|| u64::from(std::process::id()));
    println!("seed {seed}");
    let time = Duration::from_secs(flags.seconds) / u32::try_from(targets.len())?;
    let length = flags.inputs.map_or(Length::Time(time), Length::Inputs);
    for target in targets {
        if flags.input.is_empty() {
            println!("{}: {}", target.name, run_for(target, length, seed)?);
        }
        for file in &flags.input {
            let data = std::fs::read(file).with_context(|| format!("could not read {}", file.display()))?;
            (target.run)(&data);
        }
    }
    Ok(())
}

fn write_seeds(targets: &[&Target], dir: &std::path::Path) -> Result<()> {
    for target in targets {
        let dir = dir.join(target.name);
        std::fs::create_dir_all(&dir)?;
        for (number, seed) in (target.seeds)().iter().enumerate() {
            std::fs::write(dir.join(format!("seed-{number}")), seed)?;
        }
    }
    Ok(())
}
