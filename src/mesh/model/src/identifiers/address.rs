//! Addresses that a proxy or a zone names for itself, and to which others would connect.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Where clouds serve the credentials of a machine, beside link-local addresses.
const METADATA_SERVICES: [IpAddr; 5] = [
    // AWS
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    // Amazon EKS Pod Identity
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x23)),
    // Google Cloud
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
    // Azure WireServer
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    // Alibaba Cloud
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
];

/// Whether the host of a URL, or an address, is `localhost` or on the loopback interface.
pub fn is_localhost(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
}

/// Whether an address can be that of one other machine. False for loopback, link-local and similar addresses, and for the
/// metadata services of clouds.
pub fn is_remote(address: IpAddr) -> bool {
    let address = address.to_canonical();
    let is_on_link = match address {
        IpAddr::V4(ip) => ip.is_link_local() || ip.is_broadcast(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    let is_own = address.is_loopback() || address.is_unspecified();
    !(is_own || is_on_link || address.is_multicast() || METADATA_SERVICES.contains(&address))
}

/// Whether an IP address or host name, without a port, is written as an IPv6 address.
pub fn is_ipv6(host: &str) -> bool {
    host.contains(':')
}
