//! A mesh of real Envoys on this machine, from nothing to an answered request.

mod bad_change;
mod demo;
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
