//! Runs and stops a joined proxy: `kuma-dp run` with the settings of a state directory, and the renewal of its token.

use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use caps::Capability::{CAP_NET_BIND_SERVICE, CAP_NET_RAW};
use join_client::Membership;
use model::kinds::dataplane::RedirectState;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::proxy::JoinedProxy;
use super::revocation::{delete_configuration, wait_for_revocation};
use super::rules::watcher;
use super::service::{DataplaneFile, LocalDataplane};
use super::state::{INCOMPLETE, StateDir};
use super::systemd::SystemdUnit;
use super::{account, network};
use crate::confinement::ProtectedFiles;
use crate::credentials::command_line::JOIN_TOKEN_VARIABLE;
use crate::envoy::stream_status::StreamStatus;
use crate::generation::Generation;
use crate::machine::private_files::{PRIVATE, write};
use crate::machine::{capabilities, is_own_address};
use crate::redirection::{DeclaredPort, RulesMonitor};
use crate::run::JoinLink;
use crate::settings::flags::RunFlags;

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
            watcher::start(&state, &proxy, &user, log_level).await?;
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

/// The Dataplane, and the file that describes it. A reload fails if the file is invalid. A start uses the previous version
/// instead, so that a typo does not take the instance down at its next reboot.
fn describe(state: &StateDir, proxy: &JoinedProxy, is_reload: bool) -> Result<(LocalDataplane, Option<DataplaneFile>)> {
    let build = |file: Option<DataplaneFile>| Ok((LocalDataplane::build(proxy, file.as_ref())?, file));
    DataplaneFile::read(proxy).and_then(build).or_else(|error| {
        let Some(accepted) = state.accepted_dataplane(proxy).filter(|_| !is_reload) else { return Err(error) };
        tracing::error!("the proxy starts with the previous version of its Dataplane file: {error:#}");
        build(Some(accepted))
    })
}

async fn run_generation(state: &StateDir, mut proxy: JoinedProxy, flags: RunFlags, log_level: &str) -> Result<()> {
    let membership = state.membership()?.context(INCOMPLETE)?;
    if !is_own_address(proxy.address) {
        let former = proxy.address;
        let remedy = "repeat `kuma-dp join` with another --address, or with `--unset address`";
        ensure!(proxy.flags.address.is_none(), "this machine does not have the address {former}: {remedy}");
        proxy.address = network::own_address(&membership.addresses).await?;
        tracing::info!(%former, address = %proxy.address, "the address of this machine has changed");
    }
    let (mut dataplane, file) = describe(state, &proxy, flags.successor)?;
    if state.is_join_unfinished() {
        dataplane.spec.set_redirect_state(RedirectState::Pending);
    }
    let mut flags = complete(flags, state, &proxy, &membership);
    flags.dataplane.get_or_insert(dataplane.to_json(&proxy));
    if log_level == "info" {
        // Envoy's start alone would fill several screens.
        flags.envoy_log_level.get_or_insert("warn".to_owned());
    }
    let url = &watch::Sender::new(membership.urls("https"));
    let ports = DeclaredPort::list(&dataplane.spec);
    let link = JoinLink {
        url: Some(url.subscribe()),
        server_name: membership.server_name.clone(),
        replicas_changed: Arc::default(),
        virtual_ranges: proxy.redirects_mesh_only().then(|| state.virtual_ranges()),
        rules: proxy.flags.transparent_proxy.then(|| Arc::new(RulesMonitor::new(state.rules_status_file()))),
        redirect_request: proxy.secures_instance_addresses().then(|| (state.redirect_request_file(), ports)),
        serves_containers: proxy.has_docker,
        stream: StreamStatus::default(),
        protected: ProtectedFiles {
            secret: vec![state.credentials_dir()],
            trusted: [state.path().to_owned()].into_iter().chain(proxy.flags.dataplane_file.clone()).collect(),
        },
    };
    let closed = link.stream.closed.subscribe();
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
        if let Some(Err(error)) =
            file.as_ref().map(|file| write(&state.accepted_dataplane_file(), file.text.as_bytes()))
        {
            tracing::warn!("could not keep a copy of the Dataplane file: {error:#}");
        }
        let ended = stop.run_until_cancelled(Box::pin(join_client::keep_renewed(load, save, &outdated))).await;
        ensure!(ended.is_none(), "the task that renews the token has stopped unexpectedly");
        Ok(())
    };
    let work_dir = flags.work_dir.clone().map_or_else(|| state.work_dir(), PathBuf::from);
    let revoked = tokio::select! {
        ended = Box::pin(crate::run::run(flags, log_level, link)) => return ended,
        failed = Generation::current().while_serving(CancellationToken::new(), renew) => return failed,
        revoked = Box::pin(wait_for_revocation(state, closed)) => revoked,
    };
    delete_configuration(&work_dir);
    Err(revoked.into())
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
    StateDir::terminate("the proxy", || state.running_proxy()).await
}
