//! Lists the sockets of this network namespace, which every user may do. The messages are those of `sock_diag(7)`. Unlike
//! `/proc/net/tcp`, the list of listeners stays cheap on a machine with many connections.

use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::path::Path;

use nix::libc;
use socket2::{Socket, Type};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// The size of `nlmsghdr`.
const HEADER_LEN: usize = 16;
/// The size of `inet_diag_req_v2`.
const REQUEST_LEN: usize = 56;
/// The size of `inet_diag_msg`, which attributes follow.
const ENTRY_LEN: usize = 72;
/// The kernel sends at most this much at once.
const DATAGRAM_LEN_MAX: usize = 32 << 10;
const INET_DIAG_INFO: u16 = 2;
const INET_DIAG_SKV6ONLY: u16 = 11;
/// The state of a socket whose peer has closed its side.
const TCP_CLOSE_WAIT: u8 = 8;
/// The states `TCP_ESTABLISHED` and `TCP_LISTEN`, as bit masks.
const CONNECTED: u32 = 1 << 1;
const LISTENING: u32 = 1 << 10;

/// One socket. IPv4 addresses in IPv6 sockets are converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketEntry {
    /// The local address.
    pub local: SocketAddr,
    /// The remote address; unspecified for a listener.
    pub peer: SocketAddr,
    /// The user who owns it.
    pub uid: u32,
    /// The number in the link `socket:[INODE]` under `/proc/PID/fd`.
    pub inode: u32,
    /// Only from [`list_transfers`], and only since Linux 4.1.
    pub transfer: Option<SocketTransfer>,
    is_v6_only: bool,
}

/// The data that a TCP socket has sent and received, from `tcp_info`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketTransfer {
    /// The bytes that the peer has acknowledged. The opening side counts its SYN as one.
    pub sent_bytes: u64,
    /// The bytes that have arrived.
    pub received_bytes: u64,
    /// The time since data was last sent, or else since the connection was opened.
    pub last_sent_ms: u32,
    /// The same for received data.
    pub last_received_ms: u32,
    /// Whether the peer has closed its side. Its FIN counts as a received byte.
    pub has_peer_closed: bool,
}

impl SocketEntry {
    /// Whether this listener gets the connections to a local address.
    pub fn accepts(&self, address: SocketAddr) -> bool {
        let has_family = if address.is_ipv4() { !self.is_v6_only } else { self.local.is_ipv6() };
        let has_ip = self.local.ip() == address.ip() || self.local.ip().is_unspecified() && has_family;
        has_ip && self.local.port() == address.port()
    }
}

/// The listening TCP sockets.
///
/// # Errors
/// If the kernel lacks `inet_diag`.
pub fn list_listeners() -> io::Result<Vec<SocketEntry>> {
    list(libc::IPPROTO_TCP, LISTENING, 0, 0)
}

/// The established TCP connections with this local port.
///
/// # Errors
/// If the kernel lacks `inet_diag`.
pub fn list_connections(port: u16) -> io::Result<Vec<SocketEntry>> {
    list(libc::IPPROTO_TCP, CONNECTED, port, 0)
}

/// All TCP connections that are established or that only the peer has closed, with their transfers.
///
/// # Errors
/// If the kernel lacks `inet_diag`.
pub fn list_transfers() -> io::Result<Vec<SocketEntry>> {
    list(libc::IPPROTO_TCP, CONNECTED | 1 << TCP_CLOSE_WAIT, 0, 1 << (INET_DIAG_INFO - 1))
}

/// The connected UDP sockets with this local port.
///
/// # Errors
/// If the kernel lacks `udp_diag`.
pub fn list_connected_udp(port: u16) -> io::Result<Vec<SocketEntry>> {
    list(libc::IPPROTO_UDP, CONNECTED, port, 0)
}

/// What waits in a Unix socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnixQueue {
    /// The connections that a listener has not accepted.
    Connections(u32),
    /// The bytes that have not been read from an accepted connection.
    Bytes { inode: u32, len: u32 },
}

/// The queues of the listener at this path, and of the connections that it has accepted.
///
/// # Errors
/// If the kernel lacks `unix_diag`.
pub fn list_unix_queues(path: &Path) -> io::Result<Vec<UnixQueue>> {
    /// The size of `unix_diag_msg`, which attributes follow.
    const UNIX_ENTRY_LEN: usize = 16;
    const SHOW_NAME_AND_QUEUES: u32 = 0x11;
    const UNIX_DIAG_NAME: u16 = 0;
    const UNIX_DIAG_RQLEN: u16 = 4;
    let mut request = [0; 24];
    request[0] = libc::AF_UNIX as u8;
    request[4..8].copy_from_slice(&(CONNECTED | LISTENING).to_ne_bytes());
    request[12..16].copy_from_slice(&SHOW_NAME_AND_QUEUES.to_ne_bytes());
    dump(&request, |message| {
        let attributes = message.get(UNIX_ENTRY_LEN..)?;
        let name = find_attribute(attributes, UNIX_DIAG_NAME)?;
        let len = u32::from_ne_bytes(field(find_attribute(attributes, UNIX_DIAG_RQLEN)?, 0)?);
        let inode = u32::from_ne_bytes(field(message, 4)?);
        let is_listener = u32::from(*message.get(2)?) == LISTENING.ilog2();
        let queue = if is_listener { UnixQueue::Connections(len) } else { UnixQueue::Bytes { inode, len } };
        (name.strip_suffix(b"\0").unwrap_or(name) == path.as_os_str().as_encoded_bytes()).then_some(queue)
    })
}

/// Port 0 stands for all. `extensions` is the bit mask of the optional attributes that are wanted.
fn list(protocol: i32, states: u32, port: u16, extensions: u8) -> io::Result<Vec<SocketEntry>> {
    let mut entries = Vec::new();
    for family in [libc::AF_INET, libc::AF_INET6] {
        let mut request = [0; REQUEST_LEN];
        request[..3].copy_from_slice(&[family as u8, protocol as u8, extensions]);
        request[4..8].copy_from_slice(&states.to_ne_bytes());
        request[8..10].copy_from_slice(&port.to_be_bytes());
        entries.extend(dump(&request, read_entry)?);
    }
    Ok(entries)
}

/// Sends a request, and reads each socket in the response. The kernel prepares each datagram during the previous system call, so this
/// never waits.
fn dump<T>(request: &[u8], read: impl Fn(&[u8]) -> Option<T>) -> io::Result<Vec<T>> {
    let mut socket =
        Socket::new(libc::AF_NETLINK.into(), Type::DGRAM.nonblocking(), Some(libc::NETLINK_SOCK_DIAG.into()))?;
    let mut header = [0; HEADER_LEN];
    header[..4].copy_from_slice(&((HEADER_LEN + request.len()) as u32).to_ne_bytes());
    header[4..6].copy_from_slice(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    header[6..8].copy_from_slice(&((libc::NLM_F_REQUEST | libc::NLM_F_DUMP) as u16).to_ne_bytes());
    socket.send(&[&header, request].concat())?;
    let mut datagram = vec![0; DATAGRAM_LEN_MAX];
    let mut entries = Vec::new();
    loop {
        let len = socket.read(&mut datagram)?;
        if !read_datagram(&datagram[..len], |message| entries.extend(read(message)))? {
            return Ok(entries);
        }
    }
}

/// Visits the sockets in a datagram. Returns whether more datagrams follow.
fn read_datagram(mut rest: &[u8], mut visit: impl FnMut(&[u8])) -> io::Result<bool> {
    while let (Some(len), Some(kind)) = (field(rest, 0).map(u32::from_ne_bytes), field(rest, 4).map(u16::from_ne_bytes))
    {
        let message = rest.get(HEADER_LEN..len as usize).ok_or(io::ErrorKind::InvalidData)?;
        if kind != SOCK_DIAG_BY_FAMILY {
            // `NLMSG_DONE` and `NLMSG_ERROR` both start with a negative error number.
            let errno = field(message, 0).map_or(0, i32::from_ne_bytes);
            return if errno == 0 { Ok(false) } else { Err(io::Error::from_raw_os_error(-errno)) };
        }
        visit(message);
        rest = rest.get((len as usize).next_multiple_of(4)..).unwrap_or_default();
    }
    Ok(true)
}

/// Reads an `inet_diag_msg`.
fn read_entry(message: &[u8]) -> Option<SocketEntry> {
    let is_ipv4 = i32::from(*message.first()?) == libc::AF_INET;
    let number = |at| field(message, at).map(u32::from_ne_bytes);
    let address = |port_at, ip_at| {
        let ip = if is_ipv4 { field::<4>(message, ip_at)?.into() } else { IpAddr::from(field::<16>(message, ip_at)?) };
        let port = u16::from_be_bytes(field(message, port_at)?);
        Some(match ip.to_canonical() {
            IpAddr::V6(ip) if ip.is_unicast_link_local() => SocketAddrV6::new(ip, port, 0, number(40)?).into(),
            ip => SocketAddr::new(ip, port),
        })
    };
    let attributes = message.get(ENTRY_LEN..)?;
    Some(SocketEntry {
        local: address(4, 8)?,
        peer: address(6, 24)?,
        uid: number(64)?,
        inode: number(68)?,
        transfer: find_attribute(attributes, INET_DIAG_INFO).and_then(read_transfer),
        is_v6_only: find_attribute(attributes, INET_DIAG_SKV6ONLY) == Some(&[1]),
    })
}

/// Reads a `tcp_info`.
fn read_transfer(info: &[u8]) -> Option<SocketTransfer> {
    Some(SocketTransfer {
        has_peer_closed: info.first() == Some(&TCP_CLOSE_WAIT),
        last_sent_ms: u32::from_ne_bytes(field(info, 44)?),
        last_received_ms: u32::from_ne_bytes(field(info, 52)?),
        sent_bytes: u64::from_ne_bytes(field(info, 120)?),
        received_bytes: u64::from_ne_bytes(field(info, 128)?),
    })
}

fn find_attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let len = usize::from(u16::from_ne_bytes(field(attributes, 0)?));
        let value = attributes.get(4..len)?;
        if u16::from_ne_bytes(field(attributes, 2)?) == wanted {
            return Some(value);
        }
        attributes = attributes.get(len.next_multiple_of(4)..)?;
    }
}

fn field<const LEN: usize>(bytes: &[u8], offset: usize) -> Option<[u8; LEN]> {
    bytes.get(offset..)?.first_chunk().copied()
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    use socket2::Domain;

    use super::*;

    #[test]
    fn a_listener_accepts_what_the_kernel_delivers_to_it() {
        for (bound, is_v6_only) in [("0.0.0.0:0", false), ("127.0.0.2:0", false), ("[::]:0", false), ("[::]:0", true)] {
            let bound: SocketAddr = bound.parse().unwrap();
            let socket = Socket::new(Domain::for_address(bound), Type::STREAM, None).unwrap();
            if bound.is_ipv6() {
                socket.set_only_v6(is_v6_only).unwrap();
            }
            socket.bind(&bound.into()).unwrap();
            socket.listen(8).unwrap();
            let port = socket.local_addr().unwrap().as_socket().unwrap().port();
            for ip in ["127.0.0.1", "127.0.0.2", "::1"] {
                let address = SocketAddr::new(ip.parse().unwrap(), port);
                let is_listed = list_listeners().unwrap().iter().any(|listener| listener.accepts(address));
                assert_eq!(is_listed, TcpStream::connect(address).is_ok(), "{bound} {is_v6_only} {ip}");
            }
        }
    }

    #[test]
    fn a_transfer_has_the_bytes_of_both_directions() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, address) = listener.accept().unwrap();
        server.write_all(b"hello").unwrap();
        client.read_exact(&mut [0; 5]).unwrap();
        client.write_all(b"bye").unwrap();
        server.read_exact(&mut [0; 3]).unwrap();
        // The kernel gives the same port to clients of different servers.
        let is_server = |entry: &SocketEntry| (entry.local, entry.peer) == (server.local_addr().unwrap(), address);
        let transfer = list_transfers().unwrap().into_iter().find(is_server).unwrap().transfer.unwrap();
        assert_eq!((transfer.sent_bytes, transfer.received_bytes), (5, 3));
        assert!(transfer.last_received_ms <= transfer.last_sent_ms, "{transfer:?}");
    }

    #[test]
    fn a_long_list_of_connections_is_complete() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let _open: Vec<_> =
            (0..400).map(|_| (TcpStream::connect(address).unwrap(), listener.accept().unwrap())).collect();
        let listed = list_connections(address.port()).unwrap();
        assert_eq!(listed.iter().filter(|entry| entry.local == address).count(), 400);
        assert_eq!(listed[0].uid, nix::unistd::geteuid().as_raw());
    }
}
