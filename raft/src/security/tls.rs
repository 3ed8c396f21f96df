//! The TLS configuration for connections between replicas. Custom certificate verifiers limit the length of a
//! certificate chain, because tonic's verifiers accept chains of any length.

use std::sync::Arc;

use identity::client_tls::{ClientTlsError, Trust, server_verifier};
use identity::client_verifier::{BadClientCa, forbid_resumption, optional_client_verifier};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use tokio_rustls::TlsAcceptor;
use tonic::transport::{ClientTlsConfig, Endpoint, Identity};

use crate::security::ca::{CaCertificate, SERVER_NAME};

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsError {
    #[error(transparent)]
    Issue(#[from] rcgen::Error),
    #[error(transparent)]
    Pem(#[from] pem_blocks::BadPem),
    #[error(transparent)]
    Rustls(#[from] rustls::Error),
    #[error(transparent)]
    Transport(#[from] tonic::transport::Error),
    #[error(transparent)]
    ClientCa(#[from] BadClientCa),
    #[error(transparent)]
    ServerCa(#[from] ClientTlsError),
}

/// The client-side TLS configuration for calls to other replicas.
#[derive(Clone, Debug)]
pub(crate) struct ClientTls {
    trust: Trust,
    config: ClientTlsConfig,
}

impl ClientTls {
    /// Trusts servers whose certificates are signed by one of these CAs.
    pub(crate) fn trusting(roots: &[&CaCertificate]) -> Self {
        Self { trust: Trust::Pem(pem_of(roots)), config: ClientTlsConfig::new().domain_name(SERVER_NAME) }
    }

    /// Adds a client certificate and its key, both in PEM.
    pub(crate) fn with_certificate(self, (certificate, key): (String, String)) -> Self {
        Self { config: self.config.identity(Identity::from_pem(certificate, key)), ..self }
    }

    pub(crate) fn apply(self, endpoint: Endpoint) -> Result<Endpoint, TlsError> {
        Ok(endpoint.tls_config_with_verifier(self.config, server_verifier(&self.trust)?)?)
    }
}

/// Builds the TLS acceptor of the replica listener. `roots` are the CAs that are trusted for client certificates;
/// `certificate` and `key` are the server's own, in PEM. A client certificate is optional, because a new replica has
/// none yet. From a client without a certificate, the service accepts only a join request.
pub(crate) fn acceptor(
    roots: &[&CaCertificate],
    (certificate, key): (String, String),
) -> Result<TlsAcceptor, TlsError> {
    let mut config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(optional_client_verifier(&pem_of(roots))?)
        .with_single_cert(pem_blocks::read_certificates(certificate)?, pem_blocks::read_private_key(key)?)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    forbid_resumption(&mut config);
    Ok(Arc::new(config).into())
}

fn pem_of(roots: &[&CaCertificate]) -> String {
    roots.iter().map(|root| root.pem()).collect()
}
