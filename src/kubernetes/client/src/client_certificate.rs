//! The client certificate of a kubeconfig. `kube` refuses those of X.509 version 1, which kubectl and the API server accept.

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use kube::Config;
use kube::client::ConfigExt;
use rustls::ClientConfig;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use secrecy::ExposeSecret;
use tower::BoxError;

/// The TLS settings of a configuration. A certificate from a credential plugin is left to `kube`.
pub(crate) fn build_tls(config: &Config) -> Result<ClientConfig, kube::Error> {
    let user = &config.auth_info;
    let chain = read(user.client_certificate_data.as_deref(), user.client_certificate.as_deref());
    let key = read(user.client_key_data.as_ref().map(ExposeSecret::expose_secret), user.client_key.as_deref());
    let Some((chain, key)) = chain.zip(key).filter(|_| user.exec.is_none()) else {
        return config.rustls_client_config();
    };
    let mut anonymous = config.clone();
    anonymous.auth_info = Default::default();
    let mut tls = anonymous.rustls_client_config()?;
    let pair =
        load_pair(chain, key).map_err(|error| kube::Error::Service(format!("client certificate: {error}").into()))?;
    tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(pair));
    Ok(tls)
}

type Content = Result<Vec<u8>, BoxError>;

/// The data in base64 has precedence over the file.
fn read(data: Option<&str>, path: Option<&str>) -> Option<Content> {
    let decode = |text: &str| Ok(BASE64_STANDARD.decode(text.split_whitespace().collect::<String>())?);
    let read_file = |path| std::fs::read(path).map_err(|error| format!("could not read {path}: {error}").into());
    data.map(decode).or_else(|| path.map(read_file))
}

fn load_pair(chain: Content, key: Content) -> Result<CertifiedKey, BoxError> {
    let key = any_supported_type(&pem_blocks::read_private_key(key?)?)?;
    let pair = CertifiedKey::new(pem_blocks::read_certificates(chain?)?, key);
    // Any other error says that rustls cannot read the certificate, which only the server has to.
    match pair.keys_match() {
        Err(error @ rustls::Error::InconsistentKeys(rustls::InconsistentKeys::KeyMismatch)) => Err(error.into()),
        _ => Ok(pair),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_of_version_1_is_sent() {
        let own = rcgen::generate_simple_self_signed(["ops".to_owned()]).unwrap();
        let mut der = own.cert.der().to_vec();
        // The field `version` is the first one with a context tag, and 0 stands for version 1.
        let version = der.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
        der[version + 4] = 0;
        let chain = pem_blocks::encode(pem_blocks::CERTIFICATE, &der);
        let pair = load_pair(Ok(chain.into()), Ok(own.signing_key.serialize_pem().into())).unwrap();
        assert!(pair.keys_match().is_err() && pair.cert == [der.into()]);

        let other = rcgen::KeyPair::generate().unwrap().serialize_pem();
        assert!(load_pair(Ok(own.cert.pem().into()), Ok(other.into())).is_err());
    }
}
