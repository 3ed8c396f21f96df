//! Starts, finds and stops the process of a joined proxy.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, anyhow};
use machine::files::PRIVATE;
use tokio::process::{Child, Command};

use crate::state::StateDir;
use crate::systemd::SystemdUnit;

/// The variable that may hold a join token. No process that `join` starts inherits it.
pub const JOIN_TOKEN_VARIABLE: &str = "KUMA_JOIN_TOKEN";

/// Starts `kuma-dp run` in a process that outlives this one. It gets its own session, so it has no access to the terminal.
pub(crate) fn spawn(state: &StateDir, log_level: &str) -> Result<Child> {
    let log = private_files::open(&state.log_file(), File::options().append(true).mode(PRIVATE))
        .with_context(|| format!("could not open {}", state.log_file().display()))?;
    let mut command = Command::new("setsid");
    command.arg(std::env::current_exe()?).args(["run", "--log-level", log_level, "--state-dir"]).arg(state.path());
    command.env_remove(JOIN_TOKEN_VARIABLE).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    command.spawn().context("--background: could not run setsid; install util-linux, or use --foreground")
}

/// The main process of the proxy of a state directory.
pub fn find_process(directory: Option<&Path>) -> Result<i32> {
    let state = StateDir::open(directory).map_err(|error| anyhow!("{error:#}. For another proxy, use --pid"))?;
    let process =
        state.running_proxy()?.with_context(|| format!("the proxy of {} is not running", state.path().display()))?;
    Ok(process.as_raw())
}

/// Drains and stops the proxy of a state directory, however it was started.
pub(crate) async fn stop(state: &StateDir) -> Result<()> {
    if state.running_proxy()?.is_some() {
        println!("Draining the running proxy.");
    }
    SystemdUnit::new(state).stop()?;
    StateDir::terminate("the proxy", || state.running_proxy()).await
}
