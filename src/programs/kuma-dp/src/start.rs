//! Starts a proxy under its supervisor, with the settings of its flags or of a join.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use generation::Generation;
use joining::{JoinLink, JoinedMachine, JoinedSettings, MachineRevoked};

use crate::hidden_token::take_token;
use crate::run;
use crate::settings::flags::RunFlags;
use crate::settings::join_flags::JoinCommand;

/// `kuma-dp run`.
pub(crate) async fn run(flags: RunFlags, log_level: &str) -> Result<()> {
    let arguments = std::env::args_os().skip(1).collect();
    if let Some(directory) = flags.state_dir.clone() {
        return run_joined(&directory, flags, arguments, log_level).await;
    }
    let proxy = async |flags| Box::pin(run::run(flags, log_level, JoinLink::default())).await;
    Box::pin(supervise(flags, arguments, proxy)).await
}

/// `kuma-dp join`.
pub(crate) async fn join(command: JoinCommand, log_level: &str) -> Result<()> {
    let JoinCommand { token, token_fd, setup, timeout, dry_run } = command;
    let token = match (token_fd, token.as_deref()) {
        (Some(descriptor), _) => take_token(descriptor)?,
        (None, None | Some("-")) => std::io::stdin().lines().next().context("standard input has no join token")??,
        (None, Some(text)) => text.to_owned(),
    };
    if dry_run {
        return joining::print_join_plan(&token, setup).await;
    }
    let run_in_foreground = async |directory: &Path| {
        let arguments =
            vec!["run".into(), format!("--log-level={log_level}").into(), "--state-dir".into(), directory.into()];
        run_joined(directory, RunFlags::default(), arguments, log_level).await
    };
    Box::pin(joining::join(&token, setup, timeout, log_level, run_in_foreground)).await
}

/// Runs `proxy` as the first generation, or as a successor. A reload starts the next process with `arguments`.
async fn supervise(
    mut flags: RunFlags,
    arguments: Vec<OsString>,
    proxy: impl AsyncFnOnce(RunFlags) -> Result<()>,
) -> Result<()> {
    // A successor has the same arguments, but the descriptor is no longer open.
    let descriptor = flags.dataplane_token_fd.take();
    if flags.successor {
        let successor = async {
            flags.dataplane_token.clone_from(&Generation::current().inheritance.token);
            proxy(flags).await
        };
        return reload::run_successor(successor).await;
    }
    if let Some(descriptor) = descriptor {
        flags.dataplane_token = Some(take_token(descriptor)?);
    }
    let token = flags.dataplane_token.clone();
    reload::supervise(proxy(flags), arguments, token).await
}

/// Runs the proxy of a state directory until it is told to stop, or its machine is revoked.
async fn run_joined(directory: &Path, flags: RunFlags, arguments: Vec<OsString>, log_level: &str) -> Result<()> {
    let machine = JoinedMachine::enter(directory, flags.successor, log_level).await?;
    let generation = async |flags| Box::pin(run_joined_generation(&machine, flags, log_level)).await;
    Box::pin(supervise(flags, arguments, generation)).await
}

async fn run_joined_generation(machine: &JoinedMachine, flags: RunFlags, log_level: &str) -> Result<()> {
    let (stored, link, renewal) = machine.prepare().await?;
    let work_dir = flags.work_dir.as_ref().map_or_else(|| stored.work_dir.clone(), PathBuf::from);
    let mut flags = complete(flags, stored);
    if log_level == "info" {
        // Envoy's start alone would fill several screens.
        flags.envoy_log_level.get_or_insert("warn".to_owned());
    }
    let failed = tokio::select! {
        ended = Box::pin(run::run(flags, log_level, link)) => return ended,
        failed = Box::pin(renewal.run()) => failed,
    };
    if failed.as_ref().is_err_and(anyhow::Error::is::<MachineRevoked>) {
        xds_relay::delete_configuration(&work_dir);
    }
    failed
}

/// Adds the stored settings. Flags win over them.
fn complete(mut flags: RunFlags, stored: JoinedSettings) -> RunFlags {
    let JoinedSettings {
        url,
        ca_file,
        token_file,
        work_dir,
        envoy,
        dataplane,
        readiness_port,
        has_transparent_proxy,
        preserves_source_address,
        has_replica,
    } = stored;
    let text = |path: PathBuf| path.display().to_string();
    flags.cp_address.get_or_insert(url);
    flags.ca_cert_file.get_or_insert(text(ca_file));
    flags.dataplane_token_file.get_or_insert(text(token_file));
    flags.work_dir.get_or_insert(text(work_dir));
    flags.binary_path.get_or_insert(text(envoy));
    flags.dataplane.get_or_insert(dataplane);
    flags.readiness_port.get_or_insert(readiness_port.into());
    flags.transparent_proxy.get_or_insert(has_transparent_proxy);
    flags.dns_enabled.get_or_insert(has_transparent_proxy);
    flags.preserve_source_address = preserves_source_address;
    flags.replica |= has_replica;
    flags
}
