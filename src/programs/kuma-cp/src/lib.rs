//! `kuma-cp`, the control plane: configuration, wiring and servers. The logic is in the other crates.
//!
//! Start with `run.rs`, which opens the store, starts the servers and background tasks, and shuts them down.
//! `in_process.rs` starts the same parts without servers, for simulations.
//!
//! | directory | what it contains |
//! |---|---|
//! | `adoption` | takes over Kuma's resources, in an import or at a start on Kuma's database, and reports how behavior will differ |
//! | `defaults` | the resources that a new control plane creates |
//! | `dp_server` | the server for proxies: bootstrap and gRPC |
//! | `import` | `kuma-cp import`: reads Kuma's API, database or export, and fills a new store |
//! | `kubernetes` | Kubernetes as the store: admission webhooks, Events, the status of policies, and the tokens of Pods |
//! | `mads` | the discovery service for Prometheus |
//! | `metrics` | gauges that are read for each scrape, and the latency of store operations |
//! | `peers` | discovery and status requests between replicas that do not use Raft |
//! | `replica` | the store, its Raft group, backup and recovery; the process of an ingress replica |
//! | `server` | all servers: their ports, certificates and client limits, and the balancing of connections among replicas |
//! | `settings` | loads and validates the settings, and converts them to typed values |
//! | `tasks` | the list of all background tasks, and the code that starts and stops them |
//! | `zones` | the server for zones, and the connection to the global control plane |

mod adoption;
mod cli;
mod defaults;
mod diagnostics;
mod dp_server;
mod import;
mod in_process;
mod kubernetes;
mod log;
mod log_levels;
mod mads;
mod metrics;
mod peers;
mod plaintext_tokens;
mod readiness;
mod replica;
mod run;
mod server;
mod services;
mod settings;
mod span_export;
mod tasks;
mod zones;

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use command_docs::Documented;

use crate::cli::{Cli, Command, LogFlags, Migration};
pub use crate::in_process::{InProcessControlPlane, start_in_process};
use crate::replica::offline_recovery;
use crate::settings::{Loaded, StoreSettings};
use crate::span_export::SpanExport;

/// Exit code for a failed start or a fatal error.
const FAILED: u8 = 2;

/// Runs the command line.
pub fn main() -> ExitCode {
    ::server::limits::limit_panic_messages();
    match execute(Cli::from_command_line().unwrap_or_else(|error| error.exit())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Standard error may be a file on a full disk.
            writeln!(std::io::stderr(), "Error: {error:#}").ok();
            ExitCode::from(FAILED)
        }
    }
}

fn execute(cli: Cli) -> Result<()> {
    let join_token = if let Command::Join { token, .. } = &cli.command { Some(token.clone()) } else { None };
    let load = |file: Option<&Path>, join: &[String]| {
        settings::load(file, &|name| match name {
            "KUMA_STORE_RAFT_JOIN" if !join.is_empty() => Some(join.join(",")),
            "KUMA_MULTIZONE_ZONE_JOIN_TOKEN" if join_token.is_some() => join_token.clone(),
            _ => std::env::var(name).ok(),
        })
    };
    // These commands have no log. With a misspelled key, they would use another database or directory.
    let load_and_warn = |flag: &cli::ConfigFlag| {
        load(flag.config_file.as_deref(), &[]).inspect(|loaded| {
            for warning in loaded.warnings.iter().chain(&::settings::unknown_variables()) {
                eprintln!("Warning: {warning}");
            }
        })
    };
    match cli.command {
        Command::Docs(command) => command.run::<Cli>()?,
        Command::Version { detailed } => println!("{}", model::version::output("kuma-cp", detailed)),
        Command::Validate(flag) => validate(&load_and_warn(&flag)?)?,
        Command::Migrate { direction } => {
            let (Migration::Up(flag) | Migration::Down(flag)) = &direction;
            migrate(&load_and_warn(flag)?, &direction)?;
        }
        Command::Run(flags) | Command::Join { flags, .. } => {
            let loaded = load(flags.config.config_file.as_deref(), &flags.join);
            run_control_plane(loaded.map_err(Into::into), &cli.log)?;
        }
        Command::IngressReplica(flags) => {
            log::start(&cli.log, None)?;
            runtime()?.block_on(replica::ingress::run(flags))?;
        }
        Command::Import(flags) => {
            let loaded = load(flags.config.config_file.as_deref(), &[])?;
            runtime()?.block_on(import::run(loaded, &flags))?;
        }
        Command::Restore(flags) => {
            let loaded = load_and_warn(&flags.config)?;
            runtime()?.block_on(offline_recovery::restore(&loaded.settings.store, &flags.file, flags.strict))?;
        }
        Command::Recover(flags) => {
            let loaded = load_and_warn(&flags.config)?;
            runtime()?.block_on(offline_recovery::recover(&loaded.settings.store))?;
        }
    }
    Ok(())
}

/// Starts the log even if the settings are invalid, because a misspelled variable may be the cause.
fn run_control_plane(loaded: Result<Loaded>, log_flags: &LogFlags) -> Result<()> {
    let runtime = runtime()?;
    let export = match &loaded {
        Ok(loaded) => runtime.block_on(async { SpanExport::start(&loaded.settings.tree) }),
        Err(_) => Ok(None),
    };
    // Errors in the settings are returned after the warnings, which may explain them.
    let log_levels = log::start(log_flags, export.as_ref().ok().and_then(Option::as_ref))?;
    for warning in ::settings::unknown_variables() {
        tracing::warn!("{warning}");
    }
    let _export = export?;
    runtime.block_on(run::run(loaded?, log_levels))
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().context("could not start the runtime")
}

/// Loading has checked the settings themselves.
fn validate(Loaded { settings, .. }: &Loaded) -> Result<()> {
    for files in [&settings.general_tls, &settings.dp_server.tls].into_iter().flatten() {
        ::server::tls_files::ServedCertificate::load(files.clone())?;
    }
    println!("The settings are valid.");
    Ok(())
}

/// Only PostgreSQL has a schema.
fn migrate(loaded: &Loaded, direction: &Migration) -> Result<()> {
    let store = match &loaded.settings.store {
        StoreSettings::Postgres(database) if matches!(direction, Migration::Up(_)) => {
            let migrated = runtime()?.block_on(postgres_store::migrate(database));
            let has_changed = migrated.with_context(|| format!("could not migrate the database {database}"))?;
            let already = if has_changed { "" } else { " already" };
            println!("DB has{already} been migrated for Kuma {}", model::version::KUMA_VERSION);
            return Ok(());
        }
        StoreSettings::Postgres(_) => "Kuma can use the database as it is",
        StoreSettings::Memory => "the memory store keeps nothing",
        StoreSettings::Raft { .. } => "the store upgrades its files when it opens them",
        StoreSettings::Kubernetes { .. } => "Kubernetes keeps the resources",
    };
    println!("Nothing to migrate for Kuma {}: {store}.", model::version::KUMA_VERSION);
    Ok(())
}
