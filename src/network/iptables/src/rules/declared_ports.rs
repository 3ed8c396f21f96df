//! The rules for a machine that redirects only its declared ports, and its calls to destinations of the mesh. No rule matches
//! routed traffic or the ports of other servers.
//!
//! Incoming connections reach Envoy by `TPROXY`, which changes no packet. So the firewall of the machine still sees the declared
//! port and the real caller, while `REDIRECT` would show it port 15006.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use ipnet::IpNet;

use super::{Chain, DNS_PORT, INBOUND, INBOUND_REDIRECT, Maker, OUTBOUND, OUTBOUND_REDIRECT, exclude_ports};
use crate::exclusions::Family;
use crate::reply_route::MARK;

/// The port at which `kuma-dp` answers the DNS queries of containers.
pub const CONTAINER_DNS_PORT: u16 = 15054;
/// With `preserveSourceAddress`, the application sees its callers at these ports. They are below those that Linux gives to
/// clients, because Envoy already has a socket with the address and port of each caller.
pub const SOURCE_PORTS: RangeInclusive<u16> = 1024..=32767;

/// With `br_netfilter`, a bridge passes its packets to iptables early, and the kernel then forgets the socket of `TPROXY`.
const FROM_BRIDGE: &str = "-m physdev --physdev-is-in";
const FOR_THIS_MACHINE: &str = "-p tcp -m addrtype --dst-type LOCAL";

/// The traffic that a machine sends to its proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredTraffic {
    /// The ports that other machines reach only through the proxy.
    pub ports: BTreeSet<u16>,
    /// Those of `ports` that the proxy serves at the moment. Connections to the others are refused.
    pub open_ports: BTreeSet<u16>,
    /// Those of `ports` at which a server listens on one address of the machine, other than loopback.
    pub bound_ports: BTreeSet<u16>,
    /// The ranges of virtual IP addresses.
    pub ranges: Vec<IpNet>,
    /// The ports of containers that are published as declared ports, each with its bridge. The calls of these containers to the
    /// mesh are redirected too.
    pub containers: BTreeMap<SocketAddr, String>,
    /// Whether the kernel has loaded `br_netfilter`. The rules that it needs would otherwise load it.
    pub has_bridge_filter: bool,
}

impl Maker<'_> {
    /// The table `filter` comes last, because it refuses what the table `mangle` has not given to Envoy.
    pub(super) fn redirect_declared(&self, traffic: &DeclaredTraffic) -> String {
        self.join_tables([
            ("raw", [self.separate_own_queries(), self.drop_cookies(&traffic.bound_ports, "")].concat()),
            ("mangle", self.deliver_declared_ports(traffic)),
            ("nat", self.translate_declared(traffic)),
            ("filter", self.guard_declared_ports(traffic)),
        ])
    }

    fn is_own_family(&self, ip: IpAddr) -> bool {
        Family::from_address(ip) == self.family
    }

    /// A query of `kuma-dp` could have the same source port as the one that it forwards. The zone applies only to the
    /// direction of the query, so that replies need no rule, which would also match those for containers.
    fn separate_own_queries(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.redirects_dns() {
            let uid = &self.machine.uid;
            let zone = self.config.redirect.dns.port;
            let rule = format!("-p udp --dport {DNS_PORT} -m owner --uid-owner {uid} -j CT --zone-orig {zone}");
            self.chain("OUTPUT", &mut lines).append(&rule, "track DNS queries of kuma-dp apart");
        }
        lines
    }

    /// `TPROXY` changes no address, so a SYN cookie of Envoy is valid for the application too. Where the end of the handshake would
    /// reach the application, Envoy must not send one; the caller then repeats its SYN. That is so for `bound_ports`, because
    /// `-m socket` takes their listeners for open connections. Only a SYN-ACK with a cookie has no socket.
    fn drop_cookies(&self, ports: &BTreeSet<u16>, condition: &str) -> Vec<String> {
        let mut lines = Vec::new();
        let mut output = self.chain("OUTPUT", &mut lines);
        for port in ports {
            let answer = format!("! -o {} -p tcp --sport {port} --tcp-flags SYN,ACK SYN,ACK", self.machine.loopback);
            let rule = format!("{answer} {condition}-m owner ! --socket-exists -j DROP");
            output.insert(&rule, "the application would accept this SYN cookie");
        }
        lines
    }

    fn deliver_declared_ports(&self, traffic: &DeclaredTraffic) -> Vec<String> {
        let loopback = &self.machine.loopback;
        let envoy_port = self.config.redirect.inbound.port;
        let mut lines = vec![format!("-N {INBOUND}"), format!("-N {INBOUND_REDIRECT}")];
        let rule = format!("! -i {loopback} {FOR_THIS_MACHINE} -j {INBOUND}");
        self.chain("PREROUTING", &mut lines).append(&rule, "find connections to the declared ports");
        let mut inbound = self.chain(INBOUND, &mut lines);
        for port in &traffic.open_ports {
            inbound.append(&format!("-p tcp --dport {port} -j {INBOUND_REDIRECT}"), "envoy serves this port");
        }

        let mut redirect = self.chain(INBOUND_REDIRECT, &mut lines);
        redirect.append("-p tcp ! --syn -m socket -j RETURN", "open connections keep their sockets");
        if self.config.preserve_source_address {
            // Conntrack changes the port of a caller that Envoy has recently used towards the application. `TPROXY` would look for
            // the socket of the unchanged port.
            redirect.append(
                "-p tcp ! --syn -m conntrack --ctstate SNAT -j RETURN",
                "this connection has another source port",
            );
        }
        // Conntrack can be made to report the source as the original destination, for which Envoy has an outbound.
        for range in traffic.ranges.iter().filter(|range| self.is_own_family(range.addr())) {
            redirect.append(&format!("-s {range} -j DROP"), "no caller has a virtual address");
        }
        if traffic.has_bridge_filter {
            redirect.append(&format!("{FROM_BRIDGE} -j RETURN"), "the table nat redirects what a bridge has received");
        }
        redirect.append(&format!("-p tcp -j TPROXY --on-port {envoy_port}"), "deliver the connection to envoy");

        let mut forward = self.chain("FORWARD", &mut lines);
        for (socket, bridge) in traffic.containers.iter().filter(|(socket, _)| self.is_own_family(socket.ip())) {
            let routed = format!("! -i {bridge} -d {} -p tcp --dport {} --syn", socket.ip(), socket.port());
            forward.insert(
                &format!("{routed} -m conntrack ! --ctstate DNAT -j DROP"),
                "neighbors must not route around the proxy",
            );
        }
        if self.config.preserve_source_address {
            // These connections skip `TPROXY` after their SYN.
            lines.extend(self.drop_cookies(&traffic.ports, "-m conntrack --ctstate SNAT "));
        }
        self.require_port_owner(&mut lines);
        let mut input = self.chain("INPUT", &mut lines);
        for (protocol, port) in [("tcp", envoy_port), ("tcp", CONTAINER_DNS_PORT), ("udp", CONTAINER_DNS_PORT)] {
            let rule = format!("! -i {loopback} -p {protocol} --dport {port} -m conntrack ! --ctstate DNAT -j DROP");
            input.insert(&rule, "other machines do not reach the ports of the proxy");
        }
        lines
    }

    /// Refuses connections that would reach the application: those to closed ports, and those for which another rule has ended
    /// the table `mangle`.
    fn guard_declared_ports(&self, traffic: &DeclaredTraffic) -> Vec<String> {
        let mut lines = vec![format!("-N {INBOUND}")];
        let mut input = self.chain("INPUT", &mut lines);
        for port in &traffic.ports {
            let rule = format!("! -i {} -p tcp --dport {port} --syn -j {INBOUND}", self.machine.loopback);
            input.insert(&rule, "check connections to a declared port");
        }
        for container in self.match_containers(traffic) {
            for (protocol, port) in [("tcp", self.config.redirect.outbound.port), ("udp", CONTAINER_DNS_PORT)] {
                input.insert(
                    &format!("{container} -p {protocol} --dport {port} -j ACCEPT"),
                    "this container uses the proxy",
                );
            }
        }
        let mut inbound = self.chain(INBOUND, &mut lines);
        inbound.append(
            "-m socket --transparent --nowildcard -j RETURN",
            "the firewall decides about connections to envoy",
        );
        inbound.append("-p tcp -j REJECT --reject-with tcp-reset", "refuse connections that would bypass envoy");
        lines
    }

    fn match_containers(&self, traffic: &DeclaredTraffic) -> BTreeSet<String> {
        let containers = traffic.containers.iter().filter(|(socket, _)| self.is_own_family(socket.ip()));
        containers.map(|(socket, bridge)| format!("-i {bridge} -s {}", socket.ip())).collect()
    }

    fn translate_declared(&self, traffic: &DeclaredTraffic) -> Vec<String> {
        let mut lines = [INBOUND, OUTBOUND, OUTBOUND_REDIRECT].map(|chain| format!("-N {chain}")).to_vec();
        let mut prerouting = self.chain("PREROUTING", &mut lines);
        for container in self.match_containers(traffic) {
            prerouting
                .insert(&format!("{container} -p tcp --syn -j {OUTBOUND_REDIRECT}"), "this container calls the mesh");
            // Docker gives containers other name servers if those of the machine are local.
            if self.config.redirect.dns.enabled && self.family == Family::V4 {
                let rule = format!("{container} -p udp --dport {DNS_PORT} -j REDIRECT --to-ports {CONTAINER_DNS_PORT}");
                prerouting.insert(&rule, "this container resolves the names of the mesh");
            }
        }
        prerouting.insert(&format!("{FOR_THIS_MACHINE} --syn -j {INBOUND}"), "find connections to the declared ports");

        let mut inbound = self.chain(INBOUND, &mut lines);
        for port in traffic.open_ports.iter().filter(|_| traffic.has_bridge_filter) {
            let rule = format!(
                "-p tcp --dport {port} {FROM_BRIDGE} -j REDIRECT --to-ports {}",
                self.config.redirect.inbound.port
            );
            inbound.append(&rule, "redirect a connection from a bridge to envoy");
        }
        for port in &traffic.ports {
            inbound.append(&format!("-p tcp --dport {port} -j ACCEPT"), "docker must not forward a declared port");
        }

        self.chain("OUTPUT", &mut lines).insert(&format!("-j {OUTBOUND}"), "find calls to the mesh");
        self.select_own_calls(&mut self.chain(OUTBOUND, &mut lines), traffic);
        self.redirect_destinations(&mut self.chain(OUTBOUND_REDIRECT, &mut lines), traffic);
        if self.config.preserve_source_address {
            let ports = format!("{}-{}", SOURCE_PORTS.start(), SOURCE_PORTS.end());
            let rule =
                format!("-o {} -p tcp -m connmark --mark {MARK} -j SNAT --to-source :{ports}", self.machine.loopback);
            self.chain("POSTROUTING", &mut lines).insert(&rule, "keep clear of the source ports of callers");
        }
        lines
    }

    fn select_own_calls(&self, chain: &mut Chain<'_>, traffic: &DeclaredTraffic) {
        let redirect = &self.config.redirect;
        let loopback = &self.machine.loopback;
        let by_proxy = format!("-m owner --uid-owner {}", self.machine.uid);
        chain.append(&format!("-s {} -o {loopback} -j RETURN", self.passthrough()), "envoy calls its application");
        for port in &traffic.ports {
            let to_itself = format!("-o {loopback} ! -d {} -p tcp --dport {port} --syn {by_proxy}", self.localhost());
            chain.append(
                &format!("{to_itself} -j REDIRECT --to-ports {}", redirect.inbound.port),
                "envoy calls its own inbound",
            );
        }
        chain.append(&format!("{by_proxy} -j RETURN"), "kuma-dp and envoy are not redirected");
        for server in self.machine.dns_servers.iter().filter(|_| self.redirects_dns()) {
            let rule = format!("-d {server} -p udp --dport {DNS_PORT} -j REDIRECT --to-ports {}", redirect.dns.port);
            chain.append(&rule, "kuma-dp answers DNS queries");
        }
        chain.append(&format!("-o {loopback} -j RETURN"), "calls within this machine are not redirected");
        // A connection from before the join may be new to conntrack.
        chain.append(&format!("-p tcp --syn -j {OUTBOUND_REDIRECT}"), "only new connections are redirected");
    }

    fn redirect_destinations(&self, chain: &mut Chain<'_>, traffic: &DeclaredTraffic) {
        let outbound = &self.config.redirect.outbound;
        exclude_ports(chain, outbound, "outbound");
        for range in traffic.ranges.iter().filter(|range| self.is_own_family(range.addr())) {
            let rule = format!("-d {range} -p tcp -j REDIRECT --to-ports {}", outbound.port);
            chain.append(&rule, "redirect calls to virtual addresses");
        }
    }
}
