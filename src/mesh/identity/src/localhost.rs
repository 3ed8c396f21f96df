//! Detects requests from a program on this machine, as opposed to a browser that runs a foreign web page. Only
//! such requests may be those of the administrator without a token.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::user::User;

/// Headers that proxies add. If one is present, the peer of the connection is not the client.
const FORWARDING_HEADERS: [&str; 11] = [
    "forwarded",
    "via",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-port",
    "x-forwarded-proto",
    "x-forwarded-server",
    "x-real-ip",
    "x-client-ip",
    "x-envoy-external-address",
    "true-client-ip",
];

/// The source addresses of local programs. Other loopback addresses are chosen on purpose: a transparent proxy passes the
/// connections of anonymous clients on from 127.0.0.6, without adding headers.
const LOCAL_PEERS: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// The parts of a request that matter.
pub struct LocalRequest<'a> {
    /// The other end of the TCP connection.
    pub peer: SocketAddr,
    /// `Host` or `:authority`.
    pub host: &'a str,
    /// The name in the TLS handshake. A zone ingress passes TLS on without adding headers, but only for names of services.
    pub server_name: Option<&'a str>,
    /// Returns all values of a header by lower-case name. A value that is not text counts as present.
    pub header: &'a dyn Fn(&str) -> Vec<String>,
}

/// The administrator if the request can only come from this machine; `None` means anonymous.
///
/// All conditions must hold: the peer 127.0.0.1 or ::1, no forwarding header, a loopback `Host` and server name, no
/// cross-site `Sec-Fetch-Site`, and an `Origin`, if any, equal to the requested host.
pub fn local_admin(request: &LocalRequest<'_>) -> Option<User> {
    let header = |name: &str| (request.header)(name);
    let peer_is_local = LOCAL_PEERS.contains(&request.peer.ip().to_canonical());
    let host = loopback_host(request.host)?;
    if let Some(name) = request.server_name {
        loopback_host(name)?;
    }
    let origin_matches = header("origin").iter().all(|origin| same_origin(origin, &host));
    (peer_is_local && is_direct(request) && origin_matches).then(|| User::admin().authenticated())
}

/// Whether no header says that a proxy has forwarded the request, or that a page of another origin has caused it.
pub(crate) fn is_direct(request: &LocalRequest<'_>) -> bool {
    let header = request.header;
    let forwarded = FORWARDING_HEADERS.into_iter().any(|name| header(name).iter().any(|v| !v.is_empty()));
    // Browsers send `Sec-Fetch-Site` only to hosts that they trust, and `[::ffff:127.0.0.1]` is not among them.
    let is_unmarked = request.host.to_ascii_lowercase().starts_with("[::ffff:7f");
    let is_own_page = header("sec-fetch-site").iter().all(|v| matches!(v.as_str(), "" | "same-origin" | "none"));
    !forwarded && !is_unmarked && is_own_page
}

/// A loopback host in canonical form, with its port if it has one.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LoopbackHost {
    name: String,
    port: Option<u16>,
}

/// Whether `host[:port]` names this machine, whatever DNS says.
pub fn is_loopback_host(host: &str) -> bool {
    loopback_host(host).is_some()
}

fn loopback_host(host: &str) -> Option<LoopbackHost> {
    let (name, port) = split_port(host)?;
    let port = match port {
        None => None,
        Some(digits) if digits.bytes().all(|b| b.is_ascii_digit()) => {
            Some(digits.parse::<u16>().ok().filter(|port| *port > 0)?)
        }
        Some(_) => return None,
    };
    let bare = name.to_ascii_lowercase();
    let bare = bare.strip_suffix('.').unwrap_or(&bare);
    if bare == "localhost" {
        return Some(LoopbackHost { name: bare.to_owned(), port });
    }
    let ip: IpAddr = name.parse().ok()?;
    ip.to_canonical().is_loopback().then(|| LoopbackHost { name: ip.to_canonical().to_string(), port })
}

/// Splits `host[:port]`. An IPv6 literal with a port is in brackets.
fn split_port(host: &str) -> Option<(&str, Option<&str>)> {
    if let Some(rest) = host.strip_prefix('[') {
        let (literal, after) = rest.split_once(']')?;
        literal.parse::<Ipv6Addr>().ok()?;
        return match after.strip_prefix(':') {
            Some(port) => Some((literal, Some(port))),
            None => after.is_empty().then_some((literal, None)),
        };
    }
    match host.split_once(':') {
        None => Some((host, None)),
        Some((name, port)) if !port.contains(':') => Some((name, Some(port))),
        Some(_) => Some((host, None)),
    }
}

fn same_origin(origin: &str, host: &LoopbackHost) -> bool {
    let Some((scheme, authority)) = origin.split_once("://") else { return false };
    let default_port = match scheme.to_ascii_lowercase().as_str() {
        "http" => 80,
        "https" => 443,
        _ => return false,
    };
    if authority.contains(['/', '?', '#', '@']) {
        return false;
    }
    loopback_host(authority).is_some_and(|of_origin| {
        of_origin.name == host.name && of_origin.port.unwrap_or(default_port) == host.port.unwrap_or(default_port)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_admin(peer: &str, host: &str, headers: &[(&str, &str)]) -> bool {
        let header =
            |name: &str| headers.iter().filter(|(n, _)| *n == name).map(|(_, v)| (*v).to_owned()).collect::<Vec<_>>();
        local_admin(&LocalRequest { peer: peer.parse().unwrap(), host, server_name: None, header: &header }).is_some()
    }

    #[test]
    fn programs_on_this_machine_are_the_administrator() {
        for (peer, host) in [
            ("127.0.0.1:4000", "localhost:5681"),
            ("127.0.0.1:4000", "LOCALHOST."),
            ("127.0.0.1:4000", "127.0.1.1"),
            ("[::1]:4000", "[::1]:5681"),
            ("[::ffff:127.0.0.1]:4000", "127.0.0.1:5681"),
        ] {
            assert!(is_admin(peer, host, &[]), "{peer} {host}");
        }
        assert!(is_admin("127.0.0.1:1", "localhost:5681", &[("origin", "http://localhost:5681")]));
        assert!(is_admin("127.0.0.1:1", "localhost:5681", &[("sec-fetch-site", "same-origin")]));
        assert!(is_admin("127.0.0.1:1", "localhost", &[("origin", "http://localhost:80")]));
    }

    #[test]
    fn requests_that_a_web_page_can_cause_stay_anonymous() {
        let local = "127.0.0.1:4000";
        for (peer, host, headers) in [
            ("10.0.0.1:4000", "localhost", vec![]),
            (local, "evil.example", vec![]),
            (local, "localhost:", vec![]),
            (local, "localhost:0", vec![]),
            (local, "localhost:+80", vec![]),
            (local, "", vec![]),
            (local, "localhost", vec![("x-forwarded-for", "1.2.3.4")]),
            (local, "localhost", vec![("forwarded", "for=1.2.3.4")]),
            (local, "localhost", vec![("via", "1.1 proxy")]),
            (local, "localhost", vec![("x-forwarded-host", "a")]),
            (local, "localhost", vec![("x-forwarded-proto", "https")]),
            (local, "localhost", vec![("sec-fetch-site", "cross-site")]),
            (local, "localhost", vec![("sec-fetch-site", "none"), ("sec-fetch-site", "cross-site")]),
            (local, "localhost:5681", vec![("origin", "http://evil.example")]),
            (local, "localhost:5681", vec![("origin", "null")]),
            (local, "localhost:5681", vec![("origin", "http://localhost:3000")]),
            (local, "localhost:5681", vec![("origin", "http://127.0.0.1:5681")]),
            (local, "localhost:5681", vec![("origin", "http://localhost:5681/x")]),
            (local, "localhost:5681", vec![("origin", "http://u@localhost:5681")]),
            (local, "localhost:5681", vec![("origin", "ftp://localhost:5681")]),
        ] {
            assert!(!is_admin(peer, host, &headers), "{peer} {host} {headers:?}");
        }
    }

    #[test]
    fn what_a_transparent_proxy_passes_on_is_not_local() {
        for peer in ["127.0.0.6:4000", "[::ffff:127.0.0.6]:4000", "[::6]:4000", "127.9.9.9:4000"] {
            assert!(!is_admin(peer, "localhost:5681", &[]), "{peer}");
        }
    }
}
