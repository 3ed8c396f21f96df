//! Runs and stops a joined proxy: `kuma-dp run` with the settings of a state directory, and the renewal of its token.

use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use caps::Capability::{CAP_NET_BIND_SERVICE, CAP_NET_RAW};
use join_client::Membership;
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::proxy::JoinedProxy;
use super::state::{INCOMPLETE, StateDir};
use super::systemd::SystemdUnit;
use super::{account, network, rule_updates};
use crate::credentials::command_line::JOIN_TOKEN_VARIABLE;
use crate::generation::Generation;
use crate::machine::capabilities;
use crate::machine::private_files::PRIVATE;
use crate::run::RenewalLink;
use crate::settings::flags::RunFlags;

/// Three times the default drain time, as in systemd. After it, the command fails and names the process.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs the proxy of a state directory until it is told to stop. Root first installs the iptables rules and becomes the
/// user of the proxy. `flags` win over the stored settings.
///
/// # Errors
/// Whatever keeps the proxy from running.
pub(crate) async fn run(directory: &Path, flags: RunFlags, log_level: &str) -> Result<()> {
    let state = StateDir::open(Some(directory))?;
    let _lock = (!flags.successor).then(|| state.lock_proxy()).transpose()?;
    let proxy = state.proxy()?.context(INCOMPLETE)?;
    if let Some(user) = state.user()? {
        if proxy.flags.transparent_proxy {
            rule_updates::start(&state, &proxy, &user, log_level).await?;
        }
        let switch_user = || account::switch_to(&user);
        if proxy.flags.preserve_source_address {
            capabilities::keep_during(CAP_NET_RAW, switch_user)?;
        } else if proxy.grant.gateway().is_some() {
            capabilities::keep_during(CAP_NET_BIND_SERVICE, switch_user)?;
            capabilities::pass_on(CAP_NET_BIND_SERVICE)?;
        } else {
            switch_user()?;
        }
    }
    let arguments: Vec<OsString> = match flags.state_dir {
        Some(_) => std::env::args_os().skip(1).collect(),
        // This is `kuma-dp join --foreground`.
        None => {
            vec!["run".into(), format!("--log-level={log_level}").into(), "--state-dir".into(), state.path().into()]
        }
    };
    let generation = async |flags| Box::pin(run_generation(&state, proxy, flags, log_level)).await;
    Box::pin(crate::reload::supervise(flags, arguments, generation)).await
}

async fn run_generation(state: &StateDir, mut proxy: JoinedProxy, flags: RunFlags, log_level: &str) -> Result<()> {
    let membership = state.membership()?.context(INCOMPLETE)?;
    if !network::is_own(proxy.address) {
        let former = proxy.address;
        let remedy = "repeat `kuma-dp join` with another --address, or without it";
        ensure!(proxy.flags.address.is_none(), "this machine does not have the address {former}: {remedy}");
        proxy.address = network::own_address(&membership.addresses).await?;
        tracing::info!(%former, address = %proxy.address, "the address of this machine has changed");
    }
    let mut flags = complete(flags, state, &proxy, &membership);
    if log_level == "info" {
        // Envoy's start alone would fill several screens.
        flags.envoy_log_level.get_or_insert("warn".to_owned());
    }
    let url = &watch::Sender::new(membership.urls("https"));
    let virtual_ranges = proxy.flags.redirect_mesh_only.then(|| state.virtual_ranges());
    let link = RenewalLink { url: Some(url.subscribe()), replicas_changed: Arc::default(), virtual_ranges };
    let outdated = Arc::clone(&link.replicas_changed);
    let load = || async move {
        let log = |error: &anyhow::Error| tracing::error!(error = format!("{error:#}"), "could not renew the token");
        state.membership().inspect_err(log).ok().flatten()
    };
    let save = |renewed: Membership| async move {
        // First, so that a full disk does not keep the proxy from using them.
        if url.send_replace(renewed.urls("https")) != renewed.urls("https") {
            tracing::info!(addresses = ?renewed.addresses, "the addresses of the control plane have changed");
        }
        state.save_membership(&renewed)
    };
    let renew = async |stop: CancellationToken| {
        let ended = stop.run_until_cancelled(Box::pin(join_client::keep_renewed(load, save, &outdated))).await;
        ensure!(ended.is_none(), "the task that renews the token has stopped unexpectedly");
        Ok(())
    };
    tokio::select! {
        ended = Box::pin(crate::run::run(flags, log_level, link)) => ended,
        failed = Generation::current().while_serving(CancellationToken::new(), renew) => failed,
    }
}

/// Starts [`run`] in a process that outlives this one. It gets its own session, so it has no access to the terminal.
pub(super) fn spawn(state: &StateDir, log_level: &str) -> Result<Child> {
    let log = private_files::open(&state.log_file(), File::options().append(true).mode(PRIVATE))
        .with_context(|| format!("could not open {}", state.log_file().display()))?;
    let mut command = Command::new("setsid");
    command.arg(std::env::current_exe()?).args(["run", "--log-level", log_level, "--state-dir"]).arg(state.path());
    command.env_remove(JOIN_TOKEN_VARIABLE).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    command.spawn().context("--background: could not run setsid; install util-linux, or use --foreground")
}

fn complete(mut flags: RunFlags, state: &StateDir, proxy: &JoinedProxy, membership: &Membership) -> RunFlags {
    let text = |path: PathBuf| path.display().to_string();
    flags.cp_address.get_or_insert(membership.urls("https"));
    flags.ca_cert_file.get_or_insert(text(state.ca_file()));
    flags.dataplane_token_file.get_or_insert(text(state.token_file()));
    flags.work_dir.get_or_insert(text(state.work_dir()));
    flags.binary_path.get_or_insert(text(proxy.envoy.clone()));
    flags.dataplane.get_or_insert(proxy.dataplane().to_string());
    flags.transparent_proxy.get_or_insert(proxy.flags.transparent_proxy);
    flags.preserve_source_address = proxy.flags.preserve_source_address;
    flags.dns_enabled.get_or_insert(proxy.flags.transparent_proxy);
    flags.readiness_port.get_or_insert(proxy.readiness_port.into());
    flags.replica |= proxy.has_replica();
    flags
}

/// The main process of the proxy of a state directory.
pub(crate) fn find_process(directory: Option<&Path>) -> Result<i32> {
    let state = StateDir::open(directory).map_err(|error| anyhow!("{error:#}. For another proxy, use --pid"))?;
    let process =
        state.running_proxy()?.with_context(|| format!("the proxy of {} is not running", state.path().display()))?;
    Ok(process.as_raw())
}

/// Drains and stops the proxy of a state directory, however it was started.
pub(super) async fn stop(state: &StateDir) -> Result<()> {
    if state.running_proxy()?.is_some() {
        println!("Draining the running proxy.");
    }
    SystemdUnit::new(state).stop()?;
    let Some(process) = state.running_proxy()? else { return Ok(()) };
    match kill(process, Signal::SIGTERM) {
        Ok(()) | Err(Errno::ESRCH) => {}
        Err(error) => return Err(error).with_context(|| format!("could not stop process {process}")),
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    while let Some(process) = state.running_proxy()? {
        ensure!(Instant::now() < deadline, "the proxy still runs: stop process {process}, and repeat this command");
        tokio::time::sleep(STOP_POLL_INTERVAL).await;
    }
    Ok(())
}
