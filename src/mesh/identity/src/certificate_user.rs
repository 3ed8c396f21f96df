//! Users who sign in with a client certificate. As in Kubernetes, the common name is the user, and the organizations are the groups.

use model::Timestamp;

use crate::localhost::{LocalRequest, is_direct};
use crate::user::User;

/// The user of a certificate that the TLS handshake has verified, and when it expires.
///
/// `None` if it has not exactly one common name, or if the request may be that of somebody else: a browser also presents the
/// certificate for pages of other origins, and a reverse proxy for all its clients.
pub fn certificate_user(request: &LocalRequest<'_>, der: &[u8]) -> Option<(User, Timestamp)> {
    let own_origin = format!("https://{}", request.host);
    if !is_direct(request) || !(request.header)("origin").iter().all(|it| it.eq_ignore_ascii_case(&own_origin)) {
        return None;
    }
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    let subject = certificate.subject();
    let [name] = subject.iter_common_name().collect::<Vec<_>>()[..] else { return None };
    let name = name.as_str().ok().filter(|name| !name.is_empty())?.to_owned();
    let groups = subject.iter_organization().filter_map(|group| group.as_str().ok()).map(str::to_owned).collect();
    let expires = Timestamp::from_second(certificate.validity().not_after.timestamp()).unwrap_or(Timestamp::MAX);
    Some((User { name, groups }.authenticated(), expires))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    #[test]
    fn a_certificate_counts_only_for_requests_of_its_owner() {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "alice");
        params.distinguished_name.push(DnType::OrganizationName, "ops");
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        for (name, value, counts) in [
            ("accept", "*/*", true),
            ("origin", "https://cp:5682", true),
            ("sec-fetch-site", "same-origin", true),
            ("origin", "http://cp:5682", false),
            ("origin", "https://cp", false),
            ("origin", "null", false),
            ("sec-fetch-site", "same-site", false),
            ("x-forwarded-for", "10.0.0.2", false),
        ] {
            let header = &|asked: &str| Vec::from_iter((asked == name).then(|| value.to_owned()));
            let request = LocalRequest { peer: ([10, 0, 0, 1], 1).into(), host: "cp:5682", server_name: None, header };
            let user = certificate_user(&request, certificate.der()).map(|(user, _)| user.to_string());
            assert_eq!(user.as_deref(), counts.then_some("alice/ops,mesh-system:authenticated"), "{name}: {value}");
        }
    }
}
