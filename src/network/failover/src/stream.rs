//! A TCP or TLS connection, for gRPC.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::addresses::{AddressList, Target};
use crate::error::{ConnectFailure, Unreachable};
use crate::race::{KEEPALIVE_INTERVAL, KEEPALIVE_PROBES, Reached, race};

/// A replica that moves a proxy ends its stream with this gRPC trailer. The value is `host:port` of the next replica.
pub const MOVE_TARGET_TRAILER: &str = "kuma-move-to";

/// A target whose name takes longer to resolve is ignored.
const TARGET_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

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
    preferred: Option<String>,
}

impl StreamDialer {
    /// Makes the next attempt start at this `host:port`. If that is none of the usual addresses, as with a Pod behind a Service,
    /// its certificate must be valid for the first of them.
    pub fn prefer(&mut self, address: &str) {
        self.preferred = Some(address.to_owned());
    }

    /// The addresses of the next attempt, in order.
    async fn list_targets(&mut self) -> Vec<Target> {
        let mut targets = self.known.clone();
        let Some(preferred) = self.preferred.take() else { return targets };
        let resolved = tokio::time::timeout(TARGET_LOOKUP_TIMEOUT, tokio::net::lookup_host(preferred)).await;
        let sockets = Vec::from_iter(resolved.into_iter().flatten().flatten());
        if let Some(at) = targets.iter().position(|target| sockets.contains(&target.socket)) {
            targets[..=at].rotate_right(1);
        } else if let Some((usual, socket)) = targets.first().zip(sockets.first()) {
            targets.insert(0, Target { url: usual.url.clone(), socket: *socket });
        }
        targets
    }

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
        let handshakes = &AtomicUsize::new(0);
        let connect = |target| async move {
            let opened = open(target, tls.as_ref(), handshakes).await;
            opened.map(Reached::Healthy).map_err(|error| ConnectFailure::from_error(&error))
        };
        let is_connected = |_| std::future::ready(handshakes.load(Ordering::Relaxed) > 0);
        Ok(race(self.list_targets().await, failures, connect, is_connected).await?.0)
    }
}

/// A connection whose handshake is complete.
struct Opened(Box<dyn ByteStream>);

/// Counts itself in `handshakes` from the TCP connection to the end of the TLS handshake.
async fn open(target: Target, tls: Option<&TlsConnector>, handshakes: &AtomicUsize) -> io::Result<Opened> {
    let stream = TcpStream::connect(target.socket).await?;
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);
    SockRef::from(&stream).set_tcp_keepalive(&keepalive.with_retries(KEEPALIVE_PROBES))?;
    let Some(tls) = tls else { return Ok(Opened(Box::new(stream))) };
    let name = ServerName::try_from(target.host().to_owned()).map_err(io::Error::other)?;
    handshakes.fetch_add(1, Ordering::Relaxed);
    let connected = tls.connect(name, stream).await;
    handshakes.fetch_sub(1, Ordering::Relaxed);
    Ok(Opened(Box::new(connected?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_preferred_address_is_tried_first_once_and_keeps_a_usual_name() {
        let addresses: AddressList = "https://127.0.0.1:1,https://127.0.0.2:1".parse().unwrap();
        let mut dialer = StreamDialer { known: addresses.resolve().await.0, preferred: None };
        for (preferred, expected) in [
            (Some("127.0.0.2:1"), "127.0.0.2:1, 127.0.0.1:1"),
            (None, "127.0.0.1:1, 127.0.0.2:1"),
            (Some("127.0.0.3:1"), "127.0.0.1 (127.0.0.3:1), 127.0.0.1:1, 127.0.0.2:1"),
            (Some("no port"), "127.0.0.1:1, 127.0.0.2:1"),
        ] {
            preferred.into_iter().for_each(|address| dialer.prefer(address));
            let targets = Vec::from_iter(dialer.list_targets().await.iter().map(ToString::to_string));
            assert_eq!(targets.join(", "), expected);
        }
    }
}
