//! `kuma-dp`: the agent that runs Envoy beside a workload.
//!
//! The agent registers the workload's Dataplane, fetches Envoy's bootstrap configuration from the control plane, and
//! starts, monitors, drains and stops Envoy. It also serves DNS, readiness and metrics, and forwards access logs.
//!
//! The crates in `src/agent` do that work. This one reads the settings, and connects those crates: start with `run.rs`.
//!
//! | directory | what it contains |
//! |---|---|
//! | `settings` | flags and environment |

mod bootstrap_call;
mod dataplane;
mod drain;
mod effective_settings;
mod go_duration;
mod hidden_token;
mod log;
mod run;
mod settings;
mod start;
mod wait;

use std::process::ExitCode;

use anyhow::Context;
use command_docs::Documented;
use joining::{MachineRevoked, REVOKED_EXIT_CODE};
use reload::SuccessorFailed;

use crate::settings::flags::{Cli, Command};

fn main() -> ExitCode {
    hidden_token::hide_token();
    let cli = Cli::from_command_line().unwrap_or_else(|error| settings::removed::with_successor(error).exit());
    match execute(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:#}");
            let own = error.is::<MachineRevoked>().then_some(REVOKED_EXIT_CODE);
            let inherited = error.downcast_ref::<SuccessorFailed>().and_then(|failed| failed.exit_code);
            own.or(inherited).map_or(ExitCode::FAILURE, ExitCode::from)
        }
    }
}

fn execute(cli: Cli) -> anyhow::Result<()> {
    // Becoming Envoy must not wait for a runtime, and must not have threads.
    if let Command::ExecEnvoy { parent, net_raw, confinement, command } = &cli.command {
        return Err(envoy_process::exec_tied_to_parent(*parent, *net_raw, confinement, command));
    }
    if let Command::ProbeLandlock = &cli.command {
        return envoy_process::confinement::probe_landlock();
    }
    if let Command::Join(flags) = &cli.command
        && let Some(token) = flags.token.as_ref().filter(|token| *token != "-")
    {
        hidden_token::hide_join_token(token);
    }
    log::start(&cli.log)?;
    // The watcher of the rules has one task. With workers, each of its checks would wake two threads.
    let mut builder = match cli.command {
        Command::Redirect(_) => tokio::runtime::Builder::new_current_thread(),
        _ => tokio::runtime::Builder::new_multi_thread(),
    };
    let runtime = builder.worker_threads(2).enable_all().build().context("could not start the runtime")?;
    match cli.command {
        Command::Run(flags) => runtime.block_on(start::run(*flags, &cli.log.log_level)),
        Command::Reload(flags) => {
            let process = flags.pid.map_or_else(|| joining::find_process(flags.state.state_dir.as_deref()), Ok)?;
            runtime.block_on(reload::request_reload(process, flags.timeout))
        }
        Command::Join(flags) => runtime.block_on(start::join(*flags, &cli.log.log_level)),
        Command::Leave(flags) => runtime.block_on(joining::leave(flags.state.state_dir.as_deref(), flags.force)),
        Command::Redirect(flags) => {
            runtime.block_on(joining::redirect(flags.state.state_dir.as_deref(), flags.follow, flags.parent))
        }
        Command::Drain(flags) => runtime.block_on(joining::drain(
            flags.state.state_dir.as_deref(),
            &flags.reason,
            flags.force,
            flags.timeout,
        )),
        Command::Undrain(flags) => runtime.block_on(joining::undrain(flags.state.state_dir.as_deref(), flags.timeout)),
        Command::Wait(flags) => runtime.block_on(wait::run(&flags)),
        Command::Docs(command) => Ok(command.run::<Cli>()?),
        Command::Version { detailed } => {
            println!("{}", model::version::output("kuma-dp", detailed));
            Ok(())
        }
        Command::ExecEnvoy { .. } | Command::ProbeLandlock => Ok(()),
    }
}
