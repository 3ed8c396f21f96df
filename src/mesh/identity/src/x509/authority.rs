//! Certificate authorities: generated, or given by the user.

use model::{Timestamp, Violations};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType, SignatureAlgorithm, SigningKey,
};
use rustls_pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, ParsedExtension, X509Certificate};

use super::{CertificatePair, X509Error, key_pem, serial, set_validity};
use crate::der;
use crate::validity::long_lived;

/// The subject of a generated CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateSubject<'a> {
    /// The workloads of a trust domain. The certificate contains the SPIFFE ID of the domain.
    TrustDomain(&'a str),
    /// Servers and clients of the control plane, with this common name.
    Named(&'a str),
}

impl CertificateSubject<'static> {
    /// The CA of Envoy's admin servers, and of the control plane as their client.
    pub const ENVOY_ADMIN: Self = Self::Named("Envoy Admin CA");
    /// The CA for connections between instances of a control plane.
    pub const INTER_CP: Self = Self::Named("Control Plane Intercommunication CA");
}

/// Generates a self-signed CA that is valid for ten years. It has an ECDSA key, which signs twenty times as fast as RSA.
///
/// # Errors
/// If the name is not valid in a certificate, or the generator fails.
pub fn generate_authority(subject: CertificateSubject<'_>, now: Timestamp) -> Result<CertificatePair, X509Error> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let certificate = authority_params(subject, now)?.self_signed(&key)?;
    Ok(CertificatePair { certificate_pem: certificate.pem(), key_pem: key_pem(&key)? })
}

/// A certificate of `issuer` for the generated CA `successor` with this subject, in PEM.
pub(super) fn cross_sign(
    issuer: &Authority,
    successor: &Authority,
    subject: CertificateSubject<'_>,
    now: Timestamp,
) -> Result<String, X509Error> {
    let mut params = authority_params(subject, now)?;
    params.use_authority_key_identifier_extension = true;
    issuer.sign(&params, successor.key())
}

fn authority_params(subject: CertificateSubject<'_>, now: Timestamp) -> Result<CertificateParams, X509Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "Kuma");
    params.distinguished_name.push(DnType::OrganizationalUnitName, "Mesh");
    let (CertificateSubject::TrustDomain(name) | CertificateSubject::Named(name)) = subject;
    params.distinguished_name.push(DnType::CommonName, name);
    if let CertificateSubject::TrustDomain(domain) = subject {
        let id = format!("spiffe://{domain}");
        let uri = id.as_str().try_into().map_err(|_| X509Error::Name(id.clone()))?;
        params.subject_alt_names.push(SanType::URI(uri));
    }
    params.serial_number = Some(serial()?);
    set_validity(&mut params, long_lived(now))?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// A parsed CA with its key.
pub struct Authority {
    chain: Vec<CertificateDer<'static>>,
    certificate_pem: String,
    key: KeyPair,
    /// The subject of the first certificate of the chain, in DER.
    subject: Vec<u8>,
    key_identifier: KeyIdMethod,
}

/// Stands in for the key of a CA while the library encodes a certificate. See [`Authority::sign`].
struct WithoutSignature<'a>(&'a KeyPair);

impl PublicKeyData for WithoutSignature<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0.der_bytes()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl SigningKey for WithoutSignature<'_> {
    fn sign(&self, _message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").field("certificate_pem", &self.certificate_pem).finish_non_exhaustive()
    }
}

impl Authority {
    /// Parses a chain and the key of its first certificate.
    ///
    /// # Errors
    /// If one is invalid, or they do not belong together.
    pub fn load(pair: &CertificatePair) -> Result<Self, X509Error> {
        let bad = |reason: &str| X509Error::KeyPair(reason.to_owned());
        let chain =
            pem_blocks::read_certificates(&pair.certificate_pem).map_err(|_| bad("failed to parse certificate"))?;
        let first = chain.first().ok_or_else(|| bad("failed to find any PEM data in certificate input"))?;
        let key =
            pem_blocks::read_private_key(&pair.key_pem).map_err(|_| bad("failed to find any PEM data in key input"))?;
        let key = KeyPair::try_from(&key).map_err(|_| bad("failed to parse private key"))?;
        let (_, certificate) = X509Certificate::from_der(first).map_err(|_| bad("failed to parse certificate"))?;
        if certificate.public_key().raw != key.subject_public_key_info() {
            return Err(bad("private key does not match public key"));
        }
        let key_identifier = certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(identifier) => Some(KeyIdMethod::PreSpecified(identifier.0.into())),
            _ => None,
        });
        let subject = certificate.subject().as_raw().to_vec();
        let key_identifier = key_identifier.unwrap_or(KeyIdMethod::Sha256);
        Ok(Self { chain, certificate_pem: pair.certificate_pem.clone(), key, subject, key_identifier })
    }

    /// The original PEM text of the chain, for clients that must trust it.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Whether the first certificate is self-signed.
    pub fn is_self_signed(&self) -> bool {
        self.chain.first().and_then(|der| X509Certificate::from_der(der).ok()).is_some_and(|(_, certificate)| {
            certificate.subject().as_raw() == certificate.issuer().as_raw()
                && certificate.verify_signature(None).is_ok()
        })
    }

    /// Checks a CA from a user against the rules of X.509-SVID. Fields are `cert` and `cert[i]`.
    pub fn check_given(&self, allow_self_signed: bool) -> Violations {
        let mut violations = Violations::new();
        for (at, der) in self.chain.iter().enumerate() {
            let field = format!("cert[{at}]");
            let Ok((_, certificate)) = X509Certificate::from_der(der) else {
                violations.add(field, "not a valid X.509 certificate");
                continue;
            };
            if !certificate.is_ca() {
                violations.add(
                    field.clone(),
                    "basic constraint 'CA' must be set to 'true' (see X509-SVID: 4.1. Basic Constraints)",
                );
            }
            let usage = certificate.key_usage().ok().flatten().map(|extension| extension.value);
            if !usage.is_some_and(|usage| usage.key_cert_sign()) {
                violations.add(
                    field.clone(),
                    "key usage extension 'keyCertSign' must be set (see X509-SVID: 4.3. Key Usage)",
                );
            }
            if usage.is_some_and(|usage| usage.key_agreement()) {
                violations.add(
                    field,
                    "key usage extension 'keyAgreement' must NOT be set (see X509-SVID: Appendix A. X.509 Field Reference)",
                );
            }
        }
        if !allow_self_signed && self.is_self_signed() {
            violations.add("cert", "self-signed certificates are not allowed");
        }
        violations
    }

    /// Whether it has a P-256 key, so that a signature takes microseconds.
    pub fn signs_quickly(&self) -> bool {
        self.key.algorithm() == &PKCS_ECDSA_P256_SHA256
    }

    pub(super) fn key(&self) -> &KeyPair {
        &self.key
    }

    /// Makes a certificate for `key`, in PEM.
    ///
    /// Its issuer is a copy of the bytes of our subject. The library would encode the subject again: it loses repeated attributes,
    /// as in `DC=example,DC=com`, so that nobody accepts the certificate, and it panics on some valid names.
    pub(super) fn sign(&self, params: &CertificateParams, key: &KeyPair) -> Result<String, X509Error> {
        let mut own = CertificateParams::default();
        own.key_identifier_method = self.key_identifier.clone();
        let unsigned = params.signed_by(key, &Issuer::new(own, WithoutSignature(&self.key)))?;
        let signed = der::signed_with_issuer(unsigned.der(), &self.subject, |fields| self.key.sign(fields).ok());
        let signed = signed.ok_or_else(|| X509Error::Crypto("signing failed".to_owned()))?;
        Ok(pem_blocks::encode("CERTIFICATE", &signed))
    }
}
