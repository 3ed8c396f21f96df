//! Whether a client accepts the certificate of a gateway. The CAs that it trusts are unknown.

use api_types::RequestVerdict;
use model::Timestamp;
use model::kinds::mesh_gateway::GatewayTls;
use xds::generators::gateway::select_certificates;
use xds::view::GatewayEntry;

/// Whether no usable certificate is for this host.
pub(crate) fn lacks_name(gateway: &GatewayEntry, tls: &GatewayTls, host: &str) -> bool {
    !tls.certificates.iter().filter_map(|it| gateway.certificate(it)).any(|it| has_name(&it.hostnames, host))
}

/// In a certificate, a wildcard stands for exactly one label.
fn has_name(names: &[String], host: &str) -> bool {
    let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
    names.iter().any(|name| name == host || Some(name) == wildcard.as_ref())
}

/// The certificates that a client gets, or why its handshake fails.
pub(super) fn check_certificates(
    gateway: &GatewayEntry,
    tls: &GatewayTls,
    host: &str,
    now: Timestamp,
) -> (RequestVerdict, String) {
    let usable = Vec::from_iter(tls.certificates.iter().filter_map(|it| gateway.certificate(it)));
    let selected = select_certificates(&usable, host);
    let mut served = Vec::new();
    let mut works = !usable.is_empty();
    let mut unusable = Vec::new();
    for (name, read) in tls.certificates.iter().filter_map(|it| gateway.certificates.get_key_value(it.name())) {
        match read {
            Err(why) => unusable.push(format!("the Secret {name:?} {why}")),
            Ok(it) if selected.contains(&&**it) => {
                let problem = if !has_name(&it.hostnames, host) {
                    Some(format!("is not for {host}, but for {}", model::shortened(format!("{:?}", it.hostnames))))
                } else if it.not_after < now {
                    Some(format!("expired at {}", it.not_after))
                } else {
                    (it.not_before > now).then(|| format!("is not valid before {}", it.not_before))
                };
                works &= problem.is_none();
                let state = problem.unwrap_or_else(|| format!("is valid until {}", it.not_after));
                served.push(format!("the certificate in the Secret {name:?} {state}"));
            }
            Ok(_) => {}
        }
    }
    if works {
        (RequestVerdict::Allowed, served.join("; "))
    } else {
        (RequestVerdict::Failed, format!("the handshake fails: {}", [served, unusable].concat().join("; ")))
    }
}
