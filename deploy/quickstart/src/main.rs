//! The quickstart: starts a mesh with real Envoys on this machine, sends requests through it, and explains each step.
//!
//! There are two demonstrations: a single zone, and with `--zones 2` two zones under a global control plane.
//!
//! - `demo` runs a demonstration, and cleans up after it.
//! - `one_zone` is the first demonstration. Its further steps are `gateway`, `incident` (a failing instance) and `bad_change`
//!   (a rollout that is stopped in its first stage).
//! - `two_zones` and `two_zones_steps` are the second demonstration, and `evacuation` is its drain of a zone.
//! - `resources` has the resources that both use.
//! - `explore` keeps requests flowing afterwards, and prints where to look at them.

mod bad_change;
mod demo;
mod evacuation;
mod explore;
mod gateway;
mod incident;
mod one_zone;
mod resources;
mod two_zones;
mod two_zones_steps;

use std::process::ExitCode;

use clap::Parser;

use one_zone::OneZone;
use two_zones::Federation;

/// Starts a control plane, two services, a client and a gateway behind real Envoys, and shows identities, mTLS
/// and a permission at work. Everything runs on loopback, without root, in one temporary directory.
#[derive(Debug, Parser)]
#[command(name = "quickstart")]
struct Cli {
    /// Stop when everything was shown, instead of waiting for Ctrl-C
    #[arg(long)]
    once: bool,
    /// Start a global control plane with this many zones instead, and show what happens between them
    #[arg(long, value_parser = clap::value_parser!(u8).range(2..=2))]
    zones: Option<u8>,
}

#[tokio::main]
async fn main() -> ExitCode {
    let Cli { once, zones } = Cli::parse();
    let told = match zones {
        None => demo::run::<OneZone>(once).await,
        Some(_) => Box::pin(demo::run::<Federation>(once)).await,
    };
    match told {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\nError: {error:#}");
            ExitCode::FAILURE
        }
    }
}
