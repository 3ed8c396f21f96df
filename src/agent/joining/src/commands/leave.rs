//! `kuma-dp leave`. The state directory goes last, so the same command completes a leave that was interrupted.

use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::proxy::JoinedProxy;
use crate::rules::watcher;
use crate::state::{NewerSettings, StateDir};
use crate::survey::resolver;
use crate::systemd::{SystemdUnit, WatcherUnit};
use crate::{account, process};

/// Revokes the token, drains the proxy, and removes all that `join` has installed.
///
/// # Errors
/// If the control plane does not confirm, unless forced: then nothing has changed. If something cannot be removed.
pub async fn leave(state_dir: Option<&Path>, is_forced: bool) -> Result<()> {
    let state = StateDir::open(state_dir)?;
    let _lock = state.lock_setup()?;
    let proxy = match state.proxy() {
        Err(error) if is_forced && !error.is::<NewerSettings>() => {
            eprintln!(
                "Warning: the settings are damaged; `kumactl uninstall transparent-proxy` removes iptables rules."
            );
            None
        }
        read => read?,
    };
    let (name, mesh) = proxy.as_ref().map_or(("NAME", "MESH"), |proxy| (&proxy.name, proxy.mesh()));
    let revoke = format!("kumactl revoke machine {name} --mesh {mesh} --token-only");
    // The control plane answers when callers have moved. Until then the proxy serves them.
    let outcome = match deregister(&state).await {
        Ok(true) => "Its token is revoked, and its Dataplane is deleted.".to_owned(),
        Ok(false) => format!("It had no token. If an interrupted join has taken its name, run `{revoke}`."),
        Err(error) if is_forced => format!("Its token is NOT revoked ({error:#}). Run `{revoke}`."),
        Err(error) => {
            bail!("{error:#}\nNothing was changed on this machine. Try again, or add --force and then run `{revoke}`.")
        }
    };
    // New connections go straight to the application, instead of being refused while the proxy stops.
    if proxy.as_ref().is_some_and(JoinedProxy::redirects_declared) {
        watcher::remove(&state).await?;
    }
    process::stop(&state).await?;
    SystemdUnit::new(&state).remove()?;
    if proxy.is_some_and(|proxy| proxy.flags.transparent_proxy) {
        watcher::remove(&state).await?;
        resolver::restore().context("could not restore /etc/nsswitch.conf")?;
    } else {
        watcher::stop(&state).await?;
        WatcherUnit::remove(&state)?;
    }
    state.remove_credentials()?;
    account::remove(&state.instance())?;
    state.remove()?;
    println!("The proxy is removed from this machine. {outcome}");
    Ok(())
}

/// Ends the membership. Returns whether there was one.
async fn deregister(state: &StateDir) -> Result<bool> {
    account::act_as(state.user()?.as_ref(), async {
        let Some(membership) = state.membership()? else { return Ok(false) };
        state.set_membership_ending(true);
        membership.leave().await.inspect_err(|_| state.set_membership_ending(false))?;
        Ok(true)
    })
    .await
}
