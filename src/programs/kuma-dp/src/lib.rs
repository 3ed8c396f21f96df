//! `kuma-dp`: the agent that runs Envoy beside a workload.
//!
//! The agent registers the workload's Dataplane, fetches Envoy's bootstrap configuration from the control plane, and
//! starts, monitors, drains and stops Envoy. It also serves DNS, readiness and metrics, and forwards access logs.
//! Start with `run.rs`.
//!
//! | directory | what it contains |
//! |---|---|
//! | `access_log` | forwards access logs from a named pipe over TCP |
//! | `cache` | the last configuration on disk, for a start without a control plane |
//! | `confinement` | keeps Envoy away from the credentials and the cache, with Landlock |
//! | `control_plane` | requests to the control plane, and the diagnosis of a rejected or lost connection |
//! | `credentials` | the token and the CA of the control plane: hidden from the process list, reloaded when their files change |
//! | `dns` | the DNS server for the workload: answers names of the mesh, and forwards other queries to the server that the client has chosen |
//! | `envoy` | the Envoy process: its binary, its admin API, start and stop; the local replica of an ingress |
//! | `generation` | whether this process is the previous or the new one in a reload, and the sockets that it inherits |
//! | `health` | readiness of the proxy, and probes of the application |
//! | `joining` | `join`, `leave` and `drain`: the survey of the host, the description of the service, the state directory, the user, the systemd units, the watcher of the iptables rules, renewal of the token |
//! | `machine` | information about the host, and files that only their owner can read |
//! | `metrics` | the merged metrics of Envoy and the application |
//! | `on_demand` | gives Envoy a service only when the workload first uses it |
//! | `otel` | access logs, traces and metrics sent to an OpenTelemetry collector |
//! | `redirection` | what the proxy of a joined machine asks the watcher to redirect, and learns from it |
//! | `reload` | handles signals, and replaces the agent and Envoy without downtime |
//! | `relay` | forwards Envoy's xDS streams to the control plane, or answers them from the cache |
//! | `settings` | flags, environment and configuration file |

mod access_log;
mod bootstrap;
mod cache;
mod confinement;
mod control_plane;
mod credentials;
mod dataplane;
mod dns;
mod dynamic_config;
mod effective_settings;
mod envoy;
mod generation;
mod go_duration;
mod health;
mod http;
mod joining;
mod lifecycle;
mod log;
mod machine;
mod metrics;
mod on_demand;
mod otel;
mod redirection;
mod relay;
mod reload;
mod run;
mod settings;
mod wait;

use std::process::ExitCode;

use anyhow::Context;
use command_docs::Documented;

pub use dns::answer_from;

use crate::joining::revocation::{MachineRevoked, REVOKED_EXIT_CODE};
use crate::settings::flags::{Cli, Command};

/// The program `kuma-dp`.
pub fn main() -> ExitCode {
    credentials::command_line::hide_token();
    let cli = Cli::from_command_line().unwrap_or_else(|error| settings::removed::with_successor(error).exit());
    match execute(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:#}");
            if error.is::<MachineRevoked>() { REVOKED_EXIT_CODE.into() } else { ExitCode::FAILURE }
        }
    }
}

fn execute(cli: Cli) -> anyhow::Result<()> {
    // Becoming Envoy must not wait for a runtime, and must not have threads.
    if let Command::ExecEnvoy { parent, net_raw, confinement, command } = &cli.command {
        return Err(envoy::process::exec_tied_to_parent(*parent, *net_raw, confinement, command));
    }
    if let Command::ProbeLandlock = &cli.command {
        return confinement::ruleset::probe();
    }
    if let Command::Join(flags) = &cli.command
        && let Some(token) = flags.token.as_ref().filter(|token| *token != "-")
    {
        credentials::command_line::hide_join_token(token);
    }
    log::start(&cli.log)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("could not start the runtime")?;
    match cli.command {
        Command::Run(flags) => match flags.state_dir.clone() {
            Some(directory) => runtime.block_on(joining::agent::run(&directory, *flags, &cli.log.log_level)),
            None => {
                let proxy = async |flags| Box::pin(run::run(flags, &cli.log.log_level, run::JoinLink::default())).await;
                runtime.block_on(reload::supervise(*flags, std::env::args_os().skip(1).collect(), proxy))
            }
        },
        Command::Reload(flags) => {
            let process =
                flags.pid.map_or_else(|| joining::agent::find_process(flags.state.state_dir.as_deref()), Ok)?;
            runtime.block_on(reload::command::run(process, flags.timeout))
        }
        Command::Join(flags) => runtime.block_on(joining::join_command::run(*flags, &cli.log.log_level)),
        Command::Leave(flags) => runtime.block_on(joining::leave_command::run(&flags)),
        Command::Redirect(flags) => runtime.block_on(joining::rules::watcher::run(&flags)),
        Command::Drain(flags) => runtime.block_on(joining::drain_command::drain(&flags)),
        Command::Undrain(flags) => runtime.block_on(joining::drain_command::undrain(&flags)),
        Command::Wait(flags) => runtime.block_on(wait::run(&flags)),
        Command::Docs(command) => Ok(command.run::<Cli>()?),
        Command::Version { detailed } => {
            println!("{}", model::version::output("kuma-dp", detailed));
            Ok(())
        }
        Command::ExecEnvoy { .. } | Command::ProbeLandlock => Ok(()),
    }
}
