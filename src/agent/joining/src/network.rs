//! Finds the address of the machine, its application and free ports.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self as unix, UnixDatagram};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::join_all;
use machine::{is_own_address, source_for};
use server::socket_table::list_listeners;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

/// Allows for one lost SYN. An address that takes longer counts as silent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A documentation address (RFC 5737), to which the default route leads. Nothing is sent to it.
const ELSEWHERE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// The source address of the route to the control plane, whose addresses are `host:port`.
pub(crate) async fn own_address(control_plane: &[String]) -> Result<IpAddr> {
    let resolved = join_all(control_plane.iter().map(lookup_host)).await;
    let mut targets: Vec<_> = resolved.into_iter().flatten().flatten().collect();
    // IPv4 first, because the preferred IPv6 address of a machine is often temporary.
    targets.sort_by_key(SocketAddr::is_ipv6);
    let answers = join_all(targets.iter().map(|target| accepts(*target))).await;
    let usable = targets.iter().zip(&answers).filter(|(_, answered)| **answered || !answers.contains(&true));
    let source = usable.filter_map(|(target, _)| source_for(*target)).min_by_key(IpAddr::is_loopback);
    let source = source.with_context(|| {
        format!("the control plane is unreachable: check the DNS names and routes for {}", control_plane.join(", "))
    })?;
    // The control plane runs on this machine, but callers may not.
    Ok(source_for((ELSEWHERE, 1).into()).filter(|_| source.is_loopback()).unwrap_or(source))
}

/// Whether a program on this machine listens there. A connection would count as a failed login for some databases.
pub(crate) async fn is_listening(address: SocketAddr) -> bool {
    match list_listeners().ok().filter(|_| is_own_address(address.ip())) {
        Some(listeners) => listeners.iter().any(|listener| listener.accepts(address)),
        None => accepts(address).await,
    }
}

/// The sockets at which other machines can reach the port of a local application. `own_address` is that of this machine.
pub(crate) async fn list_exposed(application: SocketAddr, own_address: IpAddr) -> BTreeSet<SocketAddr> {
    if !is_own_address(application.ip()) {
        return BTreeSet::new();
    }
    let direct = SocketAddr::new(own_address, application.port());
    let mut sockets = match list_listeners() {
        Ok(listeners) => listeners.iter().map(|listener| listener.local).collect(),
        Err(_) => BTreeSet::from_iter(accepts(direct).await.then_some(direct)),
    };
    sockets.retain(|socket| socket.port() == application.port() && !socket.ip().is_loopback());
    sockets
}

/// Whether something accepts connections there.
async fn accepts(address: SocketAddr) -> bool {
    matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_)))
}

/// Keeps other `join` commands from choosing a port that the proxy has not bound yet, until the result is dropped.
/// `None` if one of them has chosen it.
pub(crate) fn reserve(port: u16) -> Option<UnixDatagram> {
    UnixDatagram::bind_addr(&unix::SocketAddr::from_abstract_name(format!("kuma-dp/port/{port}")).ok()?).ok()
}
