//! Trust anchors that are valid for one trust domain.
//!
//! Envoy chooses the CAs by the first SPIFFE ID of a certificate, but permissions and clients accept any of its IDs. With a second
//! ID, a CA could pose as another trust domain. A name constraint on the anchor prevents that (RFC 5937).

use model::Timestamp;
use x509_parser::prelude::{ASN1Time, FromDer as _, ParsedExtension, X509Certificate};

use super::bundle::first_certificate;
use crate::der::{BIT_STRING, INTEGER, OBJECT_IDENTIFIER, OCTET_STRING, SEQUENCE, VERSION, element};

/// Tags of RFC 5280, appendix A.
const EXTENSIONS: u8 = 0xa3;
const PERMITTED_SUBTREES: u8 = 0xa0;
const URI: u8 = 0x86;
const GENERALIZED_TIME: u8 = 0x18;
const TRUE: [u8; 3] = [0x01, 1, 0xff];
/// The algorithm identifier `ecdsa-with-SHA256`.
const ALGORITHM: [u8; 12] = [SEQUENCE, 10, OBJECT_IDENTIFIER, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2];

/// Extensions, by the last number of their identifiers, which begin with 2.5.29.
const SUBJECT_KEY_IDENTIFIER: u8 = 14;
const KEY_USAGE: u8 = 15;
const BASIC_CONSTRAINTS: u8 = 19;
const NAME_CONSTRAINTS: u8 = 30;

/// The public key of the first certificate of a PEM text, in DER. It is the same for a CA and its anchor.
pub fn authority_key(pem: &str) -> Option<Vec<u8>> {
    public_key(&first_certificate(pem)?)
}

/// The [`authority_key`] of each valid certificate of a PEM text.
pub fn authority_keys(pem: &str) -> impl Iterator<Item = Vec<u8>> {
    super::inspect::certificates(pem).filter_map(|it| public_key(&super::first_certificate(it)?))
}

fn public_key(certificate: &[u8]) -> Option<Vec<u8>> {
    Some(X509Certificate::from_der(certificate).ok()?.1.public_key().raw.to_vec())
}

/// A root certificate (PEM) with the subject, key and validity of the first certificate of `authority_pem`. It vouches only for
/// SPIFFE IDs of `trust_domain`. `None` if that certificate is not a valid CA.
///
/// Its signature is a placeholder: the signatures of trust anchors are not verified (RFC 5280, 6.1.1). Equal input gives equal output.
pub fn constrained_anchor(authority_pem: &str, trust_domain: &str) -> Option<String> {
    let der = first_certificate(authority_pem)?;
    let (_, ca) = X509Certificate::from_der(&der).ok()?;
    // A constraint that is empty or begins with a dot would permit other domains.
    if !ca.is_ca() || !is_well_formed(&ca)? || trust_domain.is_empty() || trust_domain.starts_with('.') {
        return None;
    }
    let permitted = element(PERMITTED_SUBTREES, &sequence(&[&element(URI, trust_domain.as_bytes())?])?)?;
    let mut extensions = vec![
        extension(BASIC_CONSTRAINTS, &TRUE, &sequence(&[&TRUE])?)?,
        extension(KEY_USAGE, &TRUE, &[BIT_STRING, 2, 1, 0x06])?,
        extension(NAME_CONSTRAINTS, &TRUE, &sequence(&[&permitted])?)?,
    ];
    // It tells apart the CAs of a rotation, which have the same subject.
    extensions.extend(ca.iter_extensions().find_map(|it| match it.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) if !id.0.is_empty() => {
            extension(SUBJECT_KEY_IDENTIFIER, &[], &element(OCTET_STRING, id.0)?)
        }
        _ => None,
    }));
    let fields = sequence(&[
        &[VERSION, 3, INTEGER, 1, 2],
        &element(INTEGER, ca.raw_serial())?,
        &ALGORITHM,
        ca.subject().as_raw(),
        &sequence(&[&time(ca.validity().not_before)?, &time(ca.validity().not_after)?])?,
        ca.subject().as_raw(),
        ca.public_key().raw,
        &element(EXTENSIONS, &element(SEQUENCE, &extensions.concat())?)?,
    ])?;
    Some(pem_blocks::encode("CERTIFICATE", &sequence(&[&fields, &ALGORITHM, &[BIT_STRING, 2, 0, 0]])?))
}

/// Whether the copied fields are strict DER. Envoy is stricter than our parser, and rejects all CAs for one that it cannot read.
fn is_well_formed(ca: &X509Certificate<'_>) -> Option<bool> {
    const SET: u8 = 0x31;
    const NULL: [u8; 2] = [0x05, 0];
    let oid = |bytes: &[u8]| {
        let mut numbers = bytes.split_inclusive(|byte| *byte < 0x80);
        (*bytes.last()? < 0x80 && numbers.all(|number| number[0] != 0x80)).then(|| element(OBJECT_IDENTIFIER, bytes))?
    };
    let mut subject = Vec::new();
    for name in ca.subject().iter() {
        let attributes = name.iter().map(|it| {
            let value = element(u8::try_from(it.attr_value().tag().0).ok()?, it.as_str().ok()?.as_bytes())?;
            let is_noncharacter = |c: u32| c & 0xfffe == 0xfffe || (0xfdd0..=0xfdef).contains(&c);
            let is_text = !it.as_str().ok()?.chars().map(u32::from).any(is_noncharacter);
            is_text.then(|| sequence(&[&oid(it.attr_type().as_bytes())?, &value]))?
        });
        subject.extend(element(SET, &attributes.collect::<Option<Vec<_>>>()?.concat())?);
    }
    let key = ca.public_key();
    let parameters = match &key.algorithm.parameters {
        None => Vec::new(),
        Some(null) if null.data.is_empty() => NULL.to_vec(),
        Some(curve) => oid(curve.data)?,
    };
    let algorithm = sequence(&[&oid(key.algorithm.algorithm.as_bytes())?, &parameters])?;
    let bits = element(BIT_STRING, &[&[0][..], &key.subject_public_key.data[..]].concat())?;
    Some(
        !matches!(ca.raw_serial(), [] | [0, 0..0x80, ..] | [0xff, 0x80..=0xff, ..])
            && element(SEQUENCE, &subject)? == ca.subject().as_raw()
            && sequence(&[&algorithm, &bits])? == key.raw,
    )
}

fn sequence(elements: &[&[u8]]) -> Option<Vec<u8>> {
    element(SEQUENCE, &elements.concat())
}

fn extension(number: u8, critical: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    sequence(&[&[OBJECT_IDENTIFIER, 3, 0x55, 0x1d, number], critical, &element(OCTET_STRING, value)?])
}

fn time(at: ASN1Time) -> Option<Vec<u8>> {
    let at = Timestamp::from_second(at.timestamp().max(0)).unwrap_or(Timestamp::MAX);
    element(GENERALIZED_TIME, at.strftime("%Y%m%d%H%M%SZ").to_string().as_bytes())
}

#[cfg(test)]
mod tests {
    use x509_parser::prelude::GeneralName;

    use super::*;
    use crate::x509::{CertificateSubject, generate_authority};

    #[test]
    fn an_anchor_has_the_key_of_its_ca_and_permits_one_domain() {
        for subject in [CertificateSubject::Named("corp"), CertificateSubject::TrustDomain("west")] {
            let ca = generate_authority(subject, clock::now()).unwrap().certificate_pem;
            let anchor = constrained_anchor(&ca, "east").unwrap();
            assert_eq!(authority_key(&anchor), authority_key(&ca));
            let der = first_certificate(&anchor).unwrap();
            let (_, parsed) = X509Certificate::from_der(&der).unwrap();
            let permitted = parsed.name_constraints().unwrap().unwrap().value.permitted_subtrees.clone().unwrap();
            assert_eq!(permitted.into_iter().map(|tree| tree.base).collect::<Vec<_>>(), [GeneralName::URI("east")]);
            assert!(parsed.is_ca() && parsed.validity().is_valid());
            assert_eq!(constrained_anchor(&ca, ".local"), None);
        }
    }
}
