//! Tests with real Pods, on a Kubernetes cluster with two nodes on this machine. See docs/develop/testing.md.
//!
//! - `cases` has the test cases, with one file for each topic.
//! - `cluster` starts the cluster in its own Linux namespaces.
//! - `harness` has the functions with which cases use the running cluster.
//! - `workload` has the servers and clients that run inside Pods, where this program is started under the name `workload`.

mod cases;
mod cluster;
mod harness;
mod workload;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::Parser;

use crate::cases::CASES;
use crate::cluster::host;
use crate::cluster::servers::Servers;
use crate::harness::{CLUSTER_VARIABLE, Case, Cluster, run_cases};

/// Runs tests with real Pods on temporary Kubernetes clusters. Needs root.
///
/// Inside a cluster that was kept (`DIRECTORY/enter kubernetes-nodes NAME`), it runs them on that cluster.
#[derive(Debug, Parser)]
#[command(name = "kubernetes-nodes")]
struct Cli {
    /// Run only the cases whose names start with one of these
    names: Vec<String>,
    /// Print the names of the cases
    #[arg(long)]
    list: bool,
    /// Keep the Pods, and leave the cluster running until Ctrl-C
    #[arg(long)]
    keep: bool,
    /// How many clusters run at a time [default: one for each core]
    #[arg(long)]
    clusters: Option<NonZeroUsize>,
    /// Start the cluster, inside its Linux namespaces; `names` are exact
    #[arg(long, hide = true)]
    init: bool,
}

#[tokio::main]
async fn main() -> ExitCode {
    // An error means that a provider is already installed.
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    let is_workload = std::env::args_os().next().is_some_and(|name| Path::new(&name).ends_with("workload"));
    let result = if is_workload { workload::run().await } else { Box::pin(run(Cli::parse())).await };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\nError: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(Cli { names, list, keep, clusters, init }: Cli) -> Result<()> {
    let matches = |case: &Case, name: &str| if init { case.name == name } else { case.name.starts_with(name) };
    for name in &names {
        ensure!(CASES.iter().any(|case| matches(case, name)), "no case starts with {name:?}; --list shows all");
    }
    let is_selected = |case: &&Case| names.is_empty() || names.iter().any(|name| matches(case, name));
    let mut cases: Vec<_> = CASES.iter().filter(is_selected).collect();
    if list {
        for case in cases {
            println!("{}", case.name);
        }
        return Ok(());
    }
    if names.is_empty() && std::env::var_os("PREVIOUS_BIN").is_none() {
        test_support::skip_optional("the case `upgrade` needs PREVIOUS_BIN");
        cases.retain(|case| case.name != "upgrade");
    }
    match std::env::var_os(CLUSTER_VARIABLE).map(PathBuf::from) {
        None => {
            if cases.iter().any(|case| case.name.starts_with("gateway-api") || ["chart", "zones"].contains(&case.name))
            {
                cases::gateway_api::conformance::download().await?;
            }
            host::run(&cases, clusters.map_or_else(std::thread::available_parallelism, Ok)?, keep).await
        }
        Some(directory) if init => start_and_run(&directory, &cases, keep).await,
        Some(directory) => {
            ensure!(!cases.iter().any(|case| case.needs_own_cluster()), "a case needs a new cluster: run it outside");
            run_cases(&Cluster::connect(&directory).await?, &cases, keep).await
        }
    }
}

async fn start_and_run(directory: &Path, cases: &[&Case], keep: bool) -> Result<()> {
    let (_servers, cluster) = Servers::start(directory).await?;
    cluster.say("a cluster with two nodes is ready");
    let run = async {
        if !cases.iter().any(|case| case.needs_own_cluster()) {
            cluster.install(&["--set=gateways.namespaces={*}"]).await?;
            cluster.enable_mtls().await?;
        }
        run_cases(&cluster, cases, keep).await
    };
    let result = run.await;
    if keep {
        if let Err(error) = &result {
            eprintln!("\nError: {error:#}");
        }
        println!("\nThe cluster runs until Ctrl-C. To run a command in it:");
        println!("  {}/enter kubectl get pods --all-namespaces", directory.display());
        std::future::pending::<()>().await;
    }
    result
}
