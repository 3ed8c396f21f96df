//! `kuma-injector` serves the admission webhook that injects sidecars into new Pods, as a program separate from the control
//! plane.
//!
//! - `settings` reads the injector's part of the control plane's settings.
//! - `diagnostics` serves `/healthy`, `/ready` and `/metrics`.

mod diagnostics;
mod settings;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};
use clap::{Args, Parser, Subcommand};
use logging::Limits;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing_subscriber::filter::LevelFilter;
use webhooks::{Webhook, WebhookServer, Webhooks};

use crate::settings::InjectorConfig;

/// Exit code for a failed start.
const FAILED: u8 = 2;

/// The sidecar injector of a service mesh, for Kubernetes.
#[derive(Debug, Parser)]
#[command(name = "kuma-injector", disable_version_flag = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the injector.
    Run(RunFlags),
    /// Print the version.
    Version,
}

#[derive(Debug, Args)]
struct RunFlags {
    /// The configuration file of the control plane; the injector reads its part.
    #[arg(long, short = 'c')]
    config_file: Option<PathBuf>,
    /// Log level: one of off|info|debug.
    #[arg(long, default_value = "info")]
    log_level: LevelFilter,
}

fn main() -> ExitCode {
    server::limits::limit_panic_messages();
    let outcome = match Cli::parse().command {
        Command::Version => {
            println!("{}", model::version::output("kuma-injector", false));
            Ok(())
        }
        Command::Run(flags) => start(&flags),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:#}");
            ExitCode::from(FAILED)
        }
    }
}

fn start(flags: &RunFlags) -> Result<()> {
    let writer = logging::writer("kuma-injector", "", Limits::from_flags(100, 1, 1))?;
    logging::start(flags.log_level, writer)?;
    let config = InjectorConfig::load(flags.config_file.as_deref())?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().context("could not start")?;
    runtime.block_on(run(config))
}

async fn run(config: InjectorConfig) -> Result<()> {
    let metrics = metric_catalog::MetricRegistry::install(metric_catalog::MetricSource::Injector)?;
    let api = kubernetes_client::connect(None).await?;
    let stop = stop_on_signal()?;
    let is_serving = Arc::<AtomicBool>::default();
    let diagnostics = diagnostics::bind(config.diagnostics, metrics, api.clone(), Arc::clone(&is_serving)).await?;
    let diagnostics = tokio::spawn(diagnostics.run(stop.clone()));

    let mut webhooks = config.webhooks;
    let Some(read) = stop.run_until_cancelled(webhooks.read_cluster_version(&api)).await else { return Ok(()) };
    read.context("could not ask the API server for its version")?;
    let router = webhooks::router(&Arc::new(Webhooks::new(webhooks, Arc::new(api))), &[Webhook::Injector]);
    let server = WebhookServer::bind(config.address, config.certificate, router).await?;
    is_serving.store(true, Ordering::Relaxed);
    tracing::info!(address = %config.address, "injecting sidecars");
    server.run(stop).await;
    diagnostics.await.context("a server failed")
}

/// A token that SIGTERM and SIGINT cancel.
fn stop_on_signal() -> Result<CancellationToken> {
    let stop = CancellationToken::new();
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        let mut signal = signal(kind).context("could not listen for signals")?;
        let stop = stop.clone();
        tokio::spawn(async move {
            signal.recv().await;
            stop.cancel();
        });
    }
    Ok(stop)
}
