//! A TCP or TLS connection, for gRPC.

use std::io;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::addresses::{AddressList, Target};
use crate::error::{ConnectFailure, Unreachable};
use crate::race::{KEEPALIVE_INTERVAL, KEEPALIVE_PROBES, Reached, race};

/// A connection with or without TLS.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// Connects to the first address that completes the handshake.
///
/// # Errors
/// If none does.
pub async fn connect_stream(
    addresses: &AddressList,
    tls: Option<ClientConfig>,
) -> Result<Box<dyn ByteStream>, Unreachable> {
    StreamDialer::default().connect(addresses, tls).await
}

/// For a client that reconnects: a name keeps its last IP addresses while DNS fails.
#[derive(Debug, Default)]
pub struct StreamDialer {
    known: Vec<Target>,
}

impl StreamDialer {
    /// Like [`connect_stream`].
    ///
    /// # Errors
    /// If no address completes the handshake.
    pub async fn connect(
        &mut self,
        addresses: &AddressList,
        tls: Option<ClientConfig>,
    ) -> Result<Box<dyn ByteStream>, Unreachable> {
        let tls = &tls.map(|config| TlsConnector::from(Arc::new(config)));
        let (resolved, failures) = addresses.resolve().await;
        self.known.retain(|known| addresses.has(known) && resolved.iter().all(|target| target.url != known.url));
        if !self.known.is_empty() {
            self.known.rotate_left(1);
        }
        self.known.splice(..0, resolved);
        let connect = |target| async move {
            open(target, tls.as_ref()).await.map(Reached::Healthy).map_err(|error| ConnectFailure::from_error(&error))
        };
        Ok(race(self.known.clone(), failures, connect).await?.0)
    }
}

/// A connection whose handshake is complete.
struct Opened(Box<dyn ByteStream>);

async fn open(target: Target, tls: Option<&TlsConnector>) -> io::Result<Opened> {
    let stream = TcpStream::connect(target.socket).await?;
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);
    SockRef::from(&stream).set_tcp_keepalive(&keepalive.with_retries(KEEPALIVE_PROBES))?;
    let Some(tls) = tls else { return Ok(Opened(Box::new(stream))) };
    let name = ServerName::try_from(target.host().to_owned()).map_err(io::Error::other)?;
    Ok(Opened(Box::new(tls.connect(name, stream).await?)))
}
