//! The addresses at which members reach this control plane.

use std::collections::BTreeSet;

use model::address::is_localhost;
use model::names::{is_unspecified, split_host_port};

use crate::service::{ExposedAddresses, ExposureError, JoinServer};

/// Why a join token can get no addresses.
#[derive(Debug, thiserror::Error)]
pub enum JoinAddressError {
    #[error("the control plane does not know how other machines reach it: use --address")]
    Unknown,
    #[error("expected HOST or HOST:PORT, got {0:?}")]
    Malformed(String),
    #[error("{0}, or name the address with --address")]
    NotExposed(#[from] ExposureError),
    /// With the hosts that the user has chosen.
    #[error("{}: use one of its names, or add this one to the certificate", describe_uncovered(.0))]
    NotInCertificate(Vec<String>),
}

/// The addresses for a join token, as `host:port`.
#[derive(Default)]
pub(crate) struct TokenAddresses {
    pub(crate) addresses: Vec<String>,
    /// The hosts among them for which the certificate of this replica is not valid.
    pub(crate) uncovered_hosts: Vec<String>,
    pub(crate) warning: Option<String>,
}

/// The addresses of the replicas; empty if other machines cannot use their hosts. All are expected on the same port.
pub(crate) fn list_replicas(server: &dyn JoinServer, replica_hosts: Vec<String>) -> Vec<String> {
    let hosts: BTreeSet<_> =
        replica_hosts.into_iter().filter(|host| !is_localhost(host) && !is_unspecified(host)).collect();
    hosts.iter().map(|host| with_port(host, server.port())).collect()
}

/// The addresses for a token whose user has chosen none. `has_other_replicas` tells whether they have hosts of their own.
pub(crate) async fn choose_default(
    server: &dyn JoinServer,
    replica_hosts: Vec<String>,
    has_other_replicas: bool,
) -> Result<TokenAddresses, JoinAddressError> {
    if let Some(cluster) = server.cluster() {
        let ExposedAddresses { hosts, port, warning } = cluster.find_addresses().await?;
        let addresses = hosts.iter().map(|host| with_port(host, port)).collect();
        return Ok(TokenAddresses { addresses, warning: warning.map(str::to_owned), ..TokenAddresses::default() });
    }
    let addresses = list_replicas(server, replica_hosts);
    if !addresses.is_empty() {
        return Ok(TokenAddresses { addresses, ..TokenAddresses::default() });
    }
    let (local, mut hosts): (Vec<_>, Vec<_>) = server.own_hosts().into_iter().partition(|host| is_localhost(host));
    let warning = if hosts.is_empty() {
        hosts.push(local.into_iter().next().ok_or(JoinAddressError::Unknown)?);
        Some(format!("the token works only on the machine of the control plane, because {}", JoinAddressError::Unknown))
    } else {
        has_other_replicas
            .then(|| "the token may lead to only one of the replicas: name all of them with --address".to_owned())
    };
    let addresses = hosts.iter().map(|host| with_port(host, server.port())).collect();
    Ok(TokenAddresses { addresses, warning, ..TokenAddresses::default() })
}

/// Parses the addresses that a user has chosen.
pub(crate) fn parse_chosen(server: &dyn JoinServer, texts: &[String]) -> Result<TokenAddresses, JoinAddressError> {
    let mut chosen = TokenAddresses::default();
    for text in texts {
        let (host, port) = parse(text).ok_or_else(|| JoinAddressError::Malformed(text.clone()))?;
        chosen.addresses.push(with_port(&host, port.unwrap_or(server.port())));
        if server.cluster().is_none() && !server.is_valid_for(&host) {
            chosen.uncovered_hosts.push(host);
        }
    }
    Ok(chosen)
}

impl TokenAddresses {
    /// Returns a warning if some hosts are not in the certificate, and an error if none is.
    pub(crate) fn check_coverage(&self) -> Result<Option<String>, JoinAddressError> {
        let uncovered = &self.uncovered_hosts;
        if uncovered.len() == self.addresses.len() {
            return Err(JoinAddressError::NotInCertificate(uncovered.clone()));
        }
        let warning =
            || format!("{}: the replicas there need certificates of the same CA", describe_uncovered(uncovered));
        Ok((!uncovered.is_empty()).then(warning))
    }
}

fn describe_uncovered(hosts: &[String]) -> String {
    format!("the certificate of this replica is not valid for {}", hosts.join(", "))
}

fn parse(text: &str) -> Option<(String, Option<u16>)> {
    let text = text.strip_prefix("https://").or(text.strip_prefix("grpcs://")).unwrap_or(text).trim_end_matches('/');
    let (host, port) = split_host_port(text).filter(|(host, _)| !is_unspecified(host))?;
    Some((host, port.map(u16::from)))
}

fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_gets_the_port_of_the_server_unless_it_has_one() {
        for (text, expected) in [
            ("CP.example", Some("cp.example:5678")),
            ("https://cp:443/", Some("cp:443")),
            ("fd00::1", Some("[fd00::1]:5678")),
            ("[fd00::1]:1", Some("[fd00::1]:1")),
            ("0.0.0.0", None),
            ("http://cp:5681", None),
            ("cp:x", None),
        ] {
            let address = parse(text).map(|(host, port)| with_port(&host, port.unwrap_or(5678)));
            assert_eq!(address.as_deref(), expected, "{text}");
        }
    }
}
