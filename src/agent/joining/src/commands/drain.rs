//! `kuma-dp drain` and `kuma-dp undrain`. The control plane stores the maintenance, so it outlasts the proxy.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use http::StatusCode;
use model::kinds::duration::GoDuration;
use nix::unistd::{User, geteuid};
use server::socket_table::list_connections;
use tokio::time::{Instant, sleep};

use super::requests;
use crate::account::act_as;
use crate::output::join_all;
use crate::proxy::JoinedProxy;
use crate::rules::watcher::list_direct_clients;
use crate::service::LocalDataplane;
use crate::state::{INCOMPLETE, StateDir};

/// The pause between two counts. The first one also gives callers time to learn of the change.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The port of Envoy at which connections arrive that `REDIRECT` has changed.
const INBOUND_REDIRECT_PORT: u16 = 15006;

/// Takes the instance out of service, and waits until its proxy has no incoming connections.
///
/// # Errors
/// If the control plane refuses, or connections remain after the timeout.
pub async fn drain(state_dir: Option<&Path>, reason: &str, is_forced: bool, timeout: Duration) -> Result<()> {
    let state = StateDir::open(state_dir)?;
    let proxy = state.proxy()?.context(INCOMPLETE)?;
    act_as(state.user()?.as_ref(), async {
        send(&state, &proxy, "/drain", &[("reason", reason), ("force", &is_forced.to_string())]).await?;
        println!("{} is drained, and gets no new calls to its services.", proxy.name);
        let dataplane = LocalDataplane::build(&proxy, state.accepted_dataplane(&proxy).as_ref())?;
        wait_for_connections(&proxy, &dataplane, timeout).await
    })
    .await
}

/// Returns the instance to service, and waits until it gets calls.
///
/// # Errors
/// If the control plane refuses, or the instance is not ready within the timeout.
pub async fn undrain(state_dir: Option<&Path>, timeout: Duration) -> Result<()> {
    let state = StateDir::open(state_dir)?;
    let proxy = state.proxy()?.context(INCOMPLETE)?;
    let deadline = Instant::now() + timeout;
    act_as(state.user()?.as_ref(), async {
        send(&state, &proxy, "/undrain", &[]).await?;
        println!("{} is no longer drained. Waiting until its proxy runs and its probe passes.", proxy.name);
        while requests::post(&state, &proxy, "/service-check", &[]).await?.0 != StatusCode::NO_CONTENT {
            ensure!(
                Instant::now() < deadline,
                "{} still gets no calls after {}. Check that its proxy runs, and then run: \
                 curl localhost:{}/in-service",
                proxy.name,
                GoDuration::from(timeout),
                proxy.readiness_port
            );
            sleep(POLL_INTERVAL).await;
        }
        println!("{} is in service again.", proxy.name);
        Ok(())
    })
    .await
}

async fn send(state: &StateDir, proxy: &JoinedProxy, path: &str, query: &[(&str, &str)]) -> Result<()> {
    let (status, text) = requests::post(state, proxy, path, query).await?;
    ensure!(status.is_success(), text);
    Ok(())
}

async fn wait_for_connections(proxy: &JoinedProxy, dataplane: &LocalDataplane, timeout: Duration) -> Result<()> {
    let deadline = Instant::now() + timeout;
    let mut printed = String::new();
    loop {
        sleep(POLL_INTERVAL).await;
        let callers =
            count_connections(proxy, dataplane).context("the instance is drained, but its connections are unknown")?;
        if callers.is_empty() {
            println!("No connection is open.");
            return Ok(());
        }
        let open = join_all(callers.iter().map(|(caller, count)| format!("{count} from {caller}")));
        if Instant::now() >= deadline {
            bail!(
                "the instance is drained, but connections are still open after {}: {open}. Their clients keep them, or call the \
                 address of this machine",
                GoDuration::from(timeout)
            );
        }
        if open != printed {
            println!("Waiting for open connections: {open}");
            printed = open;
        }
    }
}

/// The connections of each caller to the proxy, which runs as the current user, and those that bypass its rules. The kernel
/// also lists those that stay in a previous process after a reload.
fn count_connections(proxy: &JoinedProxy, dataplane: &LocalDataplane) -> Result<BTreeMap<IpAddr, usize>> {
    let ports = dataplane.spec.inbounds().iter().filter_map(|inbound| u16::try_from(inbound.port).ok());
    let mut callers = BTreeMap::new();
    for port in ports.chain(proxy.flags.transparent_proxy.then_some(INBOUND_REDIRECT_PORT)) {
        // The application may run as the same user, with the same port on loopback.
        let is_of_application =
            |local| !proxy.flags.transparent_proxy && dataplane.list_inbounds().any(|(_, it)| it == local);
        for connection in list_connections(port)? {
            if connection.uid == geteuid().as_raw() && !is_of_application(connection.local) {
                *callers.entry(connection.peer.ip()).or_default() += 1;
            }
        }
    }
    if proxy.flags.transparent_proxy {
        let user = User::from_uid(geteuid())?;
        for client in
            list_direct_clients(&dataplane.list_declared_ports(), user.as_ref(), proxy.flags.preserve_source_address)
        {
            *callers.entry(client).or_default() += 1;
        }
    }
    Ok(callers)
}
