//! `install transparent-proxy-validator`: checks that connections are redirected.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use socket2::{Domain, Socket, Type};
use transparent_proxy::FamilyMode;

use super::ValidatorFlags;

const ATTEMPTS: usize = 10;
const PAUSE: Duration = Duration::from_secs(1);
const DIAL_TIMEOUT: Duration = Duration::from_millis(50);
/// A port on which nothing listens. Only redirection can lead to an answer.
const UNUSED_PORT: u16 = 20_599;

/// Checks that a connection to another port arrives at the port of the proxy.
///
/// # Errors
/// If it does not.
pub(crate) fn validate(flags: &ValidatorFlags) -> Result<()> {
    let (families, port) = flags.settle(super::install::read)?;
    super::node_network::refuse(None)?;
    check(Ipv4Addr::LOCALHOST.into(), transparent_proxy::proxy_source(false), port)?;
    match families {
        FamilyMode::Ipv4 => {}
        FamilyMode::Dualstack if iptables::has_ipv6() => {
            check(Ipv6Addr::LOCALHOST.into(), transparent_proxy::proxy_source(true), port)?;
        }
        FamilyMode::Dualstack => println!("there is no IPv6 address, IPv6 is not checked"),
    }
    println!("validation passed");
    Ok(())
}

fn check(server: IpAddr, target: IpAddr, port: u16) -> Result<()> {
    let _listener = TcpListener::bind((server, port)).context("validation failed: could not start the server")?;
    for attempt in 1..=ATTEMPTS {
        if connect(server, target).is_ok() {
            return Ok(());
        }
        if attempt < ATTEMPTS {
            std::thread::sleep(PAUSE);
        }
    }
    bail!(
        "validation failed: client failed to connect to the verification server after retries - most likely the transparent proxy is not established correctly, please check CNI logs. If this Pod started before the CNI plugin was ready on its node, delete the Pod"
    )
}

/// Connects from the address of the server. By itself the kernel would take the one that the proxy uses for its workload,
/// whose connections are not redirected.
fn connect(from: IpAddr, target: IpAddr) -> std::io::Result<()> {
    let socket = Socket::new(Domain::for_address(SocketAddr::new(from, 0)), Type::STREAM, None)?;
    socket.bind(&SocketAddr::new(from, 0).into())?;
    socket.connect_timeout(&SocketAddr::new(target, UNUSED_PORT).into(), DIAL_TIMEOUT)
}
