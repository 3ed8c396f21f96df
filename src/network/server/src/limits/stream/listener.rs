//! Accepts TCP connections through a gate.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};

use super::LimitedStream;
use crate::limits::gate::Gate;
use crate::limits::log_limit::LogLimit;

/// Pause after a connection could not be accepted, for example because no file descriptor is left.
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// What the kernel buffers for a client that does not read. Data in flight is not limited.
const UNSENT_BYTES_MAX: u32 = 64 << 10;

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
        // Accepted connections inherit this. Some sandboxed kernels lack the option.
        if let Err(error) = SockRef::from(&tcp).set_tcp_notsent_lowat(UNSENT_BYTES_MAX) {
            tracing::debug!(%error, "could not set TCP_NOTSENT_LOWAT");
        }
        Ok(Self { tcp, gate, warnings: LogLimit::once_a_minute() })
    }

    /// # Errors
    /// The error of the operating system.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }

    /// The next connection that the gate admits, and the address of its client. Others are reset. Cancel-safe.
    pub async fn accept(&self) -> (LimitedStream<TcpStream>, SocketAddr) {
        loop {
            self.gate.until_few_are_closing().await;
            match self.tcp.accept().await {
                Ok((stream, peer)) => {
                    let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
                    match self.gate.client(peer.ip()) {
                        Some(client) => return (LimitedStream::new(stream, client, reset_on_drop), peer),
                        None => reset_on_drop(&stream),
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

/// Without a reset, the kernel keeps unsent data for minutes after the socket is closed.
fn reset_on_drop(stream: &TcpStream) {
    if let Err(error) = SockRef::from(stream).set_linger(Some(Duration::ZERO)) {
        tracing::debug!(%error, "could not set SO_LINGER");
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::Interest;
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::limits::GateLimits;
    use crate::limits::gate::{CLOSING_MAX, CLOSING_WAIT};

    async fn with_one_connection() -> (LimitedListener, SocketAddr) {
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
    async fn evicted_and_refused_connections_are_reset() {
        let (listener, address) = with_one_connection().await;
        let connect = async || TcpStream::connect(address).await.unwrap();
        let [evicted, _authenticated, refused] = [connect().await, connect().await, connect().await];
        let second = listener.accept().await;
        let (third, _) = listener.accept().await;
        drop(second);
        third.client().authenticated();
        tokio::spawn(async move { listener.accept().await });
        assert_eq!([is_reset(&evicted).await, is_reset(&refused).await], [true; 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn connections_are_not_accepted_faster_than_evicted_ones_close() {
        for closes in [false, true] {
            let (listener, address) = with_one_connection().await;
            let mut open: Vec<_> = (0..=CLOSING_MAX).map(|_| listener.gate.admit((), address.ip())).collect();
            let _client = std::net::TcpStream::connect(address).unwrap();
            let started = Instant::now();
            tokio::join!(listener.accept(), async { closes.then(|| open.clear()) });
            assert_eq!(started.elapsed() < CLOSING_WAIT, closes);
        }
    }
}
