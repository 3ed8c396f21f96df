//! The addresses at which members reach this control plane.

use std::collections::BTreeSet;
use std::net::IpAddr;

use join::JoinRefusal;
use model::names::{is_unspecified, split_host_port};

use crate::control_plane::JoinServer;
use crate::control_plane_ca::{add_names, replica_hosts};
use crate::request::call::Call;
use crate::response::errors::Problem;
use crate::settings::ApiState;

const TITLE: &str = "Invalid request";

pub(super) fn server(api: &ApiState) -> Result<&dyn JoinServer, JoinRefusal> {
    let missing =
        || JoinRefusal::Invalid("joining needs TLS on the port for zones (multizone.global.kds.tlsEnabled)".into());
    api.join_server.get().map(|server| &**server).ok_or_else(missing)
}

/// The replicas of the group; empty if other machines cannot use their addresses. All are expected on the same port.
pub(super) fn of_replicas(api: &ApiState, server: &dyn JoinServer) -> Vec<String> {
    let hosts: BTreeSet<_> = replica_hosts(api).into_iter().filter(|host| !is_loopback(host)).collect();
    hosts.iter().map(|host| with_port(host, server.port())).collect()
}

/// The addresses for a token whose user has chosen none.
pub(super) fn by_default(
    api: &ApiState,
    server: &dyn JoinServer,
    warnings: &mut Vec<String>,
) -> Result<Vec<String>, Problem> {
    let replicas = of_replicas(api, server);
    if !replicas.is_empty() {
        return Ok(replicas);
    }
    let (local, mut hosts): (Vec<_>, Vec<_>) = server.own_hosts().into_iter().partition(|host| is_loopback(host));
    if hosts.is_empty() {
        let unknown = "the control plane does not know how other machines reach it: use --address";
        hosts.push(local.into_iter().next().ok_or_else(|| Problem::invalid_field(TITLE, "addresses", unknown))?);
        warnings.push(format!("the token works only on the machine of the control plane, because {unknown}"));
    } else if api.store.epoch().is_none() && api.peers.as_ref().is_some_and(|peers| peers.members().len() > 1) {
        warnings.push("the token may lead to only one of the replicas: name all of them with --address".to_owned());
    }
    Ok(hosts.iter().map(|host| with_port(host, server.port())).collect())
}

/// Checks the addresses that a user has chosen, and has the certificates of the group cover them.
pub(super) async fn chosen(
    call: &Call,
    server: &dyn JoinServer,
    texts: &[String],
    warnings: &mut Vec<String>,
) -> Result<Vec<String>, Problem> {
    let invalid = |why: String| Problem::invalid_field(TITLE, "addresses", why);
    let (mut addresses, mut uncovered) = (Vec::new(), Vec::new());
    for text in texts {
        let (host, port) = parse(text).ok_or_else(|| invalid(format!("expected HOST or HOST:PORT, got {text:?}")))?;
        addresses.push(with_port(&host, port.unwrap_or(server.port())));
        if !server.is_valid_for(&host) {
            uncovered.push(host);
        }
    }
    if !uncovered.is_empty() && !add_names(call, &uncovered).await? {
        let why = format!("the certificate of this replica is not valid for {}", uncovered.join(", "));
        if uncovered.len() == addresses.len() {
            return Err(invalid(format!("{why}: use one of its names, or add this one to the certificate")));
        }
        warnings.push(format!("{why}: the replicas there need certificates of the same CA"));
    }
    Ok(addresses)
}

fn parse(text: &str) -> Option<(String, Option<u16>)> {
    let text = text.strip_prefix("https://").or(text.strip_prefix("grpcs://")).unwrap_or(text).trim_end_matches('/');
    let (host, port) = split_host_port(text).filter(|(host, _)| !is_unspecified(host))?;
    Some((host, port.map(u16::from)))
}

fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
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
