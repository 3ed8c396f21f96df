//! Finds the name server to which an application sent a redirected query.
//!
//! For UDP, only root can ask conntrack for the original destination. But most resolvers connect their socket, and every user can
//! read its peer from the kernel's table of sockets.

use std::net::SocketAddr;

use server::socket_table::list_connected_udp;

/// The peer of the local UDP socket at `client`. `None` if it is not connected or on another machine, or the kernel does not tell.
pub(crate) fn peer_of(client: SocketAddr) -> Option<SocketAddr> {
    let sockets = list_connected_udp(client.port()).ok()?;
    sockets.iter().find(|socket| socket.local.ip() == client.ip()).map(|socket| socket.peer)
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;

    #[test]
    fn the_peer_of_a_connected_socket_is_found_in_each_family() {
        for (own, peer, expected) in [
            ("0.0.0.0:0", "127.0.0.9:53", "127.0.0.9:53"),
            ("[::]:0", "[::1]:53", "[::1]:53"),
            ("[::]:0", "[::ffff:127.0.0.9]:53", "127.0.0.9:53"),
        ] {
            let socket = UdpSocket::bind(own).unwrap();
            let port = socket.local_addr().unwrap().port();
            assert_eq!(peer_of(([127, 0, 0, 1], port).into()), None);
            socket.connect(peer).unwrap();
            let client = SocketAddr::new(socket.local_addr().unwrap().ip().to_canonical(), port);
            assert_eq!(peer_of(client), expected.parse().ok());
            assert_eq!(peer_of(([192, 0, 2, 1], port).into()), None, "a client on another machine");
        }
    }
}
