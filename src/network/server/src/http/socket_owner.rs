//! Asks the kernel which local user has opened a connection. The messages are those of `sock_diag(7)`.

use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};

use nix::libc;
use socket2::{Socket, Type};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// The size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_LEN: u32 = 72;
const TCP_LISTEN: u8 = 10;
/// Offsets in `nlmsghdr`, followed by `inet_diag_msg`.
const TYPE_AT: usize = 4;
const STATE_AT: usize = 17;
const UID_AT: usize = 80;
const INODE_AT: usize = 84;

/// Whether the client of a connection runs on this machine, as root or as the user of this process.
pub(super) fn is_owner_trusted(client: SocketAddr, server: SocketAddr) -> bool {
    client.ip().to_canonical().is_loopback()
        && find_owner(client, server)
            .inspect_err(|error| tracing::debug!(%client, %error, "could not find the user of a local connection"))
            .is_ok_and(|uid| uid == Some(0) || uid == Some(nix::unistd::geteuid().as_raw()))
}

/// The user ID; `None` if the client has closed its socket.
fn find_owner(client: SocketAddr, server: SocketAddr) -> io::Result<Option<u32>> {
    // The kernel has answered when `send` returns.
    let mut socket =
        Socket::new(libc::AF_NETLINK.into(), Type::DGRAM.nonblocking(), Some(libc::NETLINK_SOCK_DIAG.into()))?;
    socket.send(&encode_request(client, server))?;
    let mut response = [0; 256];
    let len = socket.read(&mut response)?;
    Ok(decode_owner(&response[..len]))
}

fn encode_request(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    let encode_ip = |address: SocketAddr| match address.ip().to_canonical() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let family = if client.ip().to_canonical().is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let sequence_and_pid = [0; 8];
    let all_states = [0xff; 4];
    let any_interface = [0; 4];
    let no_cookie = [0xff; 8];
    [
        &REQUEST_LEN.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(libc::NLM_F_REQUEST as u16).to_ne_bytes(),
        &sequence_and_pid,
        &[family as u8, libc::IPPROTO_TCP as u8, 0, 0],
        &all_states,
        &client.port().to_be_bytes(),
        &server.port().to_be_bytes(),
        &encode_ip(client),
        &encode_ip(server),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

fn decode_owner(response: &[u8]) -> Option<u32> {
    let read_u32 = |at: usize| response.get(at..)?.first_chunk().copied().map(u32::from_ne_bytes);
    let is_found = response.get(TYPE_AT..)?.starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    // A closed socket has no inode, and may be reported as root's. Without any, the kernel answers with a listener on its port.
    let is_open = read_u32(INODE_AT)? != 0 && response[STATE_AT] != TCP_LISTEN;
    read_u32(UID_AT).filter(|_| is_found && is_open)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_an_open_connection_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let stream = TcpStream::connect(server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        assert_eq!(find_owner(client, server).unwrap(), Some(nix::unistd::geteuid().as_raw()));
        drop(stream);
        assert_eq!(find_owner(client, server).unwrap(), None);
        assert_eq!(find_owner(server, "127.0.0.1:1".parse().unwrap()).unwrap(), None, "that is the listener");
    }
}
