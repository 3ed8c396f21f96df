//! The HTTP clients of `kuma-dp`. They use no HTTP proxy, and follow only redirects within the same server.

use http_client::{connect_directly, connect_without_tls, follow_within_server};
use identity::client_tls::{Trust, client_config};

/// A builder of clients for Envoy on this machine. They need no TLS, so they load no certificate authorities.
pub fn local_client_builder() -> reqwest::ClientBuilder {
    connect_without_tls().redirect(follow_within_server())
}

/// A builder of clients that trust the certificate authorities of the system. Without any, only plain HTTP works.
pub fn client_builder() -> reqwest::ClientBuilder {
    let Ok(mut tls) = client_config(&Trust::System, None) else { return local_client_builder() };
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    connect_directly(tls).redirect(follow_within_server())
}
