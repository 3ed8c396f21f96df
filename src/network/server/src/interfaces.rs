//! The network interfaces of this machine.

use std::net::IpAddr;

/// The IP addresses of this machine, each with the name of its interface. Empty if the system cannot list them.
pub fn interface_addresses() -> impl Iterator<Item = (String, IpAddr)> {
    nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(|interface| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        Some((interface.interface_name, v4.or_else(|| Some(IpAddr::V6(address.as_sockaddr_in6()?.ip())))?))
    })
}
