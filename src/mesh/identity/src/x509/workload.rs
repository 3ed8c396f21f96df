//! Certificates of workloads (X.509-SVIDs).

use jiff::SignedDuration;
use model::Timestamp;
use model::spiffe::SpiffeId;
use rcgen::{CertificateParams, DistinguishedName, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose, SanType};

use super::authority::Authority;
use super::{CertificatePair, KeyAlgorithm, X509Error, key_pem, later, serial, set_validity};
use crate::validity::BACKDATE;

/// Default validity of workload certificates: five days.
const DEFAULT_VALIDITY: SignedDuration = SignedDuration::from_hours(120);

/// The certificate of one proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadCertificate {
    pub pair: CertificatePair,
    pub spiffe_id: SpiffeId,
    pub issued_at: Timestamp,
    pub expires_at: Timestamp,
}

/// When to renew a certificate that is issued `now`: after one fifth of its validity. The rest is the time for which
/// every proxy can do without a control plane.
pub fn renew_at(validity: SignedDuration, now: Timestamp) -> Timestamp {
    later(now, validity.as_secs().max(VALIDITY_MIN_S) / 5)
}

/// The shortest validity, in seconds. A shorter certificate would have to be renewed at once, again and again.
const VALIDITY_MIN_S: i64 = 5;

/// The validity for `certificateParameters.expiry`. Zero means the default, because a certificate that has
/// already expired would be issued again and again.
pub fn validity(expiry: Option<SignedDuration>) -> SignedDuration {
    expiry.filter(SignedDuration::is_positive).unwrap_or(DEFAULT_VALIDITY)
}

/// Generates a key and a certificate for it. An RSA key takes tens of milliseconds.
///
/// # Errors
/// If signing fails.
pub fn issue_workload(
    authority: &Authority,
    spiffe_id: &SpiffeId,
    algorithm: KeyAlgorithm,
    validity: SignedDuration,
    now: Timestamp,
) -> Result<WorkloadCertificate, X509Error> {
    let key = algorithm.generate()?;
    let expires_at = later(now, validity.as_secs().max(VALIDITY_MIN_S));
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    let uri = spiffe_id.as_str().try_into().map_err(|_| X509Error::Name(spiffe_id.to_string()))?;
    params.subject_alt_names = vec![SanType::URI(uri)];
    params.serial_number = Some(serial()?);
    set_validity(&mut params, now - BACKDATE..expires_at)?;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages =
        vec![KeyUsagePurpose::KeyEncipherment, KeyUsagePurpose::KeyAgreement, KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    let pair = CertificatePair { certificate_pem: authority.sign(&params, &key)?, key_pem: key_pem(&key)? };
    Ok(WorkloadCertificate { pair, spiffe_id: spiffe_id.clone(), issued_at: now, expires_at })
}
