//! `kumactl`: the command line client of the control plane's REST API. It also installs Kuma and transparent proxying.
//!
//! | directory or file | what it contains |
//! |---|---|
//! | `cli` | the commands and their flags |
//! | `names.rs` | the names that commands accept for resource types, such as `proxy` and `dataplanes` |
//! | `commands` | what each command does and prints |
//! | `commands/lists` | the tables that `get` and `inspect` share |
//! | `client` | requests to a control plane, directly or through Kubernetes; responses are decoded to `api_types` |
//! | `output` | tables that fit a terminal, JSON and YAML, and the text that describes faults |
//! | `config` | the configuration file, with the known control planes and their credentials |
//! | `manifests` | reads and validates resources from files, URLs and standard input |
//! | `chart` | renders the Helm chart for `install` |
//! | `transparent_proxy` | installs and removes the iptables rules that redirect traffic to a proxy |
//! | `usage.rs` | the messages for errors in the command line |

#[macro_use]
mod print;

mod chart;
mod cli;
mod client;
mod commands;
mod config;
mod demo;
mod install;
mod key_values;
mod manifests;
mod names;
mod output;
mod pages;
mod resources;
#[cfg(test)]
mod testing;
mod transparent_proxy;
mod usage;
mod version;

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use command_docs::Documented;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::{BackupCommand, Cli, Command, GlobalFlags, TopCommand};
use crate::client::Client;
use crate::config::ConfigFile;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    end_with_the_reader();
    let cli = match Cli::from_command_line() {
        Ok(cli) => cli,
        Err(error) => {
            let Some(described) = usage::describe(&error) else {
                // If printing fails, the failure cannot be printed either.
                error.print().ok();
                return ExitCode::SUCCESS;
            };
            eprintln!("Error: {described}");
            return failure();
        }
    };
    match execute(cli).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is::<commands::write::diff::HasDifferences>() => ExitCode::FAILURE,
        Err(error) if error.is::<commands::config::auth::NotAllowed>() => ExitCode::FAILURE,
        Err(error) => {
            match error.downcast_ref::<client::ApiError>() {
                Some(api) => eprintln!("Error: {api}"),
                None => eprintln!("Error: {error:#}"),
            }
            let not_everywhere = error.downcast_ref::<commands::unfinished::NotEverywhere>();
            not_everywhere.map_or_else(failure, |why| ExitCode::from(why.exit_code()))
        }
    }
}

/// The exit code for an error, also in the arguments. For `diff`, 1 means that there are differences.
fn failure() -> ExitCode {
    let matches = <Cli as clap::CommandFactory>::command().ignore_errors(true).try_get_matches();
    if matches.is_ok_and(|it| it.subcommand_name() == Some("diff")) { ExitCode::from(2) } else { ExitCode::FAILURE }
}

async fn execute(cli: Cli) -> Result<()> {
    let Cli { global, command } = cli;
    start_log(&global.log_level)?;
    // Commands that need no control plane do not read or create the configuration.
    match &command {
        Command::Docs(command) => return Ok(command.run::<Cli>()?),
        Command::Convert(flags) => return commands::convert::run(flags).await,
        Command::Install { command } => {
            return install::install(command, &global.config_file, || connect(&ConfigFile::load(&global)?, &global))
                .await;
        }
        Command::Pause => {
            signal(SignalKind::terminate())?.recv().await;
            return Ok(());
        }
        Command::Uninstall { command } => return install::uninstall(command),
        _ => {}
    }
    let file = ConfigFile::load(&global)?;
    let now = global.now.unwrap_or_else(clock::now);
    let server = || file.config.active(&global.context).map(|active| &active.coordinates.api_server);
    let client = || connect(&file, &global);
    match command {
        Command::Docs(_)
        | Command::Convert(_)
        | Command::Pause
        | Command::Install { .. }
        | Command::Uninstall { .. } => Ok(()),
        Command::Config { command } => commands::config::run(command, file, global.api_timeout).await,
        Command::Connect { namespace } => commands::config::connect::run(&namespace, file, &global).await,
        Command::Login(flags) => commands::config::login::login(&flags, &file, &global).await,
        Command::Logout => commands::config::login::logout(&file, &global).await,
        Command::Version { detailed } => {
            version::print(client(), detailed).await;
            Ok(())
        }
        Command::Check(flags) => commands::check::run(server()?, &client()?, &flags).await,
        Command::Auth { command } => commands::config::auth::run(&command, &client()?).await,
        Command::Apply(flags) => commands::write::apply::run(&flags, client()).await,
        Command::Diff(flags) => commands::write::diff::run(&flags, &client()?).await,
        Command::Drain { command } => commands::drain::drain(command, &client()?).await,
        Command::Undrain { command } => commands::drain::undrain(command, &client()?).await,
        Command::Suspend(flags) => commands::write::suspend::suspend(&flags, &client()?, now).await,
        Command::Resume(policy) => commands::write::suspend::resume(&policy, &client()?).await,
        Command::History(flags) => commands::write::history::run(&flags, &client()?, now).await,
        Command::Rollback(flags) => commands::write::rollback::run(&flags, &client()?).await,
        Command::Rollout { command } => commands::rollout::run(&command, &client()?, now).await,
        Command::Wait(flags) => commands::wait::run(&flags, &client()?).await,
        Command::Rotate { command } => commands::rotate::run(&command, server()?, global.api_timeout).await,
        Command::Raft { command } => commands::raft::run(&command, &client()?).await,
        Command::Backup { command: BackupCommand::Create { file } } => {
            commands::backup::create(&file, &client()?).await
        }
        Command::Backup { command: BackupCommand::Restore { file, with_secrets } } => {
            commands::backup::restore(&file, with_secrets, &client()?).await
        }
        Command::Status { output } => commands::raft::status::run(output, &client()?, now).await,
        Command::Generate { command } => {
            let client = client();
            if let Ok(client) = &client {
                version::check(client).await;
            }
            commands::generate::run(command, client).await
        }
        Command::ConfirmGlobal { cluster_id } => commands::joining::confirm_global(cluster_id, &client()?).await,
        Command::Revoke { command } => commands::joining::revoke(command, &client()?).await,
        Command::Explain { command } => commands::explain::run(&command, &client()?).await,
        Command::Search { text, output } => commands::inspect::search::run(&text, output, &client()?).await,
        Command::Top { command: TopCommand::Services(flags) } => commands::top::run(&flags, &client()?).await,
        Command::Export(flags) => commands::export::run(&flags, &client()?).await,
        Command::Delete(flags) => commands::write::delete::run(&flags, &checked(client()?).await).await,
        Command::Get(flags) => commands::get::run(&flags, &checked(client()?).await, now).await,
        Command::Inspect(flags) => commands::inspect::run(&flags, &checked(client()?).await, now).await,
    }
}

/// Exits quietly when the reader of a pipe closes it (`| head`). Printing then panics.
fn end_with_the_reader() {
    let others = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if panic.payload_as_str().is_some_and(|text| text.contains("Broken pipe")) {
            std::process::exit(0);
        }
        others(panic);
    }));
}

/// A client of the active control plane.
fn connect(file: &ConfigFile, global: &GlobalFlags) -> Result<Client> {
    let control_plane = file.config.active(&global.context)?;
    Client::new(&control_plane.coordinates.api_server, global.api_timeout)
}

/// The client, after a warning if the versions do not match.
async fn checked(client: Client) -> Client {
    version::check(&client).await;
    client
}

fn start_log(level: &str) -> Result<()> {
    let level = match level {
        "off" => return Ok(()),
        "info" => tracing::Level::INFO,
        "debug" => tracing::Level::DEBUG,
        other => bail!("--log-level: unknown log level {other:?}; use off, info or debug"),
    };
    let subscriber = tracing_subscriber::fmt().with_max_level(level).with_writer(std::io::stderr).finish();
    tracing::subscriber::set_global_default(subscriber).context("logging was started twice")
}
