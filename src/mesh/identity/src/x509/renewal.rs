//! The certificate of servers that is renewed while clients keep trusting it.
//!
//! Clients are given the authorities once, when they start. So an authority is known to new clients for a year before it
//! signs anything, and it signs nothing in the last year of its life.

use std::net::IpAddr;

use jiff::SignedDuration;
use model::Timestamp;

use super::authority::{Authority, CertificateSubject, generate_authority};
use super::inspect::{certificates, hosts_of, validity_period};
use super::server::{KeyAlgorithm, issue_server};
use super::{CertificatePair, X509Error, later};

pub(super) const YEAR: SignedDuration = SignedDuration::from_hours(365 * 24);
/// An authority with less time left gets a successor.
const SUCCESSOR_BEFORE_END: SignedDuration = SignedDuration::from_hours(2 * 365 * 24);
/// A server certificate with less time left is renewed.
pub(super) const RENEWED_BEFORE_END: SignedDuration = SignedDuration::from_hours(120 * 24);

/// A server certificate, and all that is needed to renew it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RenewableCertificate {
    /// The certificate, the authority that signed it, and their key.
    pub server: Option<CertificatePair>,
    /// The certificates that clients trust, in PEM.
    pub trusted: String,
    /// The authorities that can sign, oldest first. Empty when the certificate was made by somebody else.
    pub authorities: Vec<CertificatePair>,
}

impl RenewableCertificate {
    /// What has to replace it now; `None` when it is good for these hosts.
    ///
    /// # Errors
    /// If a host is not valid in a certificate, or the generator fails.
    pub fn renewed(&self, common_name: &str, hosts: &[String], now: Timestamp) -> Result<Option<Self>, X509Error> {
        let is_good = self.server.as_ref().is_some_and(|server| {
            let left = left(&server.certificate_pem, now);
            left > RENEWED_BEFORE_END && holds_for(&server.certificate_pem, hosts)
        });
        let newest = self.authorities.last().map(|authority| left(&authority.certificate_pem, now));
        if is_good && newest.is_none_or(|left| left > SUCCESSOR_BEFORE_END) {
            return Ok(None);
        }
        let mut next = self.clone();
        next.authorities.retain(|authority| left(&authority.certificate_pem, now).is_positive());
        if newest.is_none_or(|left| left <= SUCCESSOR_BEFORE_END) {
            let authority = generate_authority(CertificateSubject::Named(common_name), now)?;
            next.trusted = unexpired(&self.trusted, now);
            next.trusted.push_str(&authority.certificate_pem);
            next.authorities.push(authority);
        }
        if !is_good {
            let can_sign = |authority: &&CertificatePair| left(&authority.certificate_pem, now) > YEAR;
            let signer = next.authorities.iter().find(can_sign).or(next.authorities.last());
            let signer = signer.ok_or_else(|| X509Error::KeyPair("no authority".to_owned()))?;
            // All replicas serve it, also if the clock of this one is ahead.
            let validity = Timestamp::UNIX_EPOCH..later(now, YEAR.as_secs());
            next.server = Some(issue_server(&Authority::load(signer)?, hosts, KeyAlgorithm::P256, validity)?);
        }
        Ok(Some(next))
    }
}

/// How long the first certificate of a PEM text is valid; not at all when there is none.
fn left(pem: &str, now: Timestamp) -> SignedDuration {
    validity_period(pem).map_or(SignedDuration::ZERO, |(_, end)| now.duration_until(end))
}

/// The certificates of a PEM text that have not expired.
fn unexpired(pem: &str, now: Timestamp) -> String {
    certificates(pem)
        .filter(|part| left(part, now).is_positive())
        .map(|part| format!("{}\n", part.trim_end()))
        .collect()
}

/// Whether the first certificate of a PEM text is valid for all these hosts.
fn holds_for(pem: &str, hosts: &[String]) -> bool {
    let named = hosts_of(pem);
    hosts.iter().all(|host| named.contains(&host.parse::<IpAddr>().map_or_else(|_| host.clone(), |ip| ip.to_string())))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier as _;
    use rustls_pki_types::UnixTime;

    use super::*;

    const HOST: &str = "kuma-control-plane.kuma-system.svc";

    fn is_trusted(trusted: &str, served: &RenewableCertificate, now: Timestamp) -> bool {
        let mut roots = rustls::RootCertStore::empty();
        for der in pem_blocks::read_certificates(trusted).unwrap() {
            roots.add(der).unwrap();
        }
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build().unwrap();
        let pem = &served.server.as_ref().unwrap().certificate_pem;
        let chain = pem_blocks::read_certificates(pem).unwrap();
        let at = UnixTime::since_unix_epoch(Duration::from_secs(now.as_second().unsigned_abs()));
        let host = HOST.try_into().unwrap();
        verifier.verify_server_cert(&chain[0], &chain[1..], &host, &[], at).is_ok()
    }

    #[test]
    fn clients_that_started_within_a_year_trust_the_server_for_ever() {
        let hosts = [HOST.to_owned()];
        let mut now: Timestamp = "2026-05-01T10:00:00Z".parse().unwrap();
        let mut certificate = RenewableCertificate::default().renewed("kuma-ca", &hosts, now).unwrap().unwrap();
        let mut clients = std::collections::VecDeque::new();
        let mut renewals = 0;
        for _ in 0..360 {
            if let Some(renewed) = certificate.renewed("kuma-ca", &hosts, now).unwrap() {
                assert_eq!(renewed.renewed("kuma-ca", &hosts, now).unwrap(), None, "one renewal is enough");
                (certificate, renewals) = (renewed, renewals + 1);
            }
            clients.push_back(certificate.trusted.clone());
            assert!(clients.iter().all(|trusted| is_trusted(trusted, &certificate, now)), "{now}");
            if clients.len() > 12 {
                clients.pop_front();
            }
            now += SignedDuration::from_hours(30 * 24);
        }
        assert!((30..70).contains(&renewals), "{renewals}");
        assert!(certificate.trusted.matches("BEGIN").count() <= 2, "expired authorities are forgotten");
    }

    #[test]
    fn another_host_needs_another_certificate() {
        let now = "2026-05-01T10:00:00Z".parse().unwrap();
        let hosts = [HOST.to_owned()];
        let first = RenewableCertificate::default().renewed("kuma-ca", &hosts, now).unwrap().unwrap();
        let more = [HOST.to_owned(), "10.0.0.1".to_owned()];
        let second = first.renewed("kuma-ca", &more, now).unwrap().unwrap();
        assert_eq!((&second.trusted, second.renewed("kuma-ca", &more, now)), (&first.trusted, Ok(None)));
    }

    #[test]
    fn a_certificate_of_somebody_else_is_kept_while_it_is_good() {
        let mut now = "2026-05-01T10:00:00Z".parse().unwrap();
        let hosts = [HOST.to_owned()];
        let mut given = RenewableCertificate::default().renewed("their-ca", &hosts, now).unwrap().unwrap();
        given.authorities.clear();
        assert_eq!(given.renewed("kuma-ca", &hosts, now), Ok(None));
        now += SignedDuration::from_hours(300 * 24);
        let own = given.renewed("kuma-ca", &hosts, now).unwrap().unwrap();
        assert!(own.trusted.starts_with(&given.trusted) && is_trusted(&own.trusted, &own, now));
    }
}
