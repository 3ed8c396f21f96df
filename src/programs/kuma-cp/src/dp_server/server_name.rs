//! The host names for which the server's certificate is valid.

use std::net::IpAddr;

use identity::x509::hosts_of;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The subject alternative names of a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServerNames {
    pub(crate) ips: Vec<IpAddr>,
    /// DNS names, with wildcards.
    pub(crate) names: Vec<String>,
}

impl ServerNames {
    /// The names in the first certificate of a PEM text; empty if it cannot be read.
    pub(crate) fn from_pem(pem: &str) -> Self {
        let mut found = Self::default();
        for host in hosts_of(pem) {
            match host.parse() {
                Ok(ip) => found.ips.push(ip),
                Err(_) => found.names.push(host),
            }
        }
        found
    }

    /// Whether the certificate is valid for this host. A wildcard matches one label (RFC 6125).
    pub(crate) fn hold_for(&self, host: &str) -> bool {
        if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
            return self.ips.iter().any(|own| own.to_canonical() == ip.to_canonical());
        }
        let host = host.trim_end_matches('.');
        self.names.iter().any(|name| match name.strip_prefix("*.") {
            Some(parent) => {
                host.split_once('.').is_some_and(|(label, rest)| !label.is_empty() && rest.eq_ignore_ascii_case(parent))
            }
            None => name.trim_end_matches('.').eq_ignore_ascii_case(host),
        })
    }

    /// The format for messages: `["10.0.0.1" "localhost"]`, addresses first.
    pub(crate) fn listed(&self) -> String {
        let ips = self.ips.iter().map(|ip| format!("{:?}", ip.to_string()));
        let names = self.names.iter().map(|name| format!("{name:?}"));
        format!("[{}]", ips.chain(names).collect::<Vec<_>>().join(" "))
    }
}

/// Whether no certificate in the PEM text is a CA; `false` if the text contains no readable certificate.
pub(super) fn lacks_authority(pem: &str) -> bool {
    let says_no = |der: &[u8]| {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        let constraints = certificate.basic_constraints().ok()?;
        Some(constraints.is_some_and(|constraints| !constraints.value.ca))
    };
    let answers: Vec<_> = pem_blocks::read_certificates(pem).iter().flatten().filter_map(|der| says_no(der)).collect();
    !answers.is_empty() && answers.iter().all(|says_no| *says_no)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_matched_as_certificates_are() {
        let names = ServerNames {
            ips: vec!["10.0.0.1".parse().unwrap(), "::1".parse().unwrap()],
            names: vec!["localhost".to_owned(), "*.example.com".to_owned()],
        };
        for (host, holds) in [
            ("localhost", true),
            ("LOCALHOST.", true),
            ("10.0.0.1", true),
            ("::ffff:10.0.0.1", true),
            ("[::1]", true),
            ("cp.example.com", true),
            ("a.cp.example.com", false),
            ("example.com", false),
            ("10.0.0.2", false),
            ("", false),
        ] {
            assert_eq!(names.hold_for(host), holds, "{host}");
        }
        assert_eq!(names.listed(), r#"["10.0.0.1" "::1" "localhost" "*.example.com"]"#);
    }
}
