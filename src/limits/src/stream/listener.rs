//! Accepts TCP connections through a gate.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpListener;

use super::LimitedStream;
use super::socket::{ClientSocket, discard_unsent};
use crate::gate::Gate;
use crate::log_limit::LogLimit;

/// Pause after a connection could not be accepted, for example because no file descriptor is left.
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// The size of the receive buffers of a server. It is fixed before a connection is accepted, because segments with gaps make the kernel
/// enlarge a buffer although nothing can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReceiveBuffers {
    /// 128 KiB, for many clients that send little.
    Small,
    /// 416 KiB, for zones and replicas. The usual `net.core.rmem_max` allows no more.
    Large,
}

/// A listening socket whose connections pass a [`Gate`].
#[derive(Debug)]
pub struct LimitedListener {
    tcp: TcpListener,
    gate: Gate,
    warnings: LogLimit,
}

impl LimitedListener {
    /// # Errors
    /// If the operating system refuses the size of the buffers.
    pub fn new(tcp: TcpListener, gate: Gate, buffers: ReceiveBuffers) -> io::Result<Self> {
        // The kernel doubles it, see `socket(7)`.
        SockRef::from(&tcp).set_recv_buffer_size(match buffers {
            ReceiveBuffers::Small => 64 << 10,
            ReceiveBuffers::Large => 208 << 10,
        })?;
        Ok(Self { tcp, gate, warnings: LogLimit::once_a_minute() })
    }

    /// # Errors
    /// The error of the operating system.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }

    /// The next connection that the gate admits, and the address of its client. Others are reset. Cancel-safe.
    pub async fn accept(&self) -> (LimitedStream<ClientSocket>, SocketAddr) {
        loop {
            self.gate.until_few_are_closing().await;
            match self.tcp.accept().await {
                Ok((stream, peer)) => {
                    let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
                    match self.gate.client(peer.ip()) {
                        Some(client) => return (LimitedStream::of_socket(stream, client), peer),
                        None => discard_unsent(&SockRef::from(&stream)),
                    }
                }
                Err(error) => {
                    if self.warnings.allows() {
                        tracing::warn!(server = self.gate.server(), %error, "could not accept a connection");
                    }
                    tokio::time::sleep(ERROR_PAUSE).await;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::Interest;
    use tokio::net::TcpStream;
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::GateLimits;
    use crate::gate::{CLOSING_MAX, CLOSING_WAIT};

    async fn with_one_place() -> (LimitedListener, SocketAddr) {
        let gate = Gate::new("test", GateLimits { connections: 1, ..GateLimits::default() });
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = tcp.local_addr().unwrap();
        (LimitedListener::new(tcp, gate, ReceiveBuffers::Small).unwrap(), address)
    }

    /// After a reset the kernel of the server keeps nothing.
    async fn is_reset(client: &TcpStream) -> bool {
        timeout(Duration::from_secs(10), client.ready(Interest::ERROR)).await.is_ok()
    }

    #[tokio::test]
    async fn the_kernel_keeps_no_socket_that_the_gate_does_not_count() {
        let (listener, address) = with_one_place().await;
        let connect = async || TcpStream::connect(address).await.unwrap();
        let [closed, displaced, _authenticated, refused] =
            [connect().await, connect().await, connect().await, connect().await];
        drop(listener.accept().await);
        let (second, (third, _)) = (listener.accept().await, listener.accept().await);
        drop(second);
        third.client().authenticated();
        tokio::spawn(async move { listener.accept().await });
        assert_eq!([is_reset(&closed).await, is_reset(&displaced).await, is_reset(&refused).await], [true; 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn connections_are_not_accepted_faster_than_displaced_ones_close() {
        for closes in [false, true] {
            let (listener, address) = with_one_place().await;
            let mut open: Vec<_> = (0..=CLOSING_MAX).map(|_| listener.gate.admit((), address.ip())).collect();
            let (_client, started) = (std::net::TcpStream::connect(address).unwrap(), Instant::now());
            tokio::join!(listener.accept(), async { closes.then(|| open.clear()) });
            assert_eq!(started.elapsed() < CLOSING_WAIT, closes);
        }
    }
}
