//! Connects to the global control plane.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use credential_files::CredentialFileError;
use failover::{AddressList, ByteStream, ConnectFailure, Unreachable, connect_stream};
use futures::FutureExt;
use hyper_util::rt::TokioIo;
use identity::client_tls::{ClientTlsError, Trust, client_config};
use store::Store;
use tokio_rustls::rustls::ClientConfig;
use tonic::transport::{Channel, Endpoint, Uri};

use super::global_ca;
use super::settings::{GlobalTrust, ZoneSettings};
use super::unencrypted::Unencrypted;

/// The timeout for the response to an HTTP/2 ping.
const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// The HTTP/2 flow control window in bytes. The initial sync of a large mesh needs a large window.
const WINDOW: u32 = 1024 * 1024;
/// Why the global control plane was not reached.
#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    /// The address cannot be parsed.
    #[error("multizone.zone.globalAddress: expected grpcs://host:port, got {0:?}")]
    Address(String),
    /// The CA file cannot be read.
    #[error("multizone.zone.kds.rootCaFile: {0}")]
    Authorities(#[from] CredentialFileError),
    /// The CA certificates cannot be used.
    #[error("multizone.zone.kds.rootCaFile: {0}")]
    Tls(#[from] ClientTlsError),
    /// The zone connected without TLS, and the server either stayed silent or responded with TLS.
    #[error("the global control plane does not answer without TLS: use grpcs:// in multizone.zone.globalAddress")]
    ExpectsTls,
    /// The connection failed for every address.
    #[error("could not connect to {0}. {remedy}", remedy = remedy(.0.cause()))]
    Connect(#[from] Unreachable),
    /// HTTP/2 could not be started.
    #[error("could not connect: {0}")]
    Http2(ConnectFailure),
}

fn remedy(cause: &ConnectFailure) -> String {
    match cause {
        ConnectFailure::NotTls | ConnectFailure::WrongProtocol => {
            "Use the port for zones (multizone.global.kds.grpcPort) in multizone.zone.globalAddress, with grpc:// if it has no TLS"
                .to_owned()
        }
        _ => cause.remedy("multizone.zone.globalAddress", "multizone.zone.kds.rootCaFile"),
    }
}

/// A connection to the global control plane.
pub(super) struct Dialed {
    pub(super) channel: Channel,
    is_answered: Arc<AtomicBool>,
}

impl Dialed {
    /// Whether the server has completed a TLS handshake or, on a plaintext connection, has sent anything other than a TLS alert.
    pub(super) fn is_answered(&self) -> bool {
        self.is_answered.load(Ordering::Acquire)
    }
}

/// Opens a connection to the global control plane. An idle connection is checked with an HTTP/2 ping after each `ping` interval.
pub(super) async fn dial(
    store: &dyn Store,
    settings: &ZoneSettings,
    attempt: usize,
    ping: Duration,
) -> Result<Dialed, DialError> {
    let address = || DialError::Address(settings.global_address.clone());
    let addresses = settings.current_address().parse::<AddressList>().map_err(|_| address())?.for_attempt(attempt);
    let tls = match addresses.scheme() {
        "grpcs" => Some(tls(store, &settings.trust).await?),
        "grpc" => None,
        _ => return Err(address()),
    };
    // A completed TLS handshake proves that the server responds.
    let has_tls = tls.is_some();
    let is_answered = Arc::new(AtomicBool::new(has_tls));
    let mut stream = connect_stream(&addresses, tls).await?;
    if !has_tls {
        stream = Box::new(Unencrypted::new(stream, Arc::clone(&is_answered)));
    }
    Ok(Dialed { channel: grpc_channel(stream, ping).await.map_err(DialError::Http2)?, is_answered })
}

/// Creates a gRPC channel on an existing connection. The channel sends an HTTP/2 ping whenever the connection has been idle for
/// the duration `ping`, and does not reconnect.
///
/// # Errors
/// If the connection is already closed.
pub async fn grpc_channel(stream: Box<dyn ByteStream>, ping: Duration) -> Result<Channel, ConnectFailure> {
    let mut stream = Some(TokioIo::new(stream));
    let connect = tower::service_fn(move |_: Uri| {
        std::future::ready(stream.take().ok_or_else(|| io::Error::other("the connection was closed")))
    });
    // The scheme is `http` because `stream` already handles TLS, if TLS is used.
    let endpoint = Endpoint::from_static("http://global")
        .http2_keep_alive_interval(ping)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(WINDOW);
    endpoint.connect_with_connector(connect).boxed().await.map_err(|error| ConnectFailure::from_error(&error))
}

async fn tls(store: &dyn Store, trust: &GlobalTrust) -> Result<ClientConfig, DialError> {
    let trust = match trust {
        GlobalTrust::InsecureSkipVerify => Trust::InsecureSkipVerify,
        GlobalTrust::File(file) => Trust::Pem(global_ca::updated(&store.snapshot(), file.read().await?)),
        GlobalTrust::Joined(joined) => Trust::Pem(joined.membership().map(|own| own.ca_pem).unwrap_or_default()),
        GlobalTrust::System => Trust::System,
    };
    let mut config = client_config(&trust, None)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}
