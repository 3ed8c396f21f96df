//! Reads certificates from PEM texts. A function about one certificate takes the first of its text.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::Timestamp;
use pem_blocks::Block;
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

use super::first_certificate;

/// The certificates of a text, each with the line break that follows it.
pub(super) fn certificates(pem: &str) -> impl Iterator<Item = &str> {
    pem_blocks::split(pem).filter(Block::is_certificate).map(|block| block.text)
}

/// The first certificate and the issuers that follow it, each ending with a line break.
pub fn leading_chain(pem: &str) -> Vec<String> {
    let mut chain: Vec<String> = Vec::new();
    for certificate in certificates(pem) {
        if chain.last().is_some_and(|last| !is_issued_by(last, certificate)) {
            break;
        }
        chain.push(format!("{}\n", certificate.trim_end()));
    }
    chain
}

/// When a certificate becomes valid, and when it expires.
pub fn validity_period(pem: &str) -> Option<(Timestamp, Timestamp)> {
    read(pem, |certificate| {
        let at = |seconds| Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX);
        Some((at(certificate.validity().not_before.timestamp()), at(certificate.validity().not_after.timestamp())))
    })
}

/// Whether a certificate has the signature of a CA. A self-signed CA is issued by itself.
pub(super) fn is_issued_by(pem: &str, ca: &str) -> bool {
    let verify = |certificate: &X509Certificate<'_>, ca: &X509Certificate<'_>| {
        certificate.issuer() == ca.subject() && certificate.verify_signature(Some(ca.public_key())).is_ok()
    };
    read(pem, |certificate| read(ca, |ca| Some(verify(certificate, ca)))) == Some(true)
}

/// The common name of the issuer of a certificate.
pub(super) fn issuer_name(pem: &str) -> Option<String> {
    read(pem, |certificate| Some(certificate.issuer().iter_common_name().next()?.as_str().ok()?.to_owned()))
}

/// The DNS names and IP addresses of a certificate.
pub fn hosts_of(pem: &str) -> BTreeSet<String> {
    let text = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            Some(v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)).ok()?.to_string())
        }
        _ => None,
    };
    let hosts = read(pem, |certificate| {
        Some(certificate.subject_alternative_name().ok()??.value.general_names.iter().filter_map(text).collect())
    });
    hosts.unwrap_or_default()
}

pub(super) fn read<T>(pem: &str, take: impl FnOnce(&X509Certificate<'_>) -> Option<T>) -> Option<T> {
    let der = first_certificate(pem)?;
    let (_, certificate) = X509Certificate::from_der(&der).ok()?;
    take(&certificate)
}
