//! `kuma-dp join`. Each step can be repeated, so the same command completes a join that was interrupted.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use join_client::{JoinError, JoinToken, Membership};
use nix::unistd::User;

use super::account::act_as;
use super::proxy::JoinedProxy;
use super::state::StateDir;
use super::systemd::{self, SystemdUnit};
use super::{agent, preflight, redirect, report};
use crate::credentials::command_line::take_token;
use crate::machine::WorkDir;
use crate::settings::flags::RunFlags;
use crate::settings::join_flags::JoinFlags;

/// How long a repeated join asks whether its membership is still valid. Then it continues with the stored one.
const RENEW_TIMEOUT: Duration = Duration::from_secs(3);

/// Joins, starts the proxy and reports on it. In the foreground it returns when the proxy has stopped.
///
/// # Errors
/// A failed precondition, a refused token, or a proxy that does not become ready.
pub(crate) async fn run(flags: JoinFlags, log_level: &str) -> Result<()> {
    let token = read_token(&flags)?;
    let state = StateDir::create(flags.state.state_dir.as_deref())?;
    let setup_lock = state.lock_setup()?;
    let (unit, as_unit) = (SystemdUnit::new(&state), !flags.foreground && !flags.background && systemd::is_available());
    if as_unit {
        unit.check()?;
    }
    let user = preflight::user(&flags, &state, as_unit)?;
    let (user, former, is_running) = (user.as_ref(), state.proxy()?, state.running_proxy()?.is_some());
    let mut proxy = preflight::discover(&flags, &token, former.as_ref(), user).await?;
    let claim = async { preflight::claim_ports(&flags, &mut proxy, former.as_ref().filter(|_| is_running)) };
    // A unit gets the capability for ports below 1024.
    let _reservations = act_as(user.filter(|_| !as_unit), claim).await?;
    proxy.check()?;
    preflight::check_programs(&proxy, former.as_ref(), user).await?;
    let drop_in = user.filter(|_| as_unit).map(|user| systemd::drop_in(&state, &proxy, user)).transpose()?;
    state.prepare(user).with_context(|| format!("could not prepare {}", state.path().display()))?;

    let (membership, is_new) = act_as(user, obtain_membership(&state, &token, &proxy, is_running)).await?;
    let keeps_running = is_running && !is_new && former.as_ref() == Some(&proxy) && unit.installed() == drop_in;
    if !keeps_running {
        agent::stop(&state).await?;
        act_as(user, async { state.save_membership(&membership) }).await?;
        if former.is_some_and(|former| former.flags.transparent_proxy) && !proxy.flags.transparent_proxy {
            redirect::remove()?;
        }
        state.save_proxy(&proxy)?;
    }
    println!("Joined mesh {} in zone {} as {}.", proxy.mesh(), membership.zone.escape_debug(), proxy.name);
    match &drop_in {
        Some(text) => unit.start(text).with_context(|| next_steps(&state, &proxy))?,
        None => unit.remove()?,
    }
    drop(setup_lock);
    if as_unit || keeps_running {
        report::line("Runs as", if as_unit { &unit.name } else { "another process, which was already running" });
        wait_for_other_process(&state, &proxy, user, flags.timeout).await?;
        return if as_unit { unit.until_active(flags.timeout).await } else { Ok(()) };
    }
    if flags.background {
        let (mut child, log) = (agent::spawn(&state, log_level)?, state.log_file());
        report::line("Runs as", &format!("a background process that logs to {}", log.display()));
        return tokio::select! {
            ready = wait_for_other_process(&state, &proxy, user, flags.timeout) => ready,
            status = child.wait() => bail!("the proxy has stopped ({}); see {}", status?, log.display()),
        };
    }
    report::line("Runs as", "this process, until you stop it; the same command starts it again");
    let progress = async {
        while let Err(error) = report::when_ready(&state, &proxy, flags.timeout).await {
            eprintln!("Still waiting: {error:#}");
        }
        std::future::pending().await
    };
    tokio::select! {
        // The proxy gives up the rights of root before the report reads its files.
        biased;
        ended = Box::pin(agent::run(state.path(), RunFlags::default(), log_level)) => ended,
        never = progress => never,
    }
}

fn read_token(flags: &JoinFlags) -> Result<JoinToken> {
    let text = match (flags.token_fd, flags.token.as_deref()) {
        (Some(descriptor), _) => take_token(descriptor)?,
        (None, None | Some("-")) => std::io::stdin().lines().next().context("standard input has no join token")??,
        (None, Some(text)) => text.to_owned(),
    };
    let token: JoinToken = text.trim().parse()?;
    ensure!(token.grant.zone().is_none(), JoinError::WrongKind(token.grant));
    Ok(token)
}

/// The stored membership if it came from this token and has this name, else a new one. Also returns whether it is new.
async fn obtain_membership(
    state: &StateDir,
    token: &JoinToken,
    proxy: &JoinedProxy,
    is_running: bool,
) -> Result<(Membership, bool)> {
    WorkDir::open(&state.work_dir().to_string_lossy()).context("--state-dir")?;
    let mut expected_zone = None;
    if let Some(stored) = state.membership()? {
        let is_same_token = stored.join_token_id == token.id();
        let is_same_zone = is_same_token || token.addresses.iter().any(|address| stored.addresses.contains(address));
        // All replicas may have new addresses. Zones can share a CA, so the name of the zone is compared afterwards.
        expected_zone = token.pinned(&stored.ca_pem).filter(|_| !is_same_zone).map(|_| stored.zone.clone());
        let is_same_role =
            (stored.grant.mesh(), stored.grant.workload()) == (token.grant.mesh(), token.grant.workload());
        ensure!(
            (is_same_zone || expected_zone.is_some()) && is_same_role && (stored.name == proxy.name || !is_running),
            "this machine has already joined zone {:?} as {:?} of workload {:?}: run `kuma-dp leave` first, or add \
             another proxy with its own --state-dir and --name. To change only its name, as on a clone, \
             stop the proxy and repeat this command",
            stored.zone,
            stored.name,
            stored.grant.workload()
        );
        if stored.name != proxy.name {
            // On a clone, leaving would revoke the original.
            let (name, mesh) = (&stored.name, stored.grant.mesh());
            eprintln!(
                "Warning: the previous name stays valid. Unless this machine is a clone, run `kumactl revoke machine {name} --mesh {mesh}`."
            );
        } else if is_same_token {
            return match tokio::time::timeout(RENEW_TIMEOUT, stored.renew()).await {
                Ok(Ok((renewed, _))) => Ok((renewed, false)),
                Ok(Err(error)) if !error.is_transient() => Err(error.into()),
                Ok(Err(_)) | Err(_) => Ok((stored, false)),
            };
        }
    }
    let joined = join_client::join_machine(token, &proxy.name, &state.secret()?).await?;
    if let Some(zone) = expected_zone {
        ensure!(zone == joined.zone, "this machine has already joined zone {zone:?}: run `kuma-dp leave` first");
    }
    Ok((joined, true))
}

async fn wait_for_other_process(
    state: &StateDir,
    proxy: &JoinedProxy,
    user: Option<&User>,
    timeout: Duration,
) -> Result<()> {
    if let Err(error) = act_as(user, report::when_ready(state, proxy, timeout)).await {
        bail!("{error:#}\n{}", next_steps(state, proxy));
    }
    Ok(())
}

fn next_steps(state: &StateDir, proxy: &JoinedProxy) -> String {
    let unit = SystemdUnit::new(state);
    let log = if unit.installed().is_some() { format!("`journalctl -u {}`", unit.name) } else { "its log".to_owned() };
    let outage = if proxy.flags.transparent_proxy { " Until then, connections other than SSH can fail." } else { "" };
    format!("The proxy keeps trying; see {log}.{outage} You can repeat this command, or undo it with `kuma-dp leave`")
}
