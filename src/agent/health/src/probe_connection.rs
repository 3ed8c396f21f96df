//! Connections for probes. Anonymous clients can repeat a probe, and must not use up the local ports of the Pod.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::Semaphore;

/// A connection that we close keeps its local port for this long (`TIME_WAIT` of Linux).
const PORT_KEPT: Duration = Duration::from_secs(60);
/// At most this many ports are kept in this way. Further connections end with a reset, which keeps none but which some workloads log.
const KEPT_PORTS_MAX: usize = 512;

/// Opens connections to the workload.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    /// The address of the workload.
    pub(crate) address: IpAddr,
    /// Whether connections come from the source address that is not redirected.
    binds_source: bool,
    kept_ports: Arc<Semaphore>,
}

impl Dialer {
    pub(crate) fn new(address: IpAddr) -> Self {
        Self { address, binds_source: true, kept_ports: Arc::new(Semaphore::new(KEPT_PORTS_MAX)) }
    }

    /// For a workload whose connections are not redirected.
    pub(crate) fn direct(address: IpAddr) -> Self {
        Self { binds_source: false, ..Self::new(address) }
    }

    pub(crate) async fn connect(&self, port: u16) -> io::Result<Connection> {
        let workload = SocketAddr::new(self.address, port);
        let source = transparent_proxy::proxy_source(workload.is_ipv6());
        let socket = if workload.is_ipv6() { TcpSocket::new_v6()? } else { TcpSocket::new_v4()? };
        match Arc::clone(&self.kept_ports).try_acquire_owned() {
            Ok(port) => drop(tokio::spawn(tokio::time::sleep(PORT_KEPT).map(|()| drop(port)))),
            Err(_) => socket2::SockRef::from(&socket).set_linger(Some(Duration::ZERO))?,
        }
        if self.binds_source {
            socket.bind(SocketAddr::new(source, 0))?;
        }
        socket.connect(workload).await.map(Connection)
    }
}

/// A connection that ends only when it is dropped. After a shutdown, its port would be kept in spite of the reset.
pub(crate) struct Connection(TcpStream);

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_flood_of_probes_keeps_few_ports() {
        let workload = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dialer = Dialer::new(std::net::Ipv4Addr::LOCALHOST.into());
        let address = workload.local_addr().unwrap();
        for probe in 0..KEPT_PORTS_MAX + 2 {
            let mut connection = dialer.connect(address.port()).await.unwrap();
            let (mut accepted, _) = workload.accept().await.unwrap();
            connection.shutdown().await.unwrap();
            drop(connection);
            let end = accepted.read(&mut [0]).await.map_err(|error| error.kind());
            assert_eq!(
                end,
                if probe < KEPT_PORTS_MAX { Ok(0) } else { Err(io::ErrorKind::ConnectionReset) },
                "{probe}"
            );
        }
    }
}
