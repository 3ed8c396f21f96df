//! The load tool: measures a real control plane with simulated proxies, real Envoys or simulated zones.

mod compare;
mod envoys;
mod figures;
mod fleet;
mod growth;
mod idle;
mod kubernetes;
mod mesh;
mod plan;
mod proxies;
mod run;
mod scenarios;
mod sidecar;
mod target;
mod usage;
mod writes;
mod zones;

use anyhow::{Result, bail};
use clap::{Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};

/// Measures a control plane. Results go to standard output, progress to standard error.
#[derive(Debug, Parser)]
#[command(name = "load")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Starts a control plane, connects simulated proxies and runs scenarios
    ///
    /// Times run from the start of the API call to the last ACK. CPU time is that of the control plane, until it is idle
    /// again. The run fails if a proxy lacks a service or a change, or if a policy is not in effect.
    Run(run::Flags),
    /// Runs the scenarios on two versions in turn, and prints medians and ratios
    Compare(compare::Flags),
    /// Times every command and route in a mesh, and in one of ten times its size, and prints the worst growth first
    ///
    /// CPU time is that of the control plane and kumactl. The run fails if a command or route has no case.
    Growth(growth::Flags),
    /// Replaces Pods on a real Kubernetes API server without kubelets, for simulated proxies with and without a scope
    Kubernetes(kubernetes::Flags),
    /// Starts one real sidecar in the production mesh, and measures Envoy's memory and CPU time
    Sidecar(sidecar::Flags),
    /// Runs real Envoys and measures how long a change takes to reach each of them
    Envoys(envoys::Flags),
    /// Connects simulated zones to a global control plane
    Zones(zones::Flags),
    /// Runs simulated proxies for another `load`
    #[command(hide = true)]
    Worker,
}

#[tokio::main]
async fn main() -> Result<()> {
    let command = async {
        match Cli::parse().command {
            Command::Run(flags) => run::run(flags).await,
            Command::Compare(flags) => compare::run(flags).await,
            Command::Growth(flags) => growth::run(flags).await,
            Command::Kubernetes(flags) => kubernetes::run(flags).await,
            Command::Sidecar(flags) => sidecar::run(flags).await,
            Command::Envoys(flags) => envoys::run(flags).await,
            Command::Zones(flags) => zones::run(flags).await,
            Command::Worker => proxies::serve().await,
        }
    };
    // Dropping the command kills its processes, which do not get our signals.
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = command => result,
        _ = tokio::signal::ctrl_c() => bail!("interrupted"),
        _ = terminate.recv() => bail!("terminated"),
    }
}
