//! Connects to the global control plane.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use credential_files::CredentialFileError;
use hyper_util::rt::TokioIo;
use identity::client_tls::{ClientTlsError, Trust, client_config};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{self, AlertDescription, CertificateError};
use tonic::transport::{Channel, Endpoint, Uri};

use super::settings::{GlobalTrust, ZoneSettings};
use super::unencrypted::Unencrypted;

/// How long a connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the answer to a ping may take.
const PONG_TIMEOUT: Duration = Duration::from_secs(10);
/// How much may be on its way before it is read. The first synchronisation of a large mesh needs much.
const WINDOW: u32 = 1024 * 1024;
/// Why the global control plane was not reached.
#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    /// The address cannot be read.
    #[error("multizone.zone.globalAddress: expected grpcs://host:port, got {0:?}")]
    Address(String),
    /// The file with the certificate authorities cannot be read.
    #[error("multizone.zone.kds.rootCaFile: {0}")]
    Authorities(#[from] CredentialFileError),
    /// The certificate authorities cannot be used.
    #[error("multizone.zone.kds.rootCaFile: {0}")]
    Tls(#[from] ClientTlsError),
    /// It is called without TLS, and says nothing, or speaks TLS.
    #[error("the global control plane does not answer without TLS: use grpcs:// in multizone.zone.globalAddress")]
    ExpectsTls,
    /// Nobody answers there, or not as expected.
    #[error("could not connect to {address}: {cause}")]
    Connect {
        /// The address.
        address: String,
        /// Why, down to the first cause.
        cause: String,
    },
}

/// Why a TLS handshake failed, so that an operator knows what to change.
#[derive(Debug, thiserror::Error)]
enum HandshakeError {
    #[error(
        "its certificate is not trusted: {0}. Name the file with that certificate, or with its authority, in \
         multizone.zone.kds.rootCaFile"
    )]
    Untrusted(rustls::Error),
    #[error("{0}. Use one of these names in multizone.zone.globalAddress")]
    OtherName(rustls::Error),
    #[error("it is not the port for zones (multizone.global.kds.grpcPort)")]
    OtherPort,
    #[error("it does not speak TLS: use grpc:// in multizone.zone.globalAddress, or the port for zones")]
    WithoutTls,
    #[error("{0}")]
    Other(io::Error),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>()) {
            Some(
                cause @ rustls::Error::InvalidCertificate(
                    CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
                ),
            ) => Self::OtherName(cause.clone()),
            Some(cause @ rustls::Error::InvalidCertificate(_)) => Self::Untrusted(cause.clone()),
            Some(rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol)) => Self::OtherPort,
            Some(rustls::Error::InvalidMessage(_)) => Self::WithoutTls,
            _ => Self::Other(error),
        }
    }
}

/// A connection to the global control plane.
pub(super) struct Dialed {
    pub(super) channel: Channel,
    is_answered: Arc<AtomicBool>,
}

impl Dialed {
    /// Whether the global control plane has answered anything.
    pub(super) fn is_answered(&self) -> bool {
        self.is_answered.load(Ordering::Acquire)
    }
}

/// Opens a connection to the global control plane. While it is silent, it is asked each `ping` whether it lives.
pub(super) async fn dial(settings: &ZoneSettings, ping: Duration) -> Result<Dialed, DialError> {
    let address = || DialError::Address(settings.global_address.clone());
    let uri: Uri = settings.global_address.parse().map_err(|_| address())?;
    let (host, port) = (uri.host().ok_or_else(address)?.to_owned(), uri.port_u16().ok_or_else(address)?);
    let tls = match uri.scheme_str() {
        Some("grpcs") => Some(tls(&settings.trust).await?),
        Some("grpc") => None,
        _ => return Err(address()),
    };
    // An address of IPv6 stands in brackets.
    let host: Arc<str> = host.trim_matches(['[', ']']).into();
    // What speaks TLS has answered when the connection is there.
    let is_answered = Arc::new(AtomicBool::new(tls.is_some()));
    let noted = Arc::clone(&is_answered);
    let connect = tower::service_fn(move |_: Uri| {
        let (tls, host, is_answered) = (tls.clone(), Arc::clone(&host), Arc::clone(&noted));
        async move {
            let stream = TcpStream::connect((&*host, port)).await?;
            stream.set_nodelay(true)?;
            let stream: Box<dyn Stream> = match tls {
                None => Box::new(Unencrypted::new(stream, is_answered)),
                Some(tls) => {
                    let name = ServerName::try_from(host.to_string()).map_err(io::Error::other)?;
                    let connected = tls.connect(name, stream).await;
                    Box::new(connected.map_err(|error| io::Error::other(HandshakeError::from(error)))?)
                }
            };
            Ok::<_, io::Error>(TokioIo::new(stream))
        }
    });
    // The scheme is plain because TLS is done by the connector.
    let endpoint = Endpoint::from_static("http://global")
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(ping)
        .keep_alive_timeout(PONG_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(WINDOW);
    let channel = endpoint.connect_with_connector(connect).await;
    let unreached = |error| DialError::Connect { address: settings.global_address.clone(), cause: first_cause(&error) };
    Ok(Dialed { channel: channel.map_err(unreached)?, is_answered })
}

/// Any transport.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

async fn tls(trust: &GlobalTrust) -> Result<TlsConnector, DialError> {
    let trust = match trust {
        GlobalTrust::InsecureSkipVerify => Trust::InsecureSkipVerify,
        GlobalTrust::File(file) => Trust::Pem(file.read().await?),
        GlobalTrust::System => Trust::System,
    };
    let mut config = client_config(&trust, None)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsConnector::from(Arc::new(config)))
}

/// What is at the bottom of an error: the upper layers only say that something failed.
fn first_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    cause.to_string()
}
