//! TLS settings of our clients (kuma-dp, kumactl, tools) for connections to a control plane.
//!
//! A control plane without configured certificates generates a self-signed one, which is the CA and the
//! server's certificate in one. Go and BoringSSL accept such a certificate if it is among the trusted roots;
//! webpki does not accept a CA as a server certificate. So in addition to normal path validation, a server
//! certificate that *is* one of the given roots is accepted, if its name and the signature of the handshake are
//! valid.

use std::sync::{Arc, OnceLock};

use crate::certificate_chain::check_chain_length;
use pem_blocks::{BadPem, read_certificates, read_private_key};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// Which server certificates a client accepts.
#[derive(Clone, Debug)]
pub enum Trust {
    /// Only the certificate authorities in this PEM text.
    Pem(String),
    /// The same, but the certificate may be for any host name.
    PemForAnyName(String),
    /// The same, but the certificate must be for the name in the second field, whatever the address of the server is.
    PemForName(String, String),
    /// The certificate authorities of the operating system.
    System,
    /// Any certificate. For development only, and only if the user asks for it.
    InsecureSkipVerify,
}

impl Trust {
    /// Trusts the CAs in a PEM text, for the address of the server or else for `server_name`.
    pub fn for_server(pem: String, server_name: Option<&str>) -> Self {
        match server_name {
            Some(name) => Self::PemForName(pem, name.to_owned()),
            None => Self::Pem(pem),
        }
    }
}

/// Invalid TLS settings.
#[derive(Debug, thiserror::Error)]
pub enum ClientTlsError {
    /// The PEM text contains no usable certificate.
    #[error("could not add certificate")]
    BadCa,
    /// The expected name of the server is neither a DNS name nor an IP address.
    #[error("the server name {0:?} is invalid")]
    BadServerName(String),
    /// The client certificate or its key is unusable.
    #[error("client certificate or key is not usable: {0}")]
    BadClientCertificate(String),
    /// An error of the TLS library.
    #[error(transparent)]
    Tls(#[from] Error),
}

/// A TLS client configuration with TLS 1.2 or higher. `client` is a certificate chain and its key in PEM.
///
/// # Errors
/// If a PEM text is unusable, or the system has no certificate authorities.
pub fn client_config(trust: &Trust, client: Option<(&str, &str)>) -> Result<ClientConfig, ClientTlsError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = server_verifier(trust)?;
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match client {
        None => builder.with_no_client_auth(),
        Some((chain, key)) => {
            let bad = |error: BadPem| ClientTlsError::BadClientCertificate(error.to_string());
            builder
                .with_client_auth_cert(read_certificates(chain).map_err(bad)?, read_private_key(key).map_err(bad)?)?
        }
    };
    // A ticket goes unencrypted to the next address of its server. A proxy chooses both, and could so write commands to any port.
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// The verifier of [`client_config`], for clients that make their own configuration.
///
/// # Errors
/// If there is no usable certificate authority.
pub fn server_verifier(trust: &Trust) -> Result<Arc<dyn ServerCertVerifier>, ClientTlsError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    Ok(match trust {
        Trust::Pem(pem) => Arc::new(PinningVerifier::new(pem, &provider)?),
        Trust::PemForAnyName(pem) => {
            Arc::new(PinningVerifier { name: ExpectedName::Any, ..PinningVerifier::new(pem, &provider)? })
        }
        Trust::PemForName(pem, name) => {
            let name = ServerName::try_from(name.clone()).map_err(|_| ClientTlsError::BadServerName(name.clone()))?;
            Arc::new(PinningVerifier { name: ExpectedName::Fixed(name), ..PinningVerifier::new(pem, &provider)? })
        }
        Trust::System => {
            let webpki = Arc::new(rustls_platform_verifier::Verifier::new(provider)?);
            Arc::new(PinningVerifier { roots: OnceLock::new(), webpki, name: ExpectedName::Address })
        }
        Trust::InsecureSkipVerify => Arc::new(AcceptAnyone(provider)),
    })
}

/// Accepts a certificate with a valid path to a root, and a certificate that is itself a root.
#[derive(Debug)]
struct PinningVerifier {
    /// Those of the system are read when they are first needed: few servers have no valid path.
    roots: OnceLock<Vec<CertificateDer<'static>>>,
    webpki: Arc<dyn ServerCertVerifier>,
    name: ExpectedName,
}

/// The name that the certificate of a server must have.
#[derive(Debug)]
enum ExpectedName {
    Address,
    Fixed(ServerName<'static>),
    Any,
}

impl PinningVerifier {
    fn new(pem: &str, provider: &Arc<CryptoProvider>) -> Result<Self, ClientTlsError> {
        let roots = read_certificates(pem).or(Err(ClientTlsError::BadCa))?;
        let mut store = RootCertStore::empty();
        let (added, _) = store.add_parsable_certificates(roots.iter().cloned());
        if added == 0 {
            return Err(ClientTlsError::BadCa);
        }
        let webpki = WebPkiServerVerifier::builder_with_provider(Arc::new(store), Arc::clone(provider))
            .build()
            .map_err(|_| ClientTlsError::BadCa)?;
        Ok(Self { roots: roots.into(), webpki, name: ExpectedName::Address })
    }

    fn is_valid_root(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
        let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let roots = self.roots.get_or_init(|| rustls_native_certs::load_native_certs().certs);
        roots.iter().any(|root| root == certificate)
            && x509_parser::parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| {
                let validity = parsed.validity();
                validity.not_before.timestamp() <= seconds && seconds <= validity.not_after.timestamp()
            })
    }
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        check_chain_length(intermediates)?;
        let checks_name = !matches!(self.name, ExpectedName::Any);
        let server_name = if let ExpectedName::Fixed(name) = &self.name { name } else { server_name };
        match self.webpki.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now) {
            Err(Error::InvalidCertificate(
                CertificateError::Other(_) | CertificateError::UnknownIssuer | CertificateError::InvalidPurpose,
            )) if self.is_valid_root(end_entity, now) => {
                if checks_name {
                    verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
                }
                Ok(ServerCertVerified::assertion())
            }
            // The name is checked last, so the path is valid.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !checks_name => Ok(ServerCertVerified::assertion()),
            outcome => outcome,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

/// For `--skip-verify`: checks the signature of the handshake, but not the certificate.
#[derive(Debug)]
struct AcceptAnyone(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyone {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    use rustls::HandshakeKind;

    use super::*;

    fn self_signed_ca(name: &str) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    /// Runs a handshake in memory, and returns the result of the client.
    fn handshake(server: &(String, String), trust: &Trust, name: &'static str) -> Result<(), Error> {
        connect(&server_config(server), &client_config(trust, None).unwrap(), name).map(drop)
    }

    fn server_config(server: &(String, String)) -> Arc<rustls::ServerConfig> {
        let chain = read_certificates(&server.0).unwrap();
        let key = read_private_key(&server.1).unwrap();
        let server = rustls::ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .unwrap();
        Arc::new(server)
    }

    fn connect(
        server: &Arc<rustls::ServerConfig>,
        client: &ClientConfig,
        name: &'static str,
    ) -> Result<Option<HandshakeKind>, Error> {
        let mut server = rustls::ServerConnection::new(Arc::clone(server)).unwrap();
        let mut client = rustls::ClientConnection::new(Arc::new(client.clone()), name.try_into().unwrap()).unwrap();
        let mut wire = Vec::new();
        while server.is_handshaking() {
            wire.clear();
            client.write_tls(&mut wire as &mut dyn Write).unwrap();
            server.read_tls(&mut wire.as_slice() as &mut dyn Read).unwrap();
            server.process_new_packets().unwrap();
            wire.clear();
            server.write_tls(&mut wire as &mut dyn Write).unwrap();
            client.read_tls(&mut wire.as_slice() as &mut dyn Read).unwrap();
            client.process_new_packets()?;
        }
        Ok(client.handshake_kind())
    }

    #[test]
    fn a_client_sends_no_session_ticket() {
        let pair = self_signed_ca("localhost");
        let server = server_config(&pair);
        let client = client_config(&Trust::Pem(pair.0), None).unwrap();
        for _ in 0..2 {
            assert_eq!(connect(&server, &client, "localhost"), Ok(Some(HandshakeKind::Full)));
        }
    }

    #[test]
    fn a_self_signed_ca_is_accepted_as_its_own_server_when_it_is_trusted() {
        let server = self_signed_ca("localhost");
        assert_eq!(handshake(&server, &Trust::Pem(server.0.clone()), "localhost"), Ok(()));
    }

    /// The test runs itself again, because only a new process can get other authorities of the system.
    #[test]
    fn a_self_signed_ca_is_accepted_as_its_own_server_when_the_system_trusts_it() {
        if let (Ok(file), Ok(key)) = (std::env::var("SSL_CERT_FILE"), std::env::var("TEST_SERVER_KEY")) {
            let server = (std::fs::read_to_string(file).unwrap(), key);
            assert_eq!(handshake(&server, &Trust::System, "localhost"), Ok(()));
            assert!(handshake(&server, &Trust::System, "elsewhere").is_err());
            assert!(handshake(&self_signed_ca("localhost"), &Trust::System, "localhost").is_err());
            return;
        }
        let (certificate, key) = self_signed_ca("localhost");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, certificate).unwrap();
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        test.arg("when_the_system_trusts_it").env("SSL_CERT_FILE", file.path()).env("TEST_SERVER_KEY", key);
        let output = String::from_utf8(test.output().unwrap().stdout).unwrap();
        assert!(output.contains("1 passed"), "{output}");
    }

    #[test]
    fn a_trusted_certificate_under_another_name_is_refused() {
        let server = self_signed_ca("localhost");
        assert!(handshake(&server, &Trust::Pem(server.0.clone()), "elsewhere").is_err());
    }

    #[test]
    fn a_certificate_that_nobody_vouches_for_is_refused_unless_verification_is_off() {
        let server = self_signed_ca("localhost");
        let untrusted = self_signed_ca("localhost");
        assert!(handshake(&server, &Trust::Pem(untrusted.0), "localhost").is_err());
        assert_eq!(handshake(&server, &Trust::InsecureSkipVerify, "localhost"), Ok(()));
        let for_name = |name| Trust::for_server(server.0.clone(), Some(name));
        assert_eq!(handshake(&server, &for_name("localhost"), "elsewhere"), Ok(()));
        assert!(handshake(&server, &for_name("elsewhere"), "localhost").is_err());
    }

    #[test]
    fn text_without_a_certificate_is_named() {
        let error = client_config(&Trust::Pem("nothing".to_owned()), None).unwrap_err();
        assert_eq!(error.to_string(), "could not add certificate");
    }
}
