//! The certificate authority (CA) of a group, and the certificates that it signs.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use identity::x509::first_certificate;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use sha2::{Digest, Sha256};

use crate::format::raft_types::ReplicaId;

/// The server name in every replica certificate. Clients connect to a replica by its address, but verify its
/// certificate against this name.
pub(super) const SERVER_NAME: &str = "replica.kuma-cp";

/// The common name of a CA. A CA created by a rotation gets a unique suffix, so that a replica that does not trust the
/// new CA reports an unknown issuer instead of a bad signature.
const NAME: &str = "kuma-cp replicas";

/// A certificate is valid for this many renewal intervals.
const RENEWALS_PER_LIFETIME: u32 = 3;

/// The PKCS#8 header of an Ed25519 key (RFC 8410, section 7).
const ED25519_PKCS8: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

/// SHA-256 of a CA certificate.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub(crate) struct Fingerprint([u8; 32]);

impl std::fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&URL_SAFE_NO_PAD.encode(self.0))
    }
}

impl std::fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{self}")
    }
}

/// A CA certificate without its key.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CaCertificate {
    pem: String,
    fingerprint: Fingerprint,
}

/// A CA certificate with its key.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CertificateAuthority {
    root: CaCertificate,
    key: String,
}

impl CaCertificate {
    /// Parses a PEM certificate.
    pub(crate) fn parse(pem: &str) -> Option<Self> {
        let der = first_certificate(pem)?;
        x509_parser::parse_x509_certificate(&der).ok()?;
        Some(Self { pem: pem.to_owned(), fingerprint: Fingerprint(Sha256::digest(der).into()) })
    }

    pub(crate) fn pem(&self) -> &str {
        &self.pem
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// The certificate as URL-safe base64 without padding.
    pub(crate) fn to_token(&self) -> String {
        URL_SAFE_NO_PAD.encode(first_certificate(&self.pem).unwrap_or_default())
    }

    /// Parses the output of [`Self::to_token`].
    pub(crate) fn from_token(text: &str) -> Option<Self> {
        Self::parse(&pem_blocks::encode(pem_blocks::CERTIFICATE, &URL_SAFE_NO_PAD.decode(text).ok()?))
    }
}

impl CertificateAuthority {
    /// Creates the first CA of a group.
    pub(crate) fn generate() -> Result<Self, rcgen::Error> {
        Self::with(&KeyPair::generate()?, NAME.to_owned())
    }

    /// Creates the new CA for a CA rotation, with a unique common name.
    pub(crate) fn successor() -> Result<Self, rcgen::Error> {
        let key = KeyPair::generate()?;
        let name = format!("{NAME} {}", URL_SAFE_NO_PAD.encode(&Sha256::digest(key.public_key_raw())[..12]));
        Self::with(&key, name)
    }

    /// Creates the CA for a seed; the same seed always gives the same CA.
    pub(crate) fn derived(seed: &[u8; 32]) -> Result<Self, rcgen::Error> {
        let mut der = ED25519_PKCS8.to_vec();
        der.extend_from_slice(seed);
        Self::with(&KeyPair::try_from(der)?, NAME.to_owned())
    }

    fn with(key: &KeyPair, name: String) -> Result<Self, rcgen::Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let certificate = params.self_signed(key)?;
        let fingerprint = Fingerprint(Sha256::digest(certificate.der()).into());
        Ok(Self { root: CaCertificate { pem: certificate.pem(), fingerprint }, key: key.serialize_pem() })
    }

    /// Parses a PEM certificate and its key; `None` if they cannot be used to sign a certificate.
    pub(crate) fn parse(certificate: &str, key: &str) -> Option<Self> {
        let ca = Self { root: CaCertificate::parse(certificate)?, key: key.to_owned() };
        ca.leaf(0, Duration::ZERO).ok().map(|_| ca)
    }

    pub(crate) fn root(&self) -> &CaCertificate {
        &self.root
    }

    pub(crate) fn key(&self) -> &str {
        &self.key
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        self.root.fingerprint
    }

    /// Issues a certificate for a replica, valid for both server and client authentication. Returns the certificate and
    /// its key as PEM.
    pub(crate) fn leaf(&self, id: ReplicaId, renewal: Duration) -> Result<(String, String), rcgen::Error> {
        let issuer = Issuer::from_ca_cert_pem(&self.root.pem, KeyPair::from_pem(&self.key)?)?;
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(vec![SERVER_NAME.to_owned()])?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, id.to_string());
        let now = Duration::try_from(clock::now().as_duration()).unwrap_or_default();
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        // The validity period starts in 1970, so that the certificate is never rejected as not yet valid: the replicas'
        // clocks may differ, and this replica's clock may be set back.
        params.not_before = epoch;
        params.not_after = epoch + now + renewal * RENEWALS_PER_LIFETIME;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.signed_by(&key, &issuer)?;
        Ok((certificate.pem(), key.serialize_pem()))
    }
}

/// The ID of the replica that a certificate belongs to.
pub(crate) fn replica_of(certificate: &[u8]) -> Option<ReplicaId> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let name = certificate.subject().iter_common_name().next()?;
    name.as_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_contains_the_id_of_its_replica() {
        let (pem, _) = CertificateAuthority::generate().unwrap().leaf(42, Duration::ZERO).unwrap();
        let (_, parsed) = x509_parser::pem::parse_x509_pem(pem.as_bytes()).unwrap();
        assert_eq!(replica_of(&parsed.contents), Some(42));
        assert_eq!(parsed.parse_x509().unwrap().validity().not_before.timestamp(), 0, "no clock is behind it");
        assert_eq!(replica_of(b"x"), None);
    }

    #[test]
    fn a_ca_survives_encoding() {
        for authority in [CertificateAuthority::generate().unwrap(), CertificateAuthority::successor().unwrap()] {
            assert!(CertificateAuthority::parse(authority.root().pem(), authority.key()).unwrap() == authority);
            let pinned = CaCertificate::from_token(&authority.root().to_token()).unwrap();
            assert_eq!(pinned.fingerprint(), authority.fingerprint());
            assert!(CertificateAuthority::parse(authority.root().pem(), "no key").is_none());
        }
        assert!(CaCertificate::parse("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").is_none());
    }
}
