//! `kuma-cp`, the control plane: configuration, wiring and servers. The logic is in the other crates.

mod cli;
mod defaults;
mod diagnostics;
mod dp_server;
mod kubernetes;
mod log;
mod log_levels;
mod mads;
mod metrics;
mod peers;
mod readiness;
mod replica;
mod run;
mod server;
mod settings;
mod version;
mod zones;

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;

use crate::cli::{Cli, Command, Migration};
use crate::replica::offline_recovery;
use crate::settings::{Loaded, StoreSettings};

/// Exit code for a failed start or a fatal error.
const FAILED: u8 = 2;

fn main() -> ExitCode {
    ::server::limits::limit_panic_messages();
    match execute(Cli::parse()) {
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
    match cli.command {
        Command::Version { detailed } => version::print(detailed),
        Command::Migrate { direction: Migration::Up(flag) | Migration::Down(flag) } => {
            migrate(&load(flag.config_file.as_deref(), &[])?);
        }
        Command::Run(flags) | Command::Join { flags, .. } => {
            let log_levels = log::start(&cli.log)?;
            for warning in ::settings::unknown_variables() {
                tracing::warn!("{warning}");
            }
            let loaded = load(flags.config.config_file.as_deref(), &flags.join)?;
            runtime()?.block_on(run::run(loaded, log_levels))?;
        }
        Command::IngressReplica(flags) => {
            log::start(&cli.log)?;
            runtime()?.block_on(replica::ingress::run(flags))?;
        }
        Command::Restore(flags) => {
            let loaded = load(flags.config.config_file.as_deref(), &[])?;
            runtime()?.block_on(offline_recovery::restore(&loaded.settings.store, &flags.file))?;
        }
        Command::Recover(flags) => {
            let loaded = load(flags.config.config_file.as_deref(), &[])?;
            runtime()?.block_on(offline_recovery::recover(&loaded.settings.store))?;
        }
    }
    Ok(())
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().context("could not start the runtime")
}

/// There is no database: the store upgrades its files when it opens them.
fn migrate(loaded: &Loaded) {
    let store = match loaded.settings.store {
        StoreSettings::Memory => "the memory store keeps nothing",
        StoreSettings::Raft { .. } => "the store upgrades its files when it opens them",
        StoreSettings::Kubernetes { .. } => "Kubernetes keeps the resources",
    };
    println!("Nothing to migrate for Kuma {}: {store}.", version::VERSION);
}
