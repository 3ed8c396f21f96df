//! Examines and checks the machine before `join` uses the token.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use envoy_process::binary;
use join_client::JoinToken;
use machine::{is_own_address, run_program};
use nix::unistd::{User, geteuid};

use crate::flags::JoinFlags;
use crate::proxy::{JoinedProxy, RedirectMode, local};
use crate::rules::ssh;
use crate::service::{DataplaneFile, LocalDataplane};
use crate::state::StateDir;
use crate::survey::{HostSurvey, check_user_is_unused};
use crate::{account, network};

/// The proxy that a join sets up, after all checks have passed.
pub(super) struct JoinPlan {
    pub(super) proxy: JoinedProxy,
    pub(super) file: Option<DataplaneFile>,
    pub(super) dataplane: LocalDataplane,
    /// `None` without transparent proxying.
    pub(super) survey: Option<HostSurvey>,
    _reservations: Vec<UnixDatagram>,
}

/// The proxy of an earlier join.
pub(super) struct PreviousJoin {
    pub(super) proxy: JoinedProxy,
    /// The text of the Dataplane file with which it has last run.
    pub(super) file_text: Option<String>,
    pub(super) is_running: bool,
    /// The sockets on which it listens when it runs.
    sockets: BTreeSet<SocketAddr>,
}

impl PreviousJoin {
    pub(super) async fn read(state: &StateDir) -> Result<Option<Self>> {
        let Some(proxy) = state.proxy()? else { return Ok(None) };
        let file = account::act_as(state.user()?.as_ref(), async { Ok(state.accepted_dataplane(&proxy)) }).await?;
        let dataplane = LocalDataplane::build(&proxy, file.as_ref()).unwrap_or_default();
        let sockets = dataplane.list_sockets(&proxy).into_iter().map(|(socket, _)| socket).collect();
        Ok(Some(Self {
            proxy,
            file_text: file.map(|file| file.text),
            is_running: state.running_proxy()?.is_some(),
            sockets,
        }))
    }
}

/// The existing user of the proxy; `None` if it runs as the current user, or a new one is needed.
pub(super) fn find_user(flags: &JoinFlags, state: Option<&StateDir>) -> Result<Option<User>> {
    for (flag, is_given) in [("--transparent-proxy", flags.proxy.transparent_proxy), ("--user", flags.user.is_some())] {
        ensure!(!is_given || geteuid().is_root(), "{flag} needs root: run this command with sudo");
    }
    let given = flags.user.as_deref().map(account::find).transpose()?;
    let Some(former) = state.map(StateDir::user).transpose()?.flatten() else { return Ok(given) };
    let is_same = given.is_none_or(|given| given.uid == former.uid);
    ensure!(is_same, "--user: the proxy runs as {}; run `kuma-dp leave` to change that", former.name);
    Ok(Some(former))
}

/// Examines the machine, and changes nothing.
///
/// # Errors
/// If the proxy could not run as the flags describe it, or would break something.
pub(super) async fn plan(
    flags: &JoinFlags,
    token: &JoinToken,
    previous: Option<&PreviousJoin>,
    user: Option<&User>,
    as_unit: bool,
) -> Result<JoinPlan> {
    let previous_proxy = previous.map(|previous| &previous.proxy);
    let mut proxy = discover(flags, token, previous_proxy, user).await?;
    proxy.check_flags()?;
    let survey = flags.proxy.transparent_proxy.then(HostSurvey::read).transpose()?;
    if let Some(user) = user.filter(|_| survey.is_some() && flags.user.is_some() && previous.is_none()) {
        check_user_is_unused(user)?;
    }
    proxy.has_docker = proxy.redirects_declared() && survey.as_ref().is_some_and(HostSurvey::has_docker);
    let file = account::act_as(user, async { DataplaneFile::read(&proxy) }).await?;
    if let Some((user, path)) = user.zip(proxy.flags.dataplane_file.as_deref()) {
        account::check_cannot_replace(user, path).context("--dataplane-file: let only root change the file")?;
    }
    find_application(&mut proxy, file.as_ref(), previous).await?;
    let running = previous.filter(|previous| previous.is_running);
    let claim = async { claim_ports(flags, &LocalDataplane::build(&proxy, file.as_ref())?, &mut proxy, running) };
    // A unit gets the capability for ports below 1024.
    let reservations = account::act_as(user.filter(|_| !as_unit), claim).await?;
    let dataplane = LocalDataplane::build(&proxy, file.as_ref())?;
    if !proxy.flags.transparent_proxy && !proxy.flags.allow_direct_access {
        check_no_direct_access(&proxy, &dataplane, running).await?;
    }
    check_programs(&proxy, user).await?;
    survey.iter().try_for_each(|survey| survey.check(&proxy, &dataplane, previous_proxy))?;
    Ok(JoinPlan { proxy, file, dataplane, survey, _reservations: reservations })
}

/// The settings of the proxy. Its admin and readiness ports are proposals for [`claim_ports`].
async fn discover(
    flags: &JoinFlags,
    token: &JoinToken,
    former: Option<&JoinedProxy>,
    user: Option<&User>,
) -> Result<JoinedProxy> {
    let envoy = binary::find(flags.binary_path.as_deref().unwrap_or(binary::DEFAULT_PATH))
        .context("install Envoy, or name it with --binary-path")?;
    let found_before = former.filter(|former| former.flags.address.is_none()).map(|former| former.address);
    let address = match flags.proxy.address.or(found_before.filter(|address| is_own_address(*address))) {
        Some(address) => address,
        None => account::act_as(user, network::own_address(&token.addresses)).await?,
    };
    ensure!(is_own_address(address), "--address: no interface of this machine has the address {address}");
    let name = flags.name.clone().or(former.map(|former| former.name.clone()));
    let host_name = || Some(std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?.trim().to_lowercase());
    // In a cluster, what follows a dot is a namespace.
    let host_name = || host_name().map(|name| if token.server_name.is_some() { name.replace('.', "-") } else { name });
    let mut proxy_flags = flags.proxy.clone();
    proxy_flags.dataplane_file = proxy_flags.dataplane_file.map(std::path::absolute).transpose()?;
    Ok(JoinedProxy {
        name: name.or_else(host_name).context("this machine has no host name: set --name")?,
        grant: token.grant.clone(),
        mode: RedirectMode::choose(&flags.proxy, former),
        flags: proxy_flags,
        address,
        service_address: former.map_or(Some(Ipv4Addr::LOCALHOST.into()), |former| former.service_address),
        other_service_addresses: former.map_or_else(BTreeMap::new, |former| former.other_service_addresses.clone()),
        admin_port: former.map_or(9901, |former| former.admin_port),
        readiness_port: former.map_or(9902, |former| former.readiness_port),
        ssh_ports: if flags.proxy.transparent_proxy { ssh::ports() } else { BTreeSet::new() },
        has_docker: false,
        envoy: std::path::absolute(envoy)?,
    })
}

/// Finds the address at which the application listens on each port. With `--preserve-source-address` that must be the address of
/// the machine: from loopback, no reply can go to a caller's address.
async fn find_application(
    proxy: &mut JoinedProxy,
    file: Option<&DataplaneFile>,
    previous: Option<&PreviousJoin>,
) -> Result<()> {
    let preserves_source = proxy.flags.preserve_source_address;
    let mut candidates = [Some(Ipv4Addr::LOCALHOST.into()), Some(Ipv6Addr::LOCALHOST.into()), None::<IpAddr>];
    if preserves_source {
        candidates.rotate_right(1);
        proxy.service_address = None;
        proxy.other_service_addresses.clear();
    }
    let ports: Vec<_> = LocalDataplane::build(proxy, file)?.list_inbounds().map(|(_, it)| it.port()).collect();
    for port in ports {
        for candidate in candidates {
            let socket = SocketAddr::new(candidate.unwrap_or(proxy.address), port);
            if previous.is_some_and(|previous| previous.sockets.contains(&socket))
                || !network::is_listening(socket).await
            {
                continue;
            }
            ensure!(
                !preserves_source || candidate.is_none(),
                "--preserve-source-address: the application listens only on {socket}; let it listen on {} too",
                SocketAddr::new(proxy.address, port)
            );
            proxy.other_service_addresses.insert(port, candidate);
            break;
        }
    }
    proxy.other_service_addresses.retain(|_, address| *address != proxy.service_address);
    Ok(())
}

/// Checks that the ports of the proxy are free or those of `running`, which it replaces. Chooses the ports that no flag
/// names, and returns their reservations.
fn claim_ports(
    flags: &JoinFlags,
    dataplane: &LocalDataplane,
    proxy: &mut JoinedProxy,
    running: Option<&PreviousJoin>,
) -> Result<Vec<UnixDatagram>> {
    let mut own = BTreeSet::new();
    if let Some(running) = running {
        own.extend(running.sockets.iter().map(SocketAddr::port));
        own.extend([running.proxy.admin_port, running.proxy.readiness_port]);
    }
    let mut sockets = dataplane.list_sockets(proxy);
    sockets.extend(flags.readiness_port.map(|port| (local(port.get()), "--readiness-port")));
    for (socket, flag) in sockets.iter().filter(|(socket, _)| !own.contains(&socket.port())) {
        let remedy = match dataplane.list_inbounds().any(|(_, application)| application.port() == socket.port()) {
            true => "add --transparent-proxy, or let the application listen only on 127.0.0.1",
            false => "free the port or choose another",
        };
        TcpListener::bind(socket).with_context(|| format!("{flag}: the proxy cannot listen on {socket}; {remedy}"))?;
    }
    let mut taken: BTreeSet<_> = sockets.iter().map(|(socket, _)| socket.port()).collect();
    taken.extend(dataplane.list_declared_ports());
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

/// Checks that other machines can reach the application only through the proxy. The sockets of `running` are not the
/// application's.
async fn check_no_direct_access(
    proxy: &JoinedProxy,
    dataplane: &LocalDataplane,
    running: Option<&PreviousJoin>,
) -> Result<()> {
    for (_, application) in dataplane.list_inbounds() {
        let exposed = network::list_exposed(application, proxy.address).await;
        if let Some(socket) = exposed.iter().find(|it| running.is_none_or(|running| !running.sockets.contains(it))) {
            bail!(
                "the application listens on {socket}, so other machines could call it without mTLS and permissions. Let it \
                 listen only on 127.0.0.1, or add --transparent-proxy, which protects that port. If a firewall closes the \
                 port, or it has to stay open, add --allow-direct-access"
            );
        }
    }
    Ok(())
}

/// Checks that the programs which the proxy needs work, and that its user can run them.
async fn check_programs(proxy: &JoinedProxy, user: Option<&User>) -> Result<()> {
    let version = binary::version(&proxy.envoy).await?;
    ensure!(!version.is_outdated(), "Envoy {} is older than kuma-dp supports: upgrade Envoy", version.version);
    if proxy.flags.preserve_source_address {
        iptables::find_ip()?;
    }
    let mut programs = vec![(std::env::current_exe()?, "version"), (proxy.envoy.clone(), "--version")];
    if proxy.has_replica() {
        let program = binary::find_replica().map_err(|error| anyhow::anyhow!("{error}, or join with --no-replica"))?;
        programs.push((program, "version"));
    }
    let Some(user) = user else { return Ok(()) };
    for (program, argument) in programs {
        run_program(Command::new(&program).arg(argument).uid(user.uid.as_raw()).gid(user.gid.as_raw())).with_context(
            || format!("the user {} cannot run {}; install it in /usr/local/bin", user.name, program.display()),
        )?;
    }
    Ok(())
}
