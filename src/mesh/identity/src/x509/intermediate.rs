//! Short-lived CAs of a trust domain, whose keys we generate and an external issuer signs.

use model::Timestamp;
use rcgen::{CertificateParams, DistinguishedName, DnType};

use super::inspect::{certificates, read, validity_period};
use super::{X509Error, first_certificate, key_pem, rsa_key};

/// The organizational unit in the subject of such a CA, which tells it from generated and provided ones. Unlike a label, it is also
/// in trust anchors and exports.
pub const INTERMEDIATE_UNIT: &str = "Kuma zone intermediate";

/// A new private key and its certificate signing request, in PEM.
pub struct SigningRequest {
    pub csr_pem: String,
    pub key_pem: String,
}

impl SigningRequest {
    /// Generates an RSA key. That takes tens of milliseconds.
    ///
    /// # Errors
    /// If the generator fails.
    pub fn generate(trust_domain: &str) -> Result<Self, X509Error> {
        let key = rsa_key()?;
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, trust_domain);
        Ok(Self { csr_pem: params.serialize_request(&key)?.pem()?, key_pem: key_pem(&key)? })
    }
}

/// The facts that decide when such a CA is replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Intermediate {
    /// Its common name.
    pub trust_domain: String,
    pub not_before: Timestamp,
    pub expires: Timestamp,
    /// The certificate of its issuer in DER; `None` for a trust anchor.
    pub issuer: Option<Vec<u8>>,
}

impl Intermediate {
    /// Reads a chain or a trust anchor; `None` unless its subject has the [`INTERMEDIATE_UNIT`].
    pub fn parse(pem: &str) -> Option<Self> {
        let trust_domain = read(pem, |certificate| {
            let subject = certificate.subject();
            subject.iter_organizational_unit().find(|unit| unit.as_str().ok() == Some(INTERMEDIATE_UNIT))?;
            Some(subject.iter_common_name().next()?.as_str().ok()?.to_owned())
        })?;
        let (not_before, expires) = validity_period(pem)?;
        Some(Self { trust_domain, not_before, expires, issuer: certificates(pem).nth(1).and_then(first_certificate) })
    }
}
