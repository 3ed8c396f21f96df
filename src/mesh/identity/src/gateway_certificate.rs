//! Checks the certificates of gateways. Envoy would reject all secrets of a response for one that it cannot load.

use model::Timestamp;
use model::kinds::mesh_gateway::{MeshGateway, hostname};
use model::kinds::references::Material;
use model::kinds::secret::Secret;
use rustls::SignatureAlgorithm;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

/// A certificate with its private key.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct GatewayCertificate {
    /// The certificate, followed by its intermediate CAs.
    pub chain_pem: String,
    pub key_pem: String,
    /// Its valid DNS names and wildcards, in lower case.
    pub hostnames: Vec<String>,
    pub algorithm: GatewayKeyAlgorithm,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
}

/// The keys that Envoy supports. A name can have a certificate for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GatewayKeyAlgorithm {
    Ecdsa,
    Rsa,
}

/// What is wrong with a Secret. No message quotes its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum GatewayCertificateError {
    #[error("does not exist")]
    Missing,
    #[error("has no certificate in PEM, or a damaged one")]
    Certificate,
    #[error("has no private key: store the certificate and its key together")]
    NoKey,
    #[error("has an unsupported key: use ECDSA, or RSA with at least 2048 bits, without a password")]
    UnsupportedKey,
    #[error("has a key that does not belong to its first certificate")]
    WrongKey,
}

impl GatewayCertificate {
    /// Reads a chain and its key from one text in PEM.
    ///
    /// # Errors
    /// If Envoy could not serve with them. An expired certificate is no error.
    pub fn parse(pem: &[u8]) -> Result<Self, GatewayCertificateError> {
        use GatewayCertificateError::{Certificate, NoKey, UnsupportedKey, WrongKey};
        let chain_pem = read_certificates(pem)?;
        let key_pem = Material::PrivateKey.take(pem).ok_or(NoKey)?;
        let key = pem_blocks::read_private_key(&key_pem).ok();
        let key = key.and_then(|der| any_supported_type(&der).ok()).ok_or(UnsupportedKey)?;
        let algorithm = match key.algorithm() {
            SignatureAlgorithm::ECDSA => GatewayKeyAlgorithm::Ecdsa,
            SignatureAlgorithm::RSA => GatewayKeyAlgorithm::Rsa,
            _ => return Err(UnsupportedKey),
        };
        let der = crate::x509::first_certificate(&chain_pem).ok_or(Certificate)?;
        let (_, leaf) = parse_x509_certificate(&der).or(Err(Certificate))?;
        if key.public_key().as_deref() != Some(leaf.public_key().raw) {
            return Err(WrongKey);
        }
        let names = leaf.subject_alternative_name().or(Err(Certificate))?;
        let hostnames = names.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()).filter(|name| hostname::is_valid(name)),
            _ => None,
        });
        let [not_before, not_after] = [leaf.validity.not_before, leaf.validity.not_after]
            .map(|time| Timestamp::from_second(time.timestamp()).unwrap_or(Timestamp::MAX));
        Ok(Self { chain_pem, key_pem, hostnames: hostnames.collect(), algorithm, not_before, not_after })
    }
}

/// Only the certificates of a text in PEM.
///
/// # Errors
/// If it has none, or a damaged one.
pub fn read_certificates(pem: &[u8]) -> Result<String, GatewayCertificateError> {
    let is_valid = |der: &[u8]| parse_x509_certificate(der).is_ok_and(|(rest, _)| rest.is_empty());
    let are_valid =
        |text: &String| pem_blocks::read_certificates(text).is_ok_and(|all| all.iter().all(|it| is_valid(it)));
    Material::Certificates.take(pem).filter(are_valid).ok_or(GatewayCertificateError::Certificate)
}

/// The name of the first Secret that a gateway could not use, among those that `read` finds.
pub fn find_unusable_secret<'a>(
    gateway: &MeshGateway,
    read: impl Fn(&str) -> Option<&'a Secret>,
) -> Option<(&str, GatewayCertificateError)> {
    let pairs = gateway
        .conf
        .list_certificates()
        .filter_map(|it| Some((it.name(), GatewayCertificate::parse(read(it.name())?.bytes()).err()?)));
    let cas = gateway
        .conf
        .list_client_cas()
        .filter_map(|it| Some((it.name(), read_certificates(read(it.name())?.bytes()).err()?)));
    pairs.chain(cas).next()
}

impl std::fmt::Debug for GatewayCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GatewayCertificate({:?})", self.hostnames)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, PKCS_ED25519};

    use super::GatewayCertificateError::*;
    use super::*;

    #[test]
    fn only_a_certificate_with_its_own_key_is_accepted() {
        let [own, other] = [(); 2].map(|()| KeyPair::generate().unwrap());
        let names = ["*.Example.com".to_owned(), "*".to_owned()];
        let certificate = CertificateParams::new(names).unwrap().self_signed(&own).unwrap().pem();
        let damaged = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        for (rest, expected) in [
            (own.serialize_pem(), Ok(vec!["*.example.com".to_owned()])),
            (own.serialize_pem() + damaged, Err(Certificate)),
            (other.serialize_pem(), Err(WrongKey)),
            (KeyPair::generate_for(&PKCS_ED25519).unwrap().serialize_pem(), Err(UnsupportedKey)),
            (String::new(), Err(NoKey)),
        ] {
            let parsed = GatewayCertificate::parse(format!("{certificate}{rest}").as_bytes());
            assert_eq!(parsed.map(|it| it.hostnames), expected);
        }
    }
}
