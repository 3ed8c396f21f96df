//! Certificates: CAs, certificates of workloads and of servers.

mod anchor;
mod authority;
mod bundle;
mod ca_update;
mod inspect;
mod intermediate;
mod path;
mod renewal;
mod server;
mod server_ca;
mod workload;

pub use anchor::{authority_key, authority_keys, constrained_anchor};
pub use authority::{Authority, CertificateSubject, generate_authority};
pub use bundle::{append_to_bundle, first_certificate};
pub use ca_update::CaUpdate;
pub use inspect::{hosts_of, leading_chain, validity_period};
pub use intermediate::{INTERMEDIATE_UNIT, Intermediate, SigningRequest};
pub use path::{PathError, verify_path};
pub use renewal::RenewableCertificate;
pub use server::{
    GeneratedServer, KeyAlgorithm, Purpose, generate_for_hosts, generate_server, issue_for_hosts, proxy_host,
};
pub use server_ca::{CaStage, CaStep, ServerCa, ServingReplica};
pub use workload::{WorkloadCertificate, issue_workload, renew_at, validity};

use std::ops::Range;

use model::Timestamp;
use pem_blocks::Block;
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_RSA_SHA256, RsaKeySize, SerialNumber};
use time::OffsetDateTime;

use crate::der;

/// A certificate chain and its private key, in PEM.
#[derive(Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct CertificatePair {
    /// The first certificate belongs to the key.
    pub certificate_pem: String,
    pub key_pem: String,
}

impl std::fmt::Debug for CertificatePair {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CertificatePair").field("certificate_pem", &self.certificate_pem).finish_non_exhaustive()
    }
}

impl CertificatePair {
    /// Both in one text, the certificate first: the format of `envoy-admin-ca` and `inter-cp-ca`.
    pub fn to_bundle(&self) -> String {
        format!("{}{}", self.certificate_pem, self.key_pem)
    }

    /// Parses such a text.
    pub fn from_bundle(bundle: &str) -> Option<Self> {
        let certificates = pem_blocks::split(bundle).filter(Block::is_certificate).map(|block| block.text);
        let key = pem_blocks::split(bundle).find(Block::is_private_key)?;
        Some(Self { certificate_pem: certificates.collect(), key_pem: key.text.to_owned() })
    }
}

/// Why a certificate cannot be created or used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum X509Error {
    /// Certificate and key do not belong together, or one of them is invalid.
    #[error("not a valid TLS key pair: {0}")]
    KeyPair(String),
    /// A name is not valid in a certificate.
    #[error("name {0:?} cannot stand in a certificate")]
    Name(String),
    /// Generating or signing failed.
    #[error("could not make a certificate: {0}")]
    Crypto(String),
}

impl From<rcgen::Error> for X509Error {
    fn from(error: rcgen::Error) -> Self {
        Self::Crypto(error.to_string())
    }
}

fn set_validity(params: &mut CertificateParams, validity: Range<Timestamp>) -> Result<(), X509Error> {
    let date = |at: Timestamp| {
        OffsetDateTime::from_unix_timestamp(at.as_second()).map_err(|e| X509Error::Crypto(e.to_string()))
    };
    (params.not_before, params.not_after) = (date(validity.start)?, date(validity.end)?);
    Ok(())
}

/// `at` plus some seconds, or the last possible time.
fn later(at: Timestamp, seconds: i64) -> Timestamp {
    at.checked_add(jiff::SignedDuration::from_secs(seconds)).unwrap_or(Timestamp::MAX)
}

/// A random serial number of 128 bits, never zero.
fn serial() -> Result<SerialNumber, X509Error> {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| X509Error::Crypto("no randomness".to_owned()))?;
    bytes[0] = bytes[0] & 0x7f | 0x01;
    Ok(SerialNumber::from_slice(&bytes))
}

/// Generates an RSA key of 2048 bits. Takes tens of milliseconds.
fn rsa_key() -> Result<KeyPair, X509Error> {
    Ok(KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)?)
}

/// A generated key in the PEM format that Go writes: PKCS#1 for RSA, SEC 1 for P-256.
fn key_pem(key: &KeyPair) -> Result<String, X509Error> {
    let unencodable = || X509Error::Crypto("key encoding".to_owned());
    let pkcs8 = key.serialized_der();
    let (tag, contents) = if key.algorithm() == &PKCS_ECDSA_P256_SHA256 {
        // The library would check the key again, which costs more than to generate it.
        ("EC PRIVATE KEY", der::sec1_of_pkcs8(pkcs8).ok_or_else(unencodable)?)
    } else {
        ("RSA PRIVATE KEY", der::pkcs1_of_pkcs8(pkcs8).ok_or_else(unencodable)?.to_vec())
    };
    Ok(pem_blocks::encode(tag, &contents))
}

#[cfg(test)]
mod tests;
