//! What `join` finds out and checks on the machine before it uses the token.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use join_client::JoinToken;
use nix::unistd::{User, geteuid};

use super::proxy::{JoinedProxy, local};
use super::state::StateDir;
use super::{account, network, redirect, ssh};
use crate::envoy::{binary, replica};
use crate::machine::run_program;
use crate::settings::join_flags::JoinFlags;

/// The user of the proxy, created if necessary; `None` if the proxy runs as the current user.
pub(super) fn user(flags: &JoinFlags, state: &StateDir, as_unit: bool) -> Result<Option<User>> {
    for (flag, is_given) in [("--transparent-proxy", flags.proxy.transparent_proxy), ("--user", flags.user.is_some())] {
        ensure!(!is_given || geteuid().is_root(), "{flag} needs root: run this command with sudo");
    }
    let given = flags.user.as_deref().map(account::find).transpose()?;
    match (state.user()?, given) {
        (Some(former), given) => {
            let is_same = given.is_none_or(|given| given.uid == former.uid);
            ensure!(is_same, "--user: the proxy runs as {}; run `kuma-dp leave` to change that", former.name);
            Ok(Some(former))
        }
        (None, None) if as_unit || flags.proxy.transparent_proxy => account::create(&state.instance()).map(Some),
        (None, given) => Ok(given),
    }
}

/// The settings of the proxy. Its admin and readiness ports are proposals for [`claim_ports`].
pub(super) async fn discover(
    flags: &JoinFlags,
    token: &JoinToken,
    former: Option<&JoinedProxy>,
    user: Option<&User>,
) -> Result<JoinedProxy> {
    let envoy = binary::find(&flags.binary_path).context("install Envoy, or name it with --binary-path")?;
    let found_before = former.filter(|former| former.flags.address.is_none()).map(|former| former.address);
    let address = match flags.proxy.address.or(found_before.filter(|address| network::is_own(*address))) {
        Some(address) => address,
        None => account::act_as(user, network::own_address(&token.addresses)).await?,
    };
    ensure!(network::is_own(address), "--address: no interface of this machine has the address {address}");
    let name = flags.name.clone().or(former.map(|former| former.name.clone()));
    let host_name = || Some(std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?.trim().to_lowercase());
    let mut proxy = JoinedProxy {
        name: name.or_else(host_name).context("this machine has no host name: set --name")?,
        grant: token.grant.clone(),
        flags: flags.proxy.clone(),
        address,
        service_address: former.map_or(Some(Ipv4Addr::LOCALHOST.into()), |former| former.service_address),
        admin_port: former.map_or(9901, |former| former.admin_port),
        readiness_port: former.map_or(9902, |former| former.readiness_port),
        ssh_ports: if flags.proxy.transparent_proxy { ssh::ports() } else { BTreeSet::new() },
        envoy: std::path::absolute(envoy)?,
    };
    if let Some(port) = flags.proxy.service_port {
        for candidate in [Some(Ipv4Addr::LOCALHOST.into()), Some(Ipv6Addr::LOCALHOST.into()), None::<IpAddr>] {
            let socket = SocketAddr::new(candidate.unwrap_or(address), port.get());
            let is_proxy = former.is_some_and(|former| former.sockets().iter().any(|(own, _)| *own == socket));
            if !is_proxy && network::accepts(socket).await {
                proxy.service_address = candidate;
                break;
            }
        }
    }
    if flags.proxy.preserve_source_address {
        use_own_address(&mut proxy).await?;
    }
    Ok(proxy)
}

/// Makes the proxy reach the application at the address of the machine: from loopback, no reply can go to a caller's address.
async fn use_own_address(proxy: &mut JoinedProxy) -> Result<()> {
    let found = proxy.application();
    proxy.service_address = None;
    let Some((found, needed)) = found.zip(proxy.application()) else { return Ok(()) };
    ensure!(
        network::accepts(needed).await || !network::accepts(found).await,
        "--preserve-source-address: the application listens only on {found}; let it listen on {needed} too"
    );
    Ok(())
}

/// Checks that the ports of the proxy are free or those of `running`, which it replaces. Chooses the ports that no flag
/// names, and returns their reservations.
pub(super) fn claim_ports(
    flags: &JoinFlags,
    proxy: &mut JoinedProxy,
    running: Option<&JoinedProxy>,
) -> Result<Vec<UnixDatagram>> {
    let mut own = BTreeSet::new();
    if let Some(running) = running {
        own.extend(running.sockets().iter().map(|(socket, _)| socket.port()));
        own.extend([running.admin_port, running.readiness_port]);
    }
    let mut sockets = proxy.sockets();
    sockets.extend(flags.readiness_port.map(|port| (local(port.get()), "--readiness-port")));
    for (socket, flag) in sockets.iter().filter(|(socket, _)| !own.contains(&socket.port())) {
        TcpListener::bind(socket)
            .with_context(|| format!("{flag}: the proxy cannot listen on {socket}; free the port or choose another"))?;
    }
    let mut taken: BTreeSet<_> = sockets.iter().map(|(socket, _)| socket.port()).collect();
    taken.extend(proxy.port().into_iter().chain(proxy.flags.service_port.map(u16::from)));
    let mut reservations = Vec::new();
    let mut choose = |first: u16| {
        let is_free = |port| [local(port), (proxy.address, port).into()].iter().all(|at| TcpListener::bind(at).is_ok());
        let mut reserve = |port| network::reserve(port).map(|reserved| reservations.push(reserved)).is_some();
        (first..u16::MAX)
            .find(|&port| taken.insert(port) && (own.contains(&port) || reserve(port) && is_free(port)))
            .context("no free port was found for the proxy")
    };
    proxy.readiness_port = flags.readiness_port.map_or_else(|| choose(proxy.readiness_port), |port| Ok(port.get()))?;
    proxy.admin_port = choose(proxy.admin_port)?;
    Ok(reservations)
}

/// Checks that the programs which the proxy needs work, and that its user can run them.
pub(super) async fn check_programs(
    proxy: &JoinedProxy,
    former: Option<&JoinedProxy>,
    user: Option<&User>,
) -> Result<()> {
    let version = binary::version(&proxy.envoy).await?;
    ensure!(!version.is_outdated(), "Envoy {} is older than kuma-dp supports: upgrade Envoy", version.version);
    if proxy.flags.transparent_proxy && !former.is_some_and(|former| former.flags.transparent_proxy) {
        redirect::check()?;
    }
    if proxy.flags.preserve_source_address {
        iptables::find_ip()?;
    }
    let mut programs = vec![(std::env::current_exe()?, "version"), (proxy.envoy.clone(), "--version")];
    if proxy.has_replica() {
        programs.push((replica::find_program()?, "version"));
    }
    let Some(user) = user else { return Ok(()) };
    for (program, argument) in programs {
        run_program(Command::new(&program).arg(argument).uid(user.uid.as_raw()).gid(user.gid.as_raw())).with_context(
            || format!("the user {} cannot run {}; install it in /usr/local/bin", user.name, program.display()),
        )?;
    }
    Ok(())
}
