//! The addresses, routes and well-known files of the machine.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use server::interfaces::interface_addresses;

/// Where the name servers are listed.
pub const RESOLV_CONF: &str = "/etc/resolv.conf";

/// Where distributions keep the bundle of trusted CAs.
const SYSTEM_CA_PATHS: &[&str] = &[
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The first CA bundle that exists, or nothing.
pub fn system_ca_path() -> String {
    SYSTEM_CA_PATHS
        .iter()
        .find(|path| std::path::Path::new(path).exists())
        .map_or_else(String::new, |p| (*p).to_owned())
}

/// Whether any interface but loopback has an IPv6 address.
pub fn has_ipv6() -> bool {
    interface_addresses().any(|(_, ip)| ip.is_ipv6() && !ip.is_loopback())
}

/// Whether an interface of this machine has the address.
pub fn is_own_address(address: IpAddr) -> bool {
    address.is_loopback() || interface_addresses().any(|(_, own)| own == address)
}

/// The source address of the route to `target`. Nothing is sent.
pub fn source_for(target: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr = if target.is_ipv6() { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(target).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Whether an address text is IPv6.
pub fn is_ipv6(address: &str) -> bool {
    matches!(address.parse(), Ok(IpAddr::V6(_)))
}

/// The path of a socket in the work directory. A path too long for a socket address is cut to 98
/// bytes before `.sock`; the control plane, which knows only the parts, cuts it the same way.
pub fn socket_path(work_dir: &str, stem: &str) -> String {
    const LEN_MAX: usize = 98;
    let mut path = format!("{}/{stem}", work_dir.trim_end_matches('/'));
    if path.len() > LEN_MAX {
        let cut = (0..=LEN_MAX).rev().find(|at| path.is_char_boundary(*at)).unwrap_or(0);
        path.truncate(cut);
    }
    path.push_str(".sock");
    path
}

/// Whether this process runs in a Kubernetes Pod.
pub fn is_pod() -> bool {
    std::env::var_os("POD_NAME").is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_paths_are_cut_to_what_a_socket_address_holds() {
        assert_eq!(socket_path("/w", "kuma-al-web-default"), "/w/kuma-al-web-default.sock");
        let long = socket_path("/w", &"x".repeat(200));
        assert_eq!(long.len(), 98 + 5);
    }
}
