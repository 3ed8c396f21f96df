//! Verifies the certificate of the API server. The verifiers of `kube` take certificate chains of any length.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use identity::certificate_chain::check_chain_length;
use kube::Config;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tower::BoxError;

#[derive(Debug)]
pub(crate) struct ServerVerifier {
    /// The authorities in a Pod. They can be replaced, so the file is read for each connection.
    file: Option<PathBuf>,
    /// For the authorities at the start. They count while the file cannot be read.
    first: Arc<dyn ServerCertVerifier>,
}

impl ServerVerifier {
    /// Trusts the authorities of a configuration, or those of the system if it has none.
    pub(crate) fn new(config: &Config) -> Result<Self, BoxError> {
        let first = match &config.root_cert {
            Some(roots) => trusting(roots.iter().map(|root| root.as_slice().into()))?,
            None => Arc::new(rustls_platform_verifier::Verifier::new(Arc::new(default_provider()))?),
        };
        Ok(Self { file: config.root_cert_file.clone(), first })
    }
}

fn trusting<'a>(roots: impl IntoIterator<Item = CertificateDer<'a>>) -> Result<Arc<dyn ServerCertVerifier>, BoxError> {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(roots);
    Ok(WebPkiServerVerifier::builder_with_provider(Arc::new(store), Arc::new(default_provider())).build()?)
}

fn read(file: &Path) -> Result<Arc<dyn ServerCertVerifier>, BoxError> {
    trusting(pem_blocks::read_certificates(std::fs::read(file)?)?)
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        check_chain_length(intermediates)?;
        let current = self.file.as_deref().and_then(|file| read(file).ok());
        let verifier = current.as_ref().unwrap_or(&self.first);
        verifier.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.first.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.first.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.first.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use identity::certificate_chain::ChainTooLong;
    use rcgen::{Certificate, generate_simple_self_signed};

    use super::*;

    #[test]
    fn the_api_server_needs_a_short_chain_to_the_current_authority() {
        let [former, current] = [(); 2].map(|()| generate_simple_self_signed(["api".to_owned()]).unwrap().cert);
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("ca.crt");
        let mut config = Config::new("https://api".parse().unwrap());
        (config.root_cert, config.root_cert_file) = (Some(vec![former.der().to_vec()]), Some(file.clone()));
        let verifier = ServerVerifier::new(&config).unwrap();
        let verify = |server: &Certificate, intermediates| {
            let chain = vec![server.der().clone(); intermediates];
            verifier.verify_server_cert(
                server.der(),
                &chain,
                &"api".try_into().unwrap(),
                &[],
                UnixTime::since_unix_epoch(clock::now().as_duration().unsigned_abs()),
            )
        };
        assert!(verify(&former, 0).is_ok() && verify(&current, 0).is_err());
        std::fs::write(file, current.pem()).unwrap();
        assert!(verify(&former, 0).is_err() && verify(&current, 4).is_ok());
        assert!(ChainTooLong::is_cause_of(&verify(&current, 5).unwrap_err()));
    }
}
