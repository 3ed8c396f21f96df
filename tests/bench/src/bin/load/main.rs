//! The load tool: simulated proxies on real TLS delta streams against a real control plane, and a
//! bare server that pushes bytes of the same size to the same streams, so that every figure is also
//! a ratio to what this machine can do at all in that run.

mod changes;
mod envoys;
mod fleet;
mod floor;
mod measure;
mod plan;
mod proxy;
mod run;
mod scenarios;
mod target;
mod tls;
mod usage;
mod zones;

use anyhow::Result;
use clap::{Parser, Subcommand};

/// Measures a control plane under many proxies. Results are JSON on standard output.
#[derive(Debug, Parser)]
#[command(name = "load")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Starts a control plane, connects proxies and runs scenarios
    Run(plan::Plan),
    /// Runs real Envoys and measures how long a change takes to reach each of them
    Envoys(envoys::Flags),
    /// Connects simulated zones to a global control plane
    Zones(zones::Flags),
    /// A minimal server that sends a given number of bytes to all streams
    Floor(floor::Flags),
}

#[tokio::main]
async fn main() -> Result<()> {
    // An error says that this process has chosen its TLS implementation before.
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    match Cli::parse().command {
        Command::Run(plan) => run::run(plan).await,
        Command::Envoys(flags) => envoys::run(flags).await,
        Command::Zones(flags) => zones::run(flags).await,
        Command::Floor(flags) => floor::serve(flags).await,
    }
}
