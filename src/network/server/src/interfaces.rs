//! The network interfaces of this machine.

use std::net::IpAddr;

/// Interfaces of local containers and virtual machines. Other machines have the same addresses on theirs.
const LOCAL_BRIDGES: [&str; 6] = ["docker", "br-", "virbr", "cni", "podman", "lxcbr"];

/// The IP addresses of this machine, each with the name of its interface. Empty if the system cannot list them.
pub fn interface_addresses() -> impl Iterator<Item = (String, IpAddr)> {
    nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(|interface| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        Some((interface.interface_name, v4.or_else(|| Some(IpAddr::V6(address.as_sockaddr_in6()?.ip())))?))
    })
}

/// The addresses of this machine that are not link-local, and not those of local bridges.
pub fn host_addresses() -> Vec<IpAddr> {
    let is_link_local = |ip: &IpAddr| match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    let is_bridge = |interface: &str| LOCAL_BRIDGES.iter().any(|bridge| interface.starts_with(bridge));
    let all = interface_addresses();
    all.filter(|(interface, ip)| !is_bridge(interface) && !is_link_local(ip)).map(|(_, ip)| ip).collect()
}
