//! The Envoy process.

use std::ffi::OsString;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use caps::Capability::CAP_NET_RAW;
use machine::capabilities;
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::{Mode, umask};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::confinement::{ConfinementFlags, ruleset};
use crate::{environment, log};

/// How long Envoy may take to stop before it is killed.
const STOP_GRACE: Duration = Duration::from_secs(5);
/// How long its last log lines are waited for. A process that it has started may keep its log open.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(1);

/// How Envoy is run.
#[derive(Clone, Debug)]
pub struct Invocation {
    pub binary: PathBuf,
    pub config_path: PathBuf,
    pub drain_time: Duration,
    pub log_level: String,
    pub component_log_level: String,
    /// Worker threads; 0 leaves it to the cpuset.
    pub concurrency: u32,
    /// Names of variables that Envoy gets besides those that it needs.
    pub further_variables: String,
    /// Whether Envoy gets the capability `CAP_NET_RAW`.
    pub has_net_raw: bool,
    pub confinement: ConfinementFlags,
    /// The arguments for hot restarts. Without any, they are disabled.
    pub hot_restart: Option<Vec<OsString>>,
}

/// Where Envoy writes a line for each call.
pub struct CallLog {
    pub pipe: std::io::PipeWriter,
    /// The value of [`call_stats::LOG_KEY_VARIABLE`].
    pub key: String,
}

impl Invocation {
    /// Envoy's arguments, in Kuma's order.
    pub(crate) fn arguments(&self) -> Vec<OsString> {
        let mut arguments: Vec<OsString> = vec![
            "--config-path".into(),
            self.config_path.clone().into(),
            "--drain-time-s".into(),
            self.drain_time.as_secs().to_string().into(),
            "--drain-strategy".into(),
            "immediate".into(),
        ];
        arguments.extend(self.hot_restart.clone().unwrap_or_else(|| vec!["--disable-hot-restart".into()]));
        arguments.extend(["--log-level".into(), self.log_level.clone().into()]);
        if !self.component_log_level.is_empty() {
            arguments.extend(["--component-log-level".into(), self.component_log_level.clone().into()]);
        }
        if self.concurrency > 0 {
            arguments.extend(["--concurrency".into(), self.concurrency.to_string().into()]);
        } else {
            arguments.push("--cpuset-threads".into());
        }
        arguments
    }

    /// Starts Envoy in a session of its own. It is started through `kuma-dp exec-envoy`, which
    /// ties its life to ours and then becomes Envoy.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn spawn(&self, call_log: CallLog) -> Result<EnvoyProcess> {
        // The journal of systemd is a socket, which Envoy cannot open for an access log in /dev/stdout.
        let is_socket = std::fs::metadata("/dev/stdout").is_ok_and(|file| file.file_type().is_socket());
        let mut child = Command::new(machine::own_path()?)
            .arg("exec-envoy")
            .args(self.has_net_raw.then_some("--net-raw"))
            .args(self.confinement.to_arguments())
            .arg(std::process::id().to_string())
            .arg("--")
            .arg(&self.binary)
            .args(self.arguments())
            // Failed calls would reach the reports ten seconds late.
            .args(["--file-flush-interval-msec", "1000"])
            .env_clear()
            .envs(environment::for_envoy(std::env::vars_os(), &self.further_variables))
            .env(call_stats::LOG_KEY_VARIABLE, call_log.key)
            // See `call_stats::LOG_PATH`.
            .stdin(call_log.pipe)
            .stdout(if is_socket { Stdio::piped() } else { Stdio::inherit() })
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("could not start {}", self.binary.display()))?;
        let stderr = child.stderr.take().context("could not read the log of Envoy")?;
        let stdout = child.stdout.take();
        let access_log = async move { tokio::io::copy(&mut stdout?, &mut tokio::io::stdout()).await.ok() };
        let log = tokio::spawn(background::named("envoy-log", async move {
            tokio::join!(log::pass_on(stderr, tokio::io::stderr()), access_log);
        }));
        Ok(EnvoyProcess { child, log })
    }
}

/// A running Envoy.
#[derive(Debug)]
pub struct EnvoyProcess {
    child: Child,
    /// Ends when all of its log was passed on.
    log: JoinHandle<()>,
}

impl EnvoyProcess {
    /// Its process id.
    pub fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits until Envoy exits, or until `stop` and then stops it.
    ///
    /// # Errors
    /// When Envoy exits with another code than 0 without having been asked to stop.
    pub async fn watch(mut self, stop: CancellationToken) -> Result<()> {
        let ended = self.run_until(stop).await;
        // Its last lines say why it has ended.
        drop(tokio::time::timeout(LAST_LINES_TIMEOUT, self.log).await);
        ended
    }

    async fn run_until(&mut self, stop: CancellationToken) -> Result<()> {
        tokio::select! {
            status = self.child.wait() => {
                let status = status.context("could not wait for Envoy")?;
                if status.success() {
                    tracing::info!("Envoy finished");
                    return Ok(());
                }
                bail!("{}; the log of the proxy has the messages of Envoy", describe(status));
            }
            () = stop.cancelled() => {}
        }
        self.stop().await
    }

    async fn stop(&mut self) -> Result<()> {
        let Some(pid) = self.child.id().and_then(|id| i32::try_from(id).ok()) else { return Ok(()) };
        if let Err(error) = kill(Pid::from_raw(pid), Signal::SIGTERM) {
            tracing::debug!(%error, "Envoy has already exited");
        }
        if tokio::time::timeout(STOP_GRACE, self.child.wait()).await.is_err() {
            tracing::warn!(grace = ?STOP_GRACE, "Envoy did not stop, killing it");
            self.child.kill().await.context("could not kill Envoy")?;
        }
        Ok(())
    }
}

fn describe(status: ExitStatus) -> String {
    status.to_string()
}

/// Becomes `command` with the parent-death signal set, so that no Envoy outlives its kuma-dp, and with an
/// umask that keeps other users from connecting to its sockets and from reading its logs, and confined.
/// Returns only on failure.
pub fn exec_tied_to_parent(
    parent: i32,
    has_net_raw: bool,
    confinement: &ConfinementFlags,
    command: &[OsString],
) -> anyhow::Error {
    let Some((program, arguments)) = command.split_first() else {
        return anyhow::anyhow!("no command given");
    };
    if let Err(error) = if has_net_raw {
        capabilities::pass_on(CAP_NET_RAW).map_err(Into::into)
    } else {
        capabilities::withhold_net_raw()
    } {
        return error.context("could not set the capabilities of Envoy");
    }
    if let Err(error) = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL) {
        return anyhow::anyhow!("could not set the parent-death signal: {error}");
    }
    if nix::unistd::getppid().as_raw() != parent {
        return anyhow::anyhow!("kuma-dp exited before Envoy started");
    }
    // Policies can run code in Envoy, and a process can type into its controlling terminal, which may be that of root.
    if let Err(error) = nix::unistd::setsid() {
        return anyhow::anyhow!("could not detach Envoy from the terminal: {error}");
    }
    if let Err(error) = ruleset::restrict(confinement, Path::new(program)) {
        return error.context("could not confine Envoy");
    }
    let own = umask(Mode::empty());
    umask(own | Mode::S_IWGRP | Mode::S_IRWXO);
    let error = std::process::Command::new(program).args(arguments).exec();
    anyhow::anyhow!("could not run {}: {error}", Path::new(program).display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_kumas() {
        let mut invocation = Invocation {
            binary: "envoy".into(),
            config_path: "/w/bootstrap.yaml".into(),
            drain_time: Duration::from_secs(30),
            log_level: "info".to_owned(),
            component_log_level: String::new(),
            concurrency: 0,
            further_variables: String::new(),
            has_net_raw: false,
            confinement: ConfinementFlags::default(),
            hot_restart: None,
        };
        let text = |invocation: &Invocation| invocation.arguments().join(" ".as_ref()).into_string().unwrap();
        assert_eq!(
            text(&invocation),
            "--config-path /w/bootstrap.yaml --drain-time-s 30 --drain-strategy immediate --disable-hot-restart \
             --log-level info --cpuset-threads"
        );
        invocation.concurrency = 2;
        invocation.component_log_level = "upstream:debug".to_owned();
        assert!(text(&invocation).ends_with("--component-log-level upstream:debug --concurrency 2"));
    }
}
