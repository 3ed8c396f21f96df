//! Verification of client certificates.
//!
//! Go accepts a self-signed certificate that is among the trusted ones, as made by `kumactl generate
//! tls-certificate`; webpki does not accept a CA as a client certificate. So in addition to normal path
//! validation, a client certificate that *is* one of the given ones is accepted. The client proves that it has
//! the key.

use std::sync::Arc;

use crate::certificate_chain::check_chain_length;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ServerConfig, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

/// The text with the CAs of clients contains no usable certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected PEM certificates of CAs")]
pub struct BadClientCa;

/// A verifier that trusts the certificates in a PEM text.
///
/// # Errors
/// If the text contains none.
pub fn client_verifier(pem: &str) -> Result<Arc<dyn ClientCertVerifier>, BadClientCa> {
    Ok(Arc::new(verifier(pem)?))
}

/// The same as [`client_verifier`], but clients without a certificate are accepted too.
///
/// # Errors
/// If the text contains no certificate.
pub fn optional_client_verifier(pem: &str) -> Result<Arc<dyn ClientCertVerifier>, BadClientCa> {
    Ok(Arc::new(Verifier { is_mandatory: false, ..verifier(pem)? }))
}

/// Makes each client show its certificate. A resumed session is not checked again, and so would outlast the certificate.
pub fn forbid_resumption(config: &mut ServerConfig) {
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
}

fn verifier(pem: &str) -> Result<Verifier, BadClientCa> {
    let trusted = pem_blocks::read_certificates(pem).or(Err(BadClientCa))?;
    let mut roots = RootCertStore::empty();
    let (added, _) = roots.add_parsable_certificates(trusted.iter().cloned());
    if added == 0 {
        return Err(BadClientCa);
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let webpki = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
    Ok(Verifier { trusted, webpki: webpki.map_err(|_| BadClientCa)?, is_mandatory: true })
}

#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    webpki: Arc<dyn ClientCertVerifier>,
    is_mandatory: bool,
}

impl Verifier {
    fn is_trusted(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
        let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        self.trusted.iter().any(|trusted| trusted == certificate)
            && x509_parser::parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| {
                let validity = parsed.validity();
                validity.not_before.timestamp() <= seconds && seconds <= validity.not_after.timestamp()
            })
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        check_chain_length(intermediates)?;
        match self.webpki.verify_client_cert(end_entity, intermediates, now) {
            Err(Error::InvalidCertificate(
                CertificateError::Other(_) | CertificateError::UnknownIssuer | CertificateError::InvalidPurpose,
            )) if self.is_trusted(end_entity, now) => Ok(ClientCertVerified::assertion()),
            outcome => outcome,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::client_tls::{Trust, server_verifier};
    use crate::x509::{Authority, CertificateSubject, Purpose, generate_authority, issue_for_hosts};

    fn der(pem: &str) -> CertificateDer<'static> {
        pem_blocks::read_certificates(pem).unwrap().remove(0)
    }

    #[test]
    fn clients_of_a_trusted_authority_and_trusted_clients_are_let_in() {
        let now = clock::now();
        let pair = generate_authority(CertificateSubject::ENVOY_ADMIN, now).unwrap();
        let verifier = client_verifier(&pair.certificate_pem).unwrap();
        let at = |after: u64| UnixTime::since_unix_epoch(Duration::from_secs(now.as_second().unsigned_abs() + after));
        let issued =
            issue_for_hosts(&Authority::load(&pair).unwrap(), &["me".to_owned()], Purpose::Client, now).unwrap();
        verifier.verify_client_cert(&der(&issued.certificate_pem), &[], at(60)).unwrap();
        verifier.verify_client_cert(&der(&pair.certificate_pem), &[], at(60)).unwrap();
        let far = at(60 * 60 * 24 * 365 * 100);
        assert!(verifier.verify_client_cert(&der(&pair.certificate_pem), &[], far).is_err(), "it has expired");
        let other = generate_authority(CertificateSubject::ENVOY_ADMIN, now).unwrap();
        assert!(verifier.verify_client_cert(&der(&other.certificate_pem), &[], at(60)).is_err());
        assert_eq!(client_verifier("no pem").err(), Some(BadClientCa));
    }

    #[test]
    fn no_verifier_searches_a_long_chain() {
        let authority = generate_authority(CertificateSubject::ENVOY_ADMIN, clock::now()).unwrap().certificate_pem;
        let own = der(&authority);
        let large = CertificateDer::from(vec![0; (16 << 10) + 1]);
        let name = "localhost".try_into().unwrap();
        let now = UnixTime::since_unix_epoch(clock::now().as_duration().unsigned_abs());
        let of_clients = [client_verifier, optional_client_verifier].map(|verifier| verifier(&authority).unwrap());
        let of_servers = [Trust::Pem(authority), Trust::System].map(|trust| server_verifier(&trust).unwrap());
        for (chain, is_long) in [(vec![own.clone(); 4], false), (vec![own.clone(); 5], true), (vec![large], true)] {
            let clients = of_clients.iter().map(|verifier| verifier.verify_client_cert(&own, &chain, now).err());
            let servers =
                of_servers.iter().map(|verifier| verifier.verify_server_cert(&own, &chain, &name, &[], now).err());
            for error in clients.chain(servers) {
                assert_eq!(
                    error.as_ref().is_some_and(crate::certificate_chain::ChainTooLong::is_cause_of),
                    is_long,
                    "{error:?}"
                );
            }
        }
    }
}
