//! Binds ports. Clients of `localhost` try both `::1` and `127.0.0.1`. If a server left one of them free, another user of
//! the machine could listen there and get their tokens.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

/// Connections that wait to be accepted. The kernel lowers it to `net.core.somaxconn`.
const BACKLOG: u32 = 4096;

/// Listens on an address. `0.0.0.0` and `::` both mean all interfaces, with IPv6 if the machine has it.
///
/// # Errors
/// If the address is in use, or not one of this machine.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let ip = address.ip();
    let port = address.port();
    let socket = match bind(if ip.is_unspecified() { Ipv6Addr::UNSPECIFIED.into() } else { ip }, port) {
        Err(error) if ip.is_unspecified() && is_family_missing(&error) => bind(Ipv4Addr::UNSPECIFIED.into(), port)?,
        bound => bound?,
    };
    socket.listen(BACKLOG)
}

/// For a server on one loopback address: occupies its port on the other one, where connections are refused.
///
/// # Errors
/// If the port is in use there.
pub fn hold_other_loopback(address: SocketAddr) -> io::Result<Option<TcpSocket>> {
    let other = match address.ip() {
        IpAddr::V4(Ipv4Addr::LOCALHOST) => Ipv6Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::LOCALHOST) => Ipv4Addr::LOCALHOST.into(),
        _ => return Ok(None),
    };
    match bind(other, address.port()) {
        Ok(socket) => socket.set_reuseaddr(false).map(|()| Some(socket)),
        Err(error) if is_family_missing(&error) => Ok(None),
        Err(error) => Err(io::Error::new(error.kind(), format!("on {other}, which is also localhost: {error}"))),
    }
}

fn bind(ip: IpAddr, port: u16) -> io::Result<TcpSocket> {
    let socket = if ip.is_ipv6() { TcpSocket::new_v6()? } else { TcpSocket::new_v4()? };
    if ip.is_ipv6() {
        SockRef::from(&socket).set_only_v6(false)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(SocketAddr::new(ip, port))?;
    Ok(socket)
}

fn is_family_missing(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(nix::libc::EAFNOSUPPORT | nix::libc::EADDRNOTAVAIL))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn nobody_else_listens_on_a_port_of_localhost() {
        for address in ["0.0.0.0:0", "[::]:0", "127.0.0.1:0"] {
            let listener = listen(address.parse().unwrap()).unwrap();
            let bound = listener.local_addr().unwrap();
            let _held = hold_other_loopback(bound).unwrap();
            for other in ["127.0.0.1", "::1"] {
                assert!(TcpListener::bind((other, bound.port())).await.is_err(), "{address} leaves {other} free");
            }
            tokio::net::TcpStream::connect(("127.0.0.1", bound.port())).await.unwrap();
        }
    }
}
