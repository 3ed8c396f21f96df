//! Runs the commands of `exec` probes. They come from the Dataplane on this machine, and never from the control plane.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use futures::future::{BoxFuture, FutureExt, Shared};
use model::kinds::dataplane::{Dataplane, ServiceProbe};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::Command;
use tokio::time::{Instant, timeout};

/// When a command is killed if its probe sets no timeout. By default, Envoy gives up earlier.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Requests within this time share one run, so that neither several ports nor local users can make a command run more often.
const REUSE_TIME: Duration = Duration::from_millis(500);
/// How many characters of the error output are kept.
const OUTPUT_LEN_MAX: usize = 200;

/// The port of an inbound, and the role if the probe decides one.
pub(crate) type ProbeKey = (u32, Option<String>);

/// A run of a command, which ends with the reason if it fails.
type Run = Shared<BoxFuture<'static, Option<String>>>;

/// The commands of a Dataplane.
#[derive(Debug, Default)]
pub struct ProbeCommands {
    commands: BTreeMap<ProbeKey, (Vec<String>, Duration)>,
    runs: Mutex<BTreeMap<Vec<String>, (Instant, Run)>>,
}

impl ProbeCommands {
    /// Moves the commands out of a Dataplane, which can then be sent to the control plane.
    pub fn take(dataplane: &mut Dataplane) -> Self {
        let mut commands = BTreeMap::new();
        let mut take = |key, probe: &mut ServiceProbe| {
            let limit = probe.timeout.map_or(DEFAULT_TIMEOUT, |timeout| timeout.to_std());
            let command = probe.exec.as_mut().map(|exec| std::mem::take(&mut exec.command));
            commands.extend(command.map(|command| (key, (command, limit))));
        };
        for inbound in dataplane.networking.iter_mut().flat_map(|networking| &mut networking.inbound) {
            inbound.service_probe.iter_mut().for_each(|probe| take((inbound.port, None), probe));
            inbound.roles.iter_mut().for_each(|role| take((inbound.port, Some(role.name.clone())), &mut role.probe));
        }
        Self { commands, runs: Mutex::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Runs the command of a probe, or waits for its current run.
    ///
    /// # Errors
    /// If the probe has no command, or the command fails.
    pub(crate) async fn run(&self, key: &ProbeKey) -> Result<()> {
        let (command, limit) =
            self.commands.get(key).context("the Dataplane on this machine has no command for the probe")?;
        self.find_run(command, *limit).await.map_or(Ok(()), |why| Err(anyhow!(why)))
    }

    fn find_run(&self, command: &[String], limit: Duration) -> Run {
        let mut runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
        let is_current =
            |(start, run): &&(Instant, Run)| start.elapsed() < REUSE_TIME || run.clone().now_or_never().is_none();
        if let Some((_, run)) = runs.get(command).filter(is_current) {
            return run.clone();
        }
        // A task of its own ends the command even if nobody waits for it any more.
        let task = tokio::spawn(execute(command.to_vec(), limit));
        let run =
            task.map(|ended| ended.unwrap_or_else(|panic| Err(panic.into())).err().map(|error| format!("{error:#}")));
        let run = run.boxed().shared();
        runs.insert(command.to_vec(), (Instant::now(), run.clone()));
        run
    }
}

/// The environment of `kuma-dp` can contain its token, so the command gets only `PATH`.
async fn execute(words: Vec<String>, limit: Duration) -> Result<()> {
    let (program, arguments) = words.split_first().context("the command of the probe is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).current_dir("/");
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);
    let child = command.spawn().with_context(|| format!("could not run {program}"))?;
    let group = child.id().map(|id| Pid::from_raw(id.cast_signed()));
    let Ok(output) = timeout(limit, child.wait_with_output()).await else {
        group.map(|group| killpg(group, Signal::SIGKILL));
        return Err(anyhow!("{program} has not ended within {limit:?}"));
    };
    let output = output?;
    let message: String = String::from_utf8_lossy(&output.stderr).trim().chars().take(OUTPUT_LEN_MAX).collect();
    let separator = if message.is_empty() { "" } else { ": " };
    ensure!(output.status.success(), "{program} has ended with {}{separator}{message}", output.status);
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn commands_stay_on_the_machine_and_are_killed_at_their_timeout() {
        let inbound = |port: u32, script: &str, timeout: &str| json!({"port": port, "serviceProbe": {"exec": {"command": ["sh", "-c", script]}, "timeout": timeout}});
        let inbounds = [
            inbound(1, "test -z $HOME", "60s"),
            inbound(2, "echo why >&2; exit 3", "60s"),
            inbound(3, "sleep 99", "0.1s"),
        ];
        let mut dataplane: Dataplane = serde_json::from_value(json!({"networking": {"inbound": inbounds}})).unwrap();
        let commands = ProbeCommands::take(&mut dataplane);
        assert!(!json!(dataplane).to_string().contains("command"));
        let run = async |port| commands.run(&(port, None)).await.map_err(|error| error.to_string());
        assert_eq!(run(1).await, Ok(()));
        assert_eq!(run(2).await.unwrap_err(), "sh has ended with exit status: 3: why");
        assert_eq!(run(3).await.unwrap_err(), "sh has not ended within 100ms");
    }
}
