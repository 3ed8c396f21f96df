//! Facts about this machine that the rules depend on. They are those of the network namespace of the calling thread.

use std::net::IpAddr;

/// The name servers in the text of `resolv.conf(5)`, in its order. Invalid lines are skipped, as glibc does.
pub fn name_servers(resolv_conf: &str) -> Vec<IpAddr> {
    let lines = resolv_conf.lines().map(str::split_whitespace);
    let addresses = lines.filter_map(|mut words| words.next().filter(|word| *word == "nameserver").and(words.next()));
    addresses.filter_map(|address| address.parse().ok()).collect()
}

/// Name of the loopback interface.
pub(crate) fn loopback() -> String {
    const LOOPBACK: u32 = 0x8;
    let interfaces = std::fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    let is_loopback = |name: &String| {
        let flags = std::fs::read_to_string(format!("/sys/class/net/{name}/flags")).unwrap_or_default();
        u32::from_str_radix(flags.trim().trim_start_matches("0x"), 16).is_ok_and(|flags| flags & LOOPBACK != 0)
    };
    let mut names = interfaces.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.find(is_loopback).unwrap_or_else(|| "lo".to_owned())
}

/// Whether any interface but loopback has an IPv6 address.
pub fn has_ipv6() -> bool {
    ipv6_addresses().lines().any(|line| !line.starts_with("00000000000000000000000000000001 "))
}

/// Whether the machine has an IPv6 address that is neither link-local nor one like `::1`.
pub(crate) fn has_routed_ipv6() -> bool {
    ipv6_addresses().lines().any(|line| !line.starts_with("0000") && !line.starts_with("fe80"))
}

/// Whether IPv6 can be used. The interface of a new Pod has its addresses a moment later.
pub(crate) fn can_have_ipv6() -> bool {
    !ipv6_addresses().is_empty()
}

fn ipv6_addresses() -> String {
    std::fs::read_to_string("/proc/thread-self/net/if_inet6").unwrap_or_default()
}
