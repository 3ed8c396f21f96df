//! TLS between replicas. It uses our verifiers instead of those of tonic, which take certificate chains of any length.

use std::sync::Arc;

use identity::client_tls::{ClientTlsError, server_verifier};
use identity::client_verifier::{BadClientCa, forbid_resumption, optional_client_verifier};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;
use tonic::transport::{ClientTlsConfig, Endpoint, Identity};

use crate::security::ca::{CaCertificate, SERVER_NAME};

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsError {
    #[error(transparent)]
    Pem(#[from] pem::Error),
    #[error(transparent)]
    Rustls(#[from] rustls::Error),
    #[error(transparent)]
    Transport(#[from] tonic::transport::Error),
    #[error(transparent)]
    AuthorityOfClients(#[from] BadClientCa),
    #[error(transparent)]
    AuthorityOfServers(#[from] ClientTlsError),
}

/// TLS for calls to replicas.
#[derive(Clone, Debug)]
pub(crate) struct ClientTls {
    roots_pem: String,
    config: ClientTlsConfig,
}

impl ClientTls {
    /// For replicas whose certificates are signed by one of these authorities.
    pub(crate) fn trusting(roots: &[&CaCertificate]) -> Self {
        Self { roots_pem: pem_of(roots), config: ClientTlsConfig::new().domain_name(SERVER_NAME) }
    }

    /// The same with a client certificate and its key, in PEM.
    pub(crate) fn with_certificate(self, (certificate, key): (String, String)) -> Self {
        Self { config: self.config.identity(Identity::from_pem(certificate, key)), ..self }
    }

    pub(crate) fn apply(self, endpoint: Endpoint) -> Result<Endpoint, TlsError> {
        Ok(endpoint.tls_config_with_verifier(self.config, server_verifier(&self.roots_pem)?)?)
    }
}

/// TLS for the listener. The client certificate is optional because a new replica has none; the service then accepts only a
/// join request.
pub(crate) struct ServerTls {
    roots_pem: String,
    certificate_pem: String,
    key_pem: String,
}

impl ServerTls {
    /// With the authorities of clients, and the certificate and key of the listener in PEM.
    pub(crate) fn new(roots: &[&CaCertificate], (certificate_pem, key_pem): (String, String)) -> Self {
        Self { roots_pem: pem_of(roots), certificate_pem, key_pem }
    }

    pub(crate) fn acceptor(&self) -> Result<TlsAcceptor, TlsError> {
        let chain = CertificateDer::pem_slice_iter(self.certificate_pem.as_bytes()).collect::<Result<_, _>>()?;
        let mut config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(optional_client_verifier(&self.roots_pem)?)
            .with_single_cert(chain, PrivateKeyDer::from_pem_slice(self.key_pem.as_bytes())?)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        forbid_resumption(&mut config);
        Ok(Arc::new(config).into())
    }
}

fn pem_of(roots: &[&CaCertificate]) -> String {
    roots.iter().map(|root| root.pem()).collect()
}
