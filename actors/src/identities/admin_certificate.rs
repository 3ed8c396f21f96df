//! Certificates for the admin listeners of proxies, through which the control plane reads Envoy's state.

use std::sync::Arc;

use identity::CertificatePair;
use identity::x509::{Authority, Purpose, X509Error, issue_for_hosts, proxy_host};
use model::Key;
use model::kinds::dataplane::Dataplane;
use model::kinds::secret::{ENVOY_ADMIN_CA, Secret};
use model::registry::GLOBAL_SECRET;
use store::State;
use tracing::warn;
use xds::ContentHash;
use xds::generators::admin::AdminCerts;

use super::issuer::{CertificateIssuer, lock};
use crate::credentials::TokenHash;
use crate::proxy_id::ProxyId;

/// Whether `key` names the GlobalSecret with the CA of the admin listeners.
pub(crate) fn is_admin_ca(key: &Key) -> bool {
    key.kind == GLOBAL_SECRET && *key.name == *ENVOY_ADMIN_CA
}

/// The inputs of an admin certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AdminCertificateRequest {
    ca: CertificatePair,
    /// The proxy's address, and the host name by which the control plane identifies the proxy.
    hosts: [String; 2],
}

/// The state of a connected proxy's admin certificate. The certificate is issued once per stream, and again when the proxy's
/// address or the CA changes.
#[derive(Debug, Default)]
pub(crate) struct AdminCertificate {
    /// The address and the CA version for which the last certificate was requested.
    issued_for: Option<(String, u64)>,
    is_issuing: bool,
}

impl AdminCertificate {
    /// Returns `false` while a certificate is being issued.
    pub(crate) fn is_settled(&self) -> bool {
        !self.is_issuing
    }

    /// The request for a certificate, if one is needed.
    pub(crate) fn step(&mut self, state: &State, id: &ProxyId) -> Option<AdminCertificateRequest> {
        let address = state.get(&id.dataplane())?.spec::<Dataplane>()?.address();
        let secret = state.get(&Key::global(GLOBAL_SECRET, ENVOY_ADMIN_CA))?;
        let wanted = Some((address.to_owned(), secret.meta.version));
        if self.is_issuing || self.issued_for == wanted {
            return None;
        }
        let bundle = secret.spec::<Secret>()?.bytes();
        let ca = CertificatePair::from_bundle(std::str::from_utf8(bundle).ok()?)?;
        self.is_issuing = true;
        self.issued_for = wanted;
        Some(AdminCertificateRequest { ca, hosts: [address.to_owned(), proxy_host(&id.mesh, &id.name)] })
    }

    /// Records that the request has finished.
    pub(crate) fn issued(&mut self, certificate: Option<Arc<AdminCerts>>) -> Option<Arc<AdminCerts>> {
        self.is_issuing = false;
        certificate
    }
}

impl CertificateIssuer {
    /// Issues an admin certificate, or returns the cached one for the same proxy and token. `None` if issuing fails: the
    /// proxy then cannot be inspected.
    pub(crate) async fn issue_admin(
        &self,
        token: TokenHash,
        wanted: AdminCertificateRequest,
    ) -> Option<Arc<AdminCerts>> {
        let kept = lock(&self.admins).get(&wanted.hosts).filter(|(of, _)| *of == token).map(|(_, kept)| kept);
        if let Some(kept) = kept.filter(|kept| kept.ca == wanted.ca.certificate_pem.as_bytes()) {
            return Some(kept);
        }
        let hosts = wanted.hosts.clone();
        let made = async {
            let hash = ContentHash::from_content(wanted.ca.to_bundle().as_bytes());
            let ca = self.load_ca(hash, &wanted.ca)?;
            self.sign(ca.signer.signs_quickly(), move || make(&wanted, &ca.signer)).await
        };
        match made.await {
            Ok(certificate) => {
                lock(&self.admins).insert(hosts, token, &certificate);
                Some(certificate)
            }
            Err(error) => {
                warn!(address = hosts[0], %error, "could not issue a certificate for the admin listener, so this proxy cannot be inspected");
                None
            }
        }
    }
}

fn make(wanted: &AdminCertificateRequest, ca: &Authority) -> Result<Arc<AdminCerts>, X509Error> {
    // Include the address only if it is an IP address. The proxy chooses its own address, so it could otherwise obtain a
    // certificate for the host name of the control plane or of another proxy.
    let is_ip = wanted.hosts[0].parse::<std::net::IpAddr>().is_ok();
    let hosts = if is_ip { &wanted.hosts[..] } else { &wanted.hosts[1..] };
    let pair = issue_for_hosts(ca, hosts, Purpose::Server, clock::now())?;
    let certificate = AdminCerts {
        ca: wanted.ca.certificate_pem.clone().into_bytes(),
        cert: pair.certificate_pem.into_bytes(),
        key: pair.key_pem.into_bytes(),
    };
    Ok(Arc::new(certificate))
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, Engine};
    use identity::x509::{CertificateSubject, generate_authority};

    use super::*;

    #[test]
    fn a_proxy_gets_no_certificate_for_the_name_of_another() {
        let ca = generate_authority(CertificateSubject::INTER_CP, clock::now()).unwrap();
        let hosts = [proxy_host("default", "other"), proxy_host("default", "own")];
        let signer = Authority::load(&ca).unwrap();
        let made = make(&AdminCertificateRequest { ca, hosts: hosts.clone() }, &signer).unwrap();
        let pem = String::from_utf8_lossy(&made.cert);
        let base64: String = pem.lines().skip(1).take_while(|line| !line.starts_with('-')).collect();
        let der = BASE64_STANDARD.decode(base64).unwrap();
        assert_eq!(hosts.map(|host| String::from_utf8_lossy(&der).contains(&host)), [false, true]);
    }
}
