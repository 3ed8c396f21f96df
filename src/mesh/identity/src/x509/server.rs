//! Certificates of the control plane's own servers and clients.

use std::ops::Range;

use aws_lc_rs::digest::{SHA256, digest};
use model::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};

use super::authority::{Authority, CertificateSubject, generate_authority};
use super::{CertificatePair, X509Error, key_pem, later, rsa_key, serial, set_validity};
use crate::validity::{BACKDATE, TEN_YEARS, long_lived};

/// Parameters of a generated server certificate.
#[derive(Clone, Copy, Debug)]
pub struct GeneratedServer<'a> {
    /// Common name of its CA.
    pub common_name: &'a str,
    /// Host names and IP addresses.
    pub hosts: &'a [String],
    pub algorithm: KeyAlgorithm,
}

/// The certificate of a control plane without configured ones: a server certificate and the CA that signed it,
/// as one chain, valid for ten years. The CA signs nothing else, because its key is not kept. Clients that
/// trust the chain accept the server, including those that do not accept a CA as a server certificate.
///
/// # Errors
/// If a host is not valid in a certificate, or the generator fails.
pub fn generate_server(server: GeneratedServer<'_>, now: Timestamp) -> Result<CertificatePair, X509Error> {
    let authority = Authority::load(&generate_authority(CertificateSubject::Named(server.common_name), now)?)?;
    issue_server(&authority, server.hosts, server.algorithm, long_lived(now))
}

/// The algorithm of a generated key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyAlgorithm {
    /// RSA of 2048 bits: tens of milliseconds to generate.
    Rsa,
    /// The curve P-256.
    P256,
}

impl KeyAlgorithm {
    pub(super) fn generate(self) -> Result<KeyPair, X509Error> {
        match self {
            Self::Rsa => rsa_key(),
            Self::P256 => Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?),
        }
    }
}

/// A self-signed certificate without a common name, valid for ten years. Operators generate it for a server or
/// a client.
///
/// # Errors
/// If a host is not valid in a certificate, or the generator fails.
pub fn generate_for_hosts(
    hosts: &[String],
    purpose: Purpose,
    algorithm: KeyAlgorithm,
    now: Timestamp,
) -> Result<CertificatePair, X509Error> {
    let key = algorithm.generate()?;
    let mut params = for_hosts(hosts)?;
    set_validity(&mut params, now - BACKDATE..later(now, TEN_YEARS.as_secs()))?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages =
        vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment, KeyUsagePurpose::KeyCertSign];
    params.extended_key_usages = purpose.extended_key_usages();
    let certificate = params.self_signed(&key)?;
    Ok(CertificatePair { certificate_pem: certificate.pem(), key_pem: key_pem(&key)? })
}

/// The allowed usage of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// For servers (Envoy's admin API).
    Server,
    /// For clients (the control plane as a client of Envoy's admin API).
    Client,
    /// For both (connections between instances of a control plane).
    Both,
}

impl Purpose {
    fn extended_key_usages(self) -> Vec<ExtendedKeyUsagePurpose> {
        match self {
            Self::Server => vec![ExtendedKeyUsagePurpose::ServerAuth],
            Self::Client => vec![ExtendedKeyUsagePurpose::ClientAuth],
            Self::Both => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
        }
    }
}

/// A certificate for these hosts, signed by a CA of the control plane and valid for ten years. It has an ECDSA
/// key, because each proxy needs one.
///
/// # Errors
/// If a host is not valid in a certificate, or signing fails.
pub fn issue_for_hosts(
    authority: &Authority,
    hosts: &[String],
    purpose: Purpose,
    now: Timestamp,
) -> Result<CertificatePair, X509Error> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    issue(authority, hosts, purpose, &key, long_lived(now))
}

/// A server certificate, followed by its CA.
pub(super) fn issue_server(
    authority: &Authority,
    hosts: &[String],
    algorithm: KeyAlgorithm,
    validity: Range<Timestamp>,
) -> Result<CertificatePair, X509Error> {
    let mut pair = issue(authority, hosts, Purpose::Server, &algorithm.generate()?, validity)?;
    pair.certificate_pem.push_str(authority.certificate_pem());
    Ok(pair)
}

fn issue(
    authority: &Authority,
    hosts: &[String],
    purpose: Purpose,
    key: &KeyPair,
    validity: Range<Timestamp>,
) -> Result<CertificatePair, X509Error> {
    let mut params = for_hosts(hosts)?;
    if let Some(first) = hosts.first() {
        params.distinguished_name.push(DnType::CommonName, first.as_str());
    }
    set_validity(&mut params, validity)?;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
    params.extended_key_usages = purpose.extended_key_usages();
    params.use_authority_key_identifier_extension = true;
    Ok(CertificatePair { certificate_pem: authority.sign(&params, key)?, key_pem: key_pem(key)? })
}

/// The DNS name of a proxy's admin listener. Its certificate contains this name in addition to the address that
/// the owner of the Dataplane chose, so no proxy can answer for another one.
pub fn proxy_host(mesh: &str, name: &str) -> String {
    let digest = digest(&SHA256, format!("{mesh}.{name}").as_bytes());
    let label: String = digest.as_ref().iter().take(16).map(|byte| format!("{byte:02x}")).collect();
    format!("{label}.dataplane.kuma")
}

fn for_hosts(hosts: &[String]) -> Result<CertificateParams, X509Error> {
    let mut params = CertificateParams::new(hosts.to_vec()).map_err(|_| X509Error::Name(hosts.join(", ")))?;
    params.distinguished_name = DistinguishedName::new();
    params.serial_number = Some(serial()?);
    Ok(params)
}
