//! Follows a provided CA to its root, as Envoy will for each certificate that the CA issues.
//!
//! webpki cannot do this, because it supports no name constraints for URIs.

use model::Timestamp;
use x509_parser::error::X509Error;
use x509_parser::prelude::{FromDer as _, GeneralName, GeneralSubtree, X509Certificate};

/// Why proxies would refuse the certificates of a CA.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    #[error("cert[0]: not a valid X.509 certificate")]
    Unreadable,
    #[error("cert[{position}]: its issuer {issuer:?} is missing; append the chain up to the root certificate")]
    MissingIssuer { position: usize, issuer: String },
    #[error(
        "cert[{position}]: its name constraints do not permit the trust domain {trust_domain}; use a CA that permits this \
         URI domain, or set spiffeID.trustDomain to a permitted one"
    )]
    Constrained { position: usize, trust_domain: String },
}

/// Checks that the first certificate of `chain_pem` leads to a root in that chain or among the `trusted` bundles, and may issue the
/// SPIFFE IDs of a trust domain. Returns the position on that path of the certificate that expires first, and when.
///
/// # Errors
/// The first reason why not.
pub fn verify_path<'a>(
    chain_pem: &'a str,
    trusted: impl Iterator<Item = &'a str>,
    trust_domain: &str,
) -> Result<(usize, Timestamp), PathError> {
    let texts = [chain_pem].into_iter().chain(trusted);
    let ders = Vec::from_iter(texts.filter_map(|pem| pem_blocks::read_certificates(pem).ok()).flatten());
    let mut all = Vec::from_iter(ders.iter().filter_map(|der| Some(X509Certificate::from_der(der).ok()?.1)));
    let mut current = (!all.is_empty()).then(|| all.remove(0)).ok_or(PathError::Unreadable)?;
    let mut first_expiry = (0, Timestamp::MAX);
    let mut position = 0;
    loop {
        if !permits(&current, trust_domain) {
            return Err(PathError::Constrained { position, trust_domain: trust_domain.to_owned() });
        }
        // The usual date for "never", the end of the year 9999, is beyond the range of timestamps.
        let expires = Timestamp::from_second(current.validity().not_after.timestamp()).unwrap_or(Timestamp::MAX);
        if expires < first_expiry.1 {
            first_expiry = (position, expires);
        }
        if current.subject() == current.issuer() {
            return Ok(first_expiry);
        }
        // A root may be there with several certificates.
        let issuers = all.iter().enumerate().filter(|(_, issuer)| has_signed(issuer, &current));
        let best = issuers.max_by_key(|(_, it)| (it.subject() == it.issuer(), it.validity().not_after.timestamp()));
        let missing = || PathError::MissingIssuer { position, issuer: current.issuer().to_string() };
        let (index, _) = best.ok_or_else(missing)?;
        current = all.swap_remove(index);
        position += 1;
    }
}

/// Envoy supports more algorithms than are verified here, so only a wrong signature counts.
fn has_signed(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    issuer.subject().to_string().eq_ignore_ascii_case(&certificate.issuer().to_string())
        && certificate.verify_signature(Some(issuer.public_key())) != Err(X509Error::SignatureVerificationError)
}

/// A constraint for URIs is a host, or with a leading dot the end of one (RFC 5280, section 4.2.1.10).
fn permits(certificate: &X509Certificate<'_>, host: &str) -> bool {
    let Ok(Some(constraints)) = certificate.name_constraints() else { return true };
    let compare = |subtrees: &Option<Vec<GeneralSubtree<'_>>>| {
        let matches = subtrees.iter().flatten().filter_map(|subtree| match subtree.base {
            GeneralName::URI(name) => Some(name.to_ascii_lowercase()),
            _ => None,
        });
        Vec::from_iter(matches.map(|name| if name.starts_with('.') { host.ends_with(&name) } else { host == name }))
    };
    let permitted = compare(&constraints.value.permitted_subtrees);
    (permitted.is_empty() || permitted.contains(&true))
        && !compare(&constraints.value.excluded_subtrees).contains(&true)
}

#[cfg(test)]
mod tests {
    use super::super::authority::cross_sign;
    use super::super::{Authority, CertificatePair, CertificateSubject, constrained_anchor, generate_authority};
    use super::*;

    #[test]
    fn a_ca_needs_its_root_and_constraints_that_permit_the_trust_domain() {
        let subject = CertificateSubject::Named;
        let at = |year: i64| Timestamp::from_second(year * 365 * 86_400).unwrap();
        let generate = |name, year| Authority::load(&generate_authority(subject(name), at(year)).unwrap()).unwrap();
        let expiring = || {
            let key = rcgen::KeyPair::generate().unwrap();
            let mut params = rcgen::CertificateParams::default();
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            params.not_after = rcgen::date_time_ymd(2030, 1, 1);
            let certificate_pem = params.self_signed(&key).unwrap().pem();
            Authority::load(&CertificatePair { certificate_pem, key_pem: key.serialize_pem() }).unwrap()
        };
        let [root, impostor, own] = [expiring(), expiring(), generate("own", 55)];
        let issued = cross_sign(&root, &own, subject("own"), at(55)).unwrap();
        let limited = constrained_anchor(root.certificate_pem(), "corp.example").unwrap();
        for (appended, trusted, domain, expected) in [
            (root.certificate_pem(), "", "mesh.local", "Ok(1)"),
            ("", root.certificate_pem(), "mesh.local", "Ok(1)"),
            ("", "", "mesh.local", "Err(MissingIssuer { position: 0"),
            (impostor.certificate_pem(), "", "mesh.local", "Err(MissingIssuer { position: 0"),
            (&limited, "", "corp.example", "Ok(1)"),
            (&limited, "", "a.corp.example", "Err(Constrained { position: 1"),
        ] {
            let found = verify_path(&format!("{issued}{appended}"), [trusted].into_iter(), domain).map(|it| it.0);
            assert!(format!("{found:?}").starts_with(expected), "{found:?} for {domain}, not {expected}");
        }
    }
}
