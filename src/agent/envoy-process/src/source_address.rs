//! Checks that `preserveSourceAddress` works, before Envoy starts. Otherwise the proxy would be ready, and all calls would fail.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use caps::Capability::CAP_NET_RAW;
use machine::{capabilities, source_for};
use serde_json::Value;
use socket2::{Domain, Socket, Type};

/// Documentation addresses (RFC 5737, RFC 3849) that stand for a caller.
const CALLER_V4: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 254);
const CALLER_V6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0xffff, 0, 0, 0, 0xfe);
/// The connection does not leave the kernel, so it succeeds at once or never.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const NO_CAPABILITY: &str = "preserveSourceAddress needs the capability NET_RAW. On Kubernetes, set the annotation \
    traffic.kuma.io/preserve-source-address, use the kuma-dp image of this release, and let nothing remove the capability from \
    the sidecar. With systemd, add CAP_NET_RAW to AmbientCapabilities and CapabilityBoundingSet";
const NO_RULES: &str = "preserveSourceAddress is set, but a connection from the address of a caller fails. Install the \
    iptables rules with the same setting, by the kumactl, kuma-init or CNI plugin of this release, and let the firewall accept \
    all sources on the loopback interface";

/// Enables the capability that Envoy needs, and connects to this machine as Envoy will.
///
/// # Errors
/// If the capability, the iptables rules or the route for replies are missing.
pub fn prepare(has_ipv6: bool) -> Result<()> {
    capabilities::pass_on(CAP_NET_RAW).context(NO_CAPABILITY)?;
    let ipv6 = has_ipv6.then_some(CALLER_V6.into());
    for caller in [IpAddr::from(CALLER_V4)].into_iter().chain(ipv6) {
        // Without a route to the caller, the kernel would send no reply.
        if let Some(own) = source_for((caller, 1).into()).filter(is_routed) {
            connect(caller, own).context(NO_RULES)?;
        }
    }
    Ok(())
}

/// Checks that the control plane knows the setting: it then repeats it in the bootstrap.
pub fn check_bootstrap(bootstrap: &Value) -> Result<()> {
    ensure!(
        bootstrap["node"]["metadata"]["transparentProxy"]["preserveSourceAddress"] == true,
        "the control plane does not support preserveSourceAddress: upgrade it, or remove the setting"
    );
    Ok(())
}

/// A machine without IPv6 can still have a default route, and a link-local address or one like `::6` for it.
fn is_routed(own: &IpAddr) -> bool {
    !matches!(own, IpAddr::V6(own) if own.is_unicast_link_local() || own.segments()[0] == 0)
}

fn connect(caller: IpAddr, own: IpAddr) -> std::io::Result<()> {
    let application = TcpListener::bind((own, 0))?;
    let source = SocketAddr::new(caller, 0);
    let socket = Socket::new(Domain::for_address(source), Type::STREAM, None)?;
    match caller {
        IpAddr::V4(_) => socket.set_ip_transparent_v4(true)?,
        IpAddr::V6(_) => socket.set_ip_transparent_v6(true)?,
    }
    socket.bind(&source.into())?;
    socket.connect_timeout(&application.local_addr()?.into(), CONNECT_TIMEOUT)
}
