//! Distinguishes a proxy that has stopped from a proxy that may only have lost its connection. A stop notice is not always
//! available: Kuma's `kuma-dp` does not send one, and neither does a process that crashes.

use std::error::Error;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use model::kinds::dataplane::{Dataplane, ListenerState};
use tokio::net::TcpStream;
use tonic::Status;

/// The timeout for probing a proxy's port. Only a refused connection proves that the proxy has stopped. A timeout may be caused
/// by a firewall, so the proxy then counts only as offline.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// How the stream of a proxy ended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Departure {
    /// The address from which the proxy had connected.
    pub(crate) peer: Option<IpAddr>,
    /// Whether the client closed the connection, as the kernel does for a process that exits. A reset or a timeout does not
    /// count.
    pub(crate) is_closed_by_peer: bool,
}

impl Departure {
    /// Whether it is certain that the proxy no longer answers calls. That is the case if the Dataplane has no ready port, or if
    /// the proxy's machine has closed the stream and refuses connections to the ready port. The port is probed only at the
    /// address that the stream came from, so that a proxy cannot make the control plane connect to other machines.
    pub(crate) async fn has_stopped(self, dataplane: &Dataplane) -> bool {
        // A client-only proxy has no port to probe, so it counts as stopped only if it has closed the connection. Otherwise the
        // proxy may still be calling other services, and a CA rotation must still wait for the proxy.
        if dataplane.inbounds().is_empty() && dataplane.listeners().is_empty() {
            return self.is_closed_by_peer;
        }
        let Some((address, port)) = ready_port(dataplane) else { return true };
        let (Some(peer), Ok(address), Ok(port)) = (self.peer, address.parse::<IpAddr>(), u16::try_from(port)) else {
            return false;
        };
        if !self.is_closed_by_peer || address != peer && !(address.is_loopback() && peer.is_loopback()) {
            return false;
        }
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(SocketAddr::new(address, port))).await;
        matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
    }
}

fn ready_port(dataplane: &Dataplane) -> Option<(&str, u32)> {
    let networking = dataplane.networking.as_ref()?;
    let inbound = networking.inbound.iter().find(|inbound| inbound.is_ready());
    let listener = networking.listeners.iter().find(|listener| listener.state == ListenerState::Ready);
    (inbound.map(|it| (networking.inbound_address(it), it.port)))
        .or_else(|| listener.map(|it| (networking.listener_address(it), it.port)))
}

/// Whether a stream failed because the peer closed its connection in an orderly way.
pub(crate) fn is_end_of_file(status: &Status) -> bool {
    let mut causes = std::iter::successors(status.source(), |cause| (*cause).source());
    let io = causes.find_map(|cause| {
        cause.downcast_ref::<std::io::Error>().or_else(|| cause.downcast_ref::<h2::Error>()?.get_io())
    });
    io.is_some_and(|error| matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_proxy_has_stopped_only_if_it_said_so_or_its_machine_does() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let open = listener.local_addr().unwrap().port();
        let closed = 1;
        for (case, state, port, peer, is_closed_by_peer, expected) in [
            ("stop notice", "NotReady", open, "192.0.2.1", false, true),
            ("exit", "Ready", closed, "127.0.0.1", true, true),
            ("locked out", "Ready", open, "127.0.0.1", true, false),
            ("a firewall rejects everything", "Ready", closed, "127.0.0.1", false, false),
            ("behind a load balancer", "Ready", closed, "192.0.2.1", true, false),
        ] {
            let spec = json!({"networking": {"address": "127.0.0.1", "inbound": [{"port": port, "state": state}]}});
            let departure = Departure { peer: peer.parse().ok(), is_closed_by_peer };
            assert_eq!(departure.has_stopped(&serde_json::from_value(spec).unwrap()).await, expected, "{case}");
        }
    }
}
