//! The HTTPS server of the webhooks.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use rustls::ServerConfig;
use server::http::{ClientTimeouts, HttpServer, HttpServerSettings, HttpVersions, OpenConnections};
use server::limits::{Gate, GateLimits};
use server::tls_files::{ServedCertificate, TlsFileError, TlsFiles};
use tokio_util::sync::CancellationToken;

/// Limits of clients. An API server needs a connection for each review, and by default has up to 600 requests open. With a lower
/// limit, the requests of one user would displace those of all others.
const LIMITS: GateLimits = GateLimits {
    connections: 2048,
    anonymous: 2048,
    anonymous_by_address: 1024,
    authentication_timeout: None,
    messages: 512,
    message_bytes: 256 << 10,
    buffered_bytes: 64 << 20,
    groups_ipv6: false,
};
/// This many connections remain with little memory.
const CONNECTIONS_MIN: usize = 768;
/// Timeout of the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Only HTTP/1.1 is served, which API servers prefer for webhooks. With HTTP/2 an anonymous client could keep megabytes of read buffers
/// on each connection. API servers close idle connections after 90 seconds.
const TIMEOUTS: ClientTimeouts = ClientTimeouts {
    headers: Some(Duration::from_secs(120)),
    idle: Some(Duration::from_secs(120)),
    write: Some(Duration::from_secs(30)),
};
/// How long open requests may take when the server stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Why the server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The port cannot be bound.
    #[error("could not listen on {address} for {name}: {source}")]
    Port {
        /// The address.
        address: SocketAddr,
        /// What was to be served.
        name: &'static str,
        /// The reason.
        source: io::Error,
    },
    /// The certificate cannot be served.
    #[error("the certificate of the admission webhooks cannot be used: {0}")]
    Certificate(#[from] TlsFileError),
    /// The TLS library refused its settings.
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}

/// The server of the webhooks. Its port is bound.
#[derive(Debug)]
pub struct WebhookServer {
    server: HttpServer,
    certificate: Option<Arc<ServedCertificate>>,
    router: Router,
}

impl WebhookServer {
    /// Binds the port.
    ///
    /// # Errors
    /// [`BindError`]: a port that is taken, or a certificate that cannot be read.
    pub async fn bind(address: SocketAddr, files: TlsFiles, router: Router) -> Result<Self, BindError> {
        let certificate = ServedCertificate::load(files)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(&certificate) as _);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let server = listen(address, ("admission webhooks", "admission"), Some(Arc::new(config))).await?;
        Ok(Self { server, certificate: Some(certificate), router })
    }

    /// As [`WebhookServer::bind`], but without TLS: for diagnostics beside the webhooks.
    ///
    /// # Errors
    /// [`BindError::Port`].
    pub async fn bind_plain(address: SocketAddr, router: Router) -> Result<Self, BindError> {
        Ok(Self { server: listen(address, ("diagnostics", "diagnostics"), None).await?, certificate: None, router })
    }

    /// The address that it listens on.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.server.address()
    }

    /// Serves until `stop`, then finishes open requests.
    pub async fn run(self, stop: CancellationToken) {
        if let Some(certificate) = self.certificate {
            tokio::spawn(background::named("certificate reload", certificate.keep_fresh(stop.clone())));
        }
        self.server.run(self.router, stop).await;
    }
}

/// Binds a server with this name, and this label in metrics.
async fn listen(
    address: SocketAddr,
    (name, label): (&'static str, &'static str),
    tls: Option<Arc<ServerConfig>>,
) -> Result<HttpServer, BindError> {
    let settings = HttpServerSettings {
        name,
        tls,
        tls_timeout: HANDSHAKE_TIMEOUT,
        versions: HttpVersions::Http1(TIMEOUTS),
        drain_timeout: DRAIN_TIMEOUT,
        connections: OpenConnections::default(),
        gate: Gate::new(label, LIMITS.scaled_to_memory(CONNECTIONS_MIN)),
    };
    HttpServer::bind(address, settings).await.map_err(|source| BindError::Port { address, name, source })
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn a_flood_from_a_neighbour_closes_no_connection_of_the_api_server() {
        for (api_server, neighbour) in [("10.0.0.1", "10.0.0.2"), ("fd00::1", "fd00::2")] {
            let gate = Gate::new("admission", LIMITS);
            let connect = |from: &str, count| {
                let from: IpAddr = from.parse().unwrap();
                let pairs = (0..count).map(|_| duplex(1));
                pairs.map(|(server, client)| (gate.admit(server, from).unwrap(), client)).collect::<Vec<_>>()
            };
            let mut connections = [connect(api_server, 600), connect(neighbour, 3000)];
            let mut open = [0, 0];
            for (count, of_address) in open.iter_mut().zip(&mut connections) {
                for (server, client) in of_address {
                    let is_open = client.write_all(b"x").await.is_ok() && server.read_u8().await.is_ok();
                    *count += usize::from(is_open);
                }
            }
            assert_eq!(open, [600, 1024], "{api_server}");
        }
    }
}
