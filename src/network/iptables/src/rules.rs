//! The rules, in the format of `iptables-restore`.

mod conntrack;
mod declared_ports;
mod port_owner;
mod source_address;

use transparent_proxy::{DirectionConfig, TproxySettings};

pub use self::declared_ports::{CONTAINER_DNS_PORT, DeclaredTraffic, SOURCE_PORTS};
use crate::exclusions::{BadExclusion, Family, excluded_ips, uid_exclusions, virtual_networks};

/// Prefix of the rules' comments. It marks the rules that `uninstall` removes.
pub(crate) const COMMENT_PREFIX: &str = "kuma/mesh/transparent/proxy/";
/// Prefix of the names of chains.
pub(crate) const CHAIN_PREFIX: &str = "KUMA_MESH";
const INBOUND: &str = "KUMA_MESH_INBOUND";
const OUTBOUND: &str = "KUMA_MESH_OUTBOUND";
const INBOUND_REDIRECT: &str = "KUMA_MESH_INBOUND_REDIRECT";
const OUTBOUND_REDIRECT: &str = "KUMA_MESH_OUTBOUND_REDIRECT";
const SKIP: &str = "skip further processing for configured IP addresses, ports and UIDs";
const DNS_PORT: u16 = 53;
/// A port on which nothing listens. The table `nat` cannot refuse a connection in another way.
pub(crate) const CLOSED_PORT: u16 = 1;
/// Maximum length of a comment in iptables, in bytes.
const COMMENT_LEN_MAX: usize = 254;

/// Facts about the machine that the rules depend on.
#[derive(Clone, Debug)]
pub struct Machine {
    /// User of kuma-dp.
    pub uid: String,
    /// Name of the loopback interface.
    pub loopback: String,
    /// Name servers of the address family.
    pub dns_servers: Vec<String>,
    /// Whether Docker has its own chain for DNS.
    pub has_docker_output: bool,
}

/// Creates the rules of one address family.
struct Maker<'a> {
    config: &'a TproxySettings,
    machine: &'a Machine,
    family: Family,
}

/// A chain under construction.
struct Chain<'a> {
    name: &'static str,
    comments: bool,
    inserted: usize,
    lines: &'a mut Vec<String>,
}

impl Chain<'_> {
    fn append(&mut self, rule: &str, comment: &str) {
        let place = format!("-A {}", self.name);
        self.push(&place, rule, comment);
    }

    /// Inserts a rule before the existing ones, but after those that were inserted earlier.
    fn insert(&mut self, rule: &str, comment: &str) {
        self.inserted += 1;
        let place = format!("-I {} {}", self.name, self.inserted);
        self.push(&place, rule, comment);
    }

    fn push(&mut self, place: &str, rule: &str, comment: &str) {
        let mut text = format!("{COMMENT_PREFIX}{comment}");
        text.truncate(COMMENT_LEN_MAX);
        let commented = if self.comments { format!(" -m comment --comment \"{text}\"") } else { String::new() };
        self.lines.push(format!("{place}{commented} {rule}"));
    }
}

/// All tables of an address family that have rules.
///
/// # Errors
/// If an exclusion or a network is invalid.
pub fn rules(config: &TproxySettings, machine: &Machine, family: Family) -> Result<String, BadExclusion> {
    let maker = Maker { config, machine, family };
    Ok(maker.join_tables([("raw", maker.raw()), ("nat", maker.nat()?), ("mangle", maker.mangle()?)]))
}

/// The same for a machine that redirects only `traffic`.
pub(crate) fn rules_for_declared(
    config: &TproxySettings,
    machine: &Machine,
    family: Family,
    traffic: &DeclaredTraffic,
) -> String {
    Maker { config, machine, family }.redirect_declared(traffic)
}

impl Maker<'_> {
    fn join_tables<const COUNT: usize>(&self, tables: [(&str, Vec<String>); COUNT]) -> String {
        let mut text = String::new();
        for (table, mut lines) in tables {
            self.preserve_source_addresses(table, &mut lines);
            if !lines.is_empty() {
                text.push_str(&format!("* {table}\n{}\nCOMMIT\n", lines.join("\n")));
            }
        }
        text
    }

    fn chain<'b>(&self, name: &'static str, lines: &'b mut Vec<String>) -> Chain<'b> {
        Chain { name, comments: !self.config.comments.disabled, inserted: 0, lines }
    }

    fn localhost(&self) -> &'static str {
        match self.family {
            Family::V4 => "127.0.0.1/32",
            Family::V6 => "::1/128",
        }
    }

    /// The source address of the proxy's connections to its workload.
    fn passthrough(&self) -> &'static str {
        match self.family {
            Family::V4 => "127.0.0.6/32",
            Family::V6 => "::6/128",
        }
    }

    /// Refuses connections of others to loopback addresses. The kernel drops them only after a redirection, and not at all with
    /// `route_localnet`. They would reach programs that listen only on this machine.
    fn keep_loopback_closed(&self, mut add: impl FnMut(&str, &str)) {
        // A connection to the unspecified address, or to a mapped IPv4 address, can end at loopback as well.
        let networks = match self.family {
            Family::V4 => ["127.0.0.0/8", "0.0.0.0/32"],
            Family::V6 => ["::/96", "::ffff:0:0/96"],
        };
        for network in networks.iter().filter(|_| !self.config.accept_routed_traffic) {
            let rule = format!("-d {network} -p tcp -j REDIRECT --to-ports {CLOSED_PORT}");
            add(&rule, "refuse traffic of others for loopback addresses");
        }
    }

    /// Whether DNS queries are redirected in this address family.
    fn redirects_dns(&self) -> bool {
        let dns = &self.config.redirect.dns;
        dns.enabled && (dns.capture_all || !self.machine.dns_servers.is_empty())
    }

    fn raw(&self) -> Vec<String> {
        let mut lines = self.dns_zones();
        if !self.config.trust_conntrack {
            self.drop_forged_sources(&mut lines);
        }
        lines
    }

    /// Puts DNS connections of the proxy and of applications into different conntrack zones.
    fn dns_zones(&self) -> Vec<String> {
        let dns = &self.config.redirect.dns;
        let in_docker = dns.capture_all && self.machine.has_docker_output;
        if !self.redirects_dns() || dns.skip_conntrack_zone_split || in_docker {
            return Vec::new();
        }
        let mut lines = Vec::new();
        let uid = &self.machine.uid;
        let port = dns.port;
        let servers: Vec<_> =
            if dns.capture_all { vec![None] } else { self.machine.dns_servers.iter().map(Some).collect() };
        let match_server =
            |flag: &str, server: &Option<&String>| server.map(|ip| format!("{flag} {ip} ")).unwrap_or_default();
        let mut prerouting = self.chain("PREROUTING", &mut lines);
        for server in &servers {
            let whose = server.map_or_else(|| "all DNS responses".to_owned(), |ip| format!("DNS responses from {ip}"));
            let rule = format!("{}-p udp --sport {DNS_PORT} -j CT --zone 1", match_server("-s", server));
            prerouting.append(&rule, &format!("assign connection tracking zone 1 to {whose}"));
        }
        let mut output = self.chain("OUTPUT", &mut lines);
        output.append(
            &format!("-p udp --dport {DNS_PORT} -m owner --uid-owner {uid} -j CT --zone 1"),
            &format!("assign connection tracking zone 1 to DNS traffic from the kuma-dp user (UID {uid})"),
        );
        output.append(
            &format!("-p udp --sport {port} -m owner --uid-owner {uid} -j CT --zone 2"),
            "assign connection tracking zone 2 to DNS responses from the kuma-dp DNS proxy",
        );
        for server in &servers {
            let whose = server.map_or_else(|| "all DNS requests".to_owned(), |ip| format!("DNS requests to {ip}"));
            let rule = format!("{}-p udp --dport {DNS_PORT} -j CT --zone 2", match_server("-d", server));
            output.append(&rule, &format!("assign connection tracking zone 2 to {whose}"));
            if let Some(ip) = server.filter(|ip| is_loopback(ip)) {
                let rule = format!("-s {ip} -d {} -p udp -j CT --zone 1", self.localhost());
                output.append(&rule, &format!("assign connection tracking zone 1 to DNS responses of the local {ip}"));
            }
        }
        lines
    }

    fn nat(&self) -> Result<Vec<String>, BadExclusion> {
        let new = [INBOUND, OUTBOUND, INBOUND_REDIRECT, OUTBOUND_REDIRECT];
        let mut lines: Vec<_> = new.iter().map(|chain| format!("-N {chain}")).collect();
        self.prerouting(&mut self.chain("PREROUTING", &mut lines))?;
        self.output(&mut self.chain("OUTPUT", &mut lines))?;
        self.inbound(&mut self.chain(INBOUND, &mut lines))?;
        self.outbound(&mut self.chain(OUTBOUND, &mut lines));
        if !self.config.accept_routed_traffic {
            // Envoy chooses a listener by the destination alone. For the address of a service that is an outbound.
            let rule = format!("-p tcp -m addrtype ! --dst-type LOCAL -j REDIRECT --to-ports {CLOSED_PORT}");
            let comment = "refuse inbound TCP traffic for addresses of other machines";
            self.chain(INBOUND_REDIRECT, &mut lines).append(&rule, comment);
        }
        let redirect = &self.config.redirect;
        for (chain, port) in [(INBOUND_REDIRECT, redirect.inbound.port), (OUTBOUND_REDIRECT, redirect.outbound.port)] {
            let rule = format!("-p tcp -j REDIRECT --to-ports {port}");
            self.chain(chain, &mut lines).append(&rule, &format!("redirect TCP traffic to envoy (port {port})"));
        }
        Ok(lines)
    }

    fn prerouting(&self, chain: &mut Chain<'_>) -> Result<(), BadExclusion> {
        let redirect = &self.config.redirect;
        if self.config.log.enabled {
            chain.append(&format!("-j LOG --log-prefix PREROUTING: --log-level {}", self.config.log.level), "log");
        }
        let networks = virtual_networks(self.config, self.family)?;
        if !networks.is_empty() {
            self.keep_loopback_closed(|rule, comment| chain.insert(rule, comment));
        }
        for network in &networks {
            let interface = &network.interface;
            let cidr = &network.cidr;
            if redirect.dns.enabled {
                let port = redirect.dns.port;
                chain.insert(
                    &format!("-i {interface} -m udp -p udp --dport {DNS_PORT} -j REDIRECT --to-ports {port}"),
                    &format!(
                        "redirect DNS requests on interface {interface} to the kuma-dp DNS proxy (listening on port {port})"
                    ),
                );
            }
            let port = redirect.outbound.port;
            chain.insert(
                &format!("! -d {cidr} -i {interface} -p tcp -j REDIRECT --to-ports {port}"),
                &format!(
                    "redirect TCP traffic on interface {interface}, excluding destination {cidr}, to the envoy's outbound passthrough port {port}"
                ),
            );
        }
        if !networks.is_empty() && !self.config.accept_routed_traffic {
            // For virtual networks kuma-dp listens on all addresses, also on those for broadcast and multicast.
            for protocol in ["udp", "tcp"] {
                let rule = format!("-p {protocol} --dport {} -j REDIRECT --to-ports {CLOSED_PORT}", redirect.dns.port);
                chain.insert(&rule, "refuse DNS requests of others to the kuma-dp DNS proxy");
            }
        }
        let rule = format!("-p tcp -j {INBOUND}");
        if !networks.is_empty() {
            chain.insert(&rule, "redirect remaining TCP traffic to our custom chain for processing");
        } else if redirect.inbound.insert_redirect_instead_of_append {
            chain.insert(&rule, "redirect inbound TCP traffic to our custom chain for processing");
        } else {
            chain.append(&rule, "redirect inbound TCP traffic to our custom chain for processing");
        }
        Ok(())
    }

    fn output(&self, chain: &mut Chain<'_>) -> Result<(), BadExclusion> {
        let outbound = &self.config.redirect.outbound;
        if self.config.log.enabled {
            chain.insert(&format!("-j LOG --log-prefix OUTPUT: --log-level {}", self.config.log.level), "log");
        }
        self.keep_sessions(chain, "--sport");
        for rule in self.outbound_exclusions()? {
            chain.insert(&rule, SKIP);
        }
        if self.redirects_dns() {
            self.output_dns(chain);
        }
        let rule = format!("-p tcp -j {OUTBOUND}");
        let comment = "redirect outbound TCP traffic to our custom chain for processing";
        if outbound.insert_redirect_instead_of_append {
            chain.insert(&rule, comment);
        } else {
            chain.append(&rule, comment);
        }
        Ok(())
    }

    /// The rules for configured users and addresses, whose connections and queries are not redirected.
    fn outbound_exclusions(&self) -> Result<Vec<String>, BadExclusion> {
        let outbound = &self.config.redirect.outbound;
        let of_users = uid_exclusions(outbound)?.into_iter().map(|excluded| {
            let protocol = excluded.protocol;
            let ports = &excluded.ports;
            let uids = &excluded.uids;
            format!("-m multiport -p {protocol} --dport {ports} -m owner --uid-owner {uids} -j RETURN")
        });
        let of_addresses = excluded_ips(outbound, self.family)?.into_iter().map(|ip| format!("-d {ip} -j RETURN"));
        Ok(of_users.chain(of_addresses).collect())
    }

    fn output_dns(&self, chain: &mut Chain<'_>) {
        let dns = &self.config.redirect.dns;
        let uid = &self.machine.uid;
        let end = if self.machine.has_docker_output { "DOCKER_OUTPUT" } else { "RETURN" };
        chain.insert(
            &format!("-p udp --dport {DNS_PORT} -m owner --uid-owner {uid} -j {end}"),
            "return early for DNS traffic from kuma-dp",
        );
        chain.append(
            &format!("-p tcp --dport {DNS_PORT} -m owner ! --uid-owner {uid} -j RETURN"),
            &format!(
                "allow applications to perform DNS queries over TCP to port 53 without mesh redirection (only traffic not owned by UID {uid} (kuma-dp user))"
            ),
        );
        let port = dns.port;
        if dns.capture_all {
            chain.insert(
                &format!("-p udp --dport {DNS_PORT} -j REDIRECT --to-ports {port}"),
                &format!("redirect all DNS requests to the kuma-dp DNS proxy (listening on port {port})"),
            );
            return;
        }
        for server in &self.machine.dns_servers {
            chain.insert(
                &format!("-d {server} -p udp --dport {DNS_PORT} -j REDIRECT --to-ports {port}"),
                &format!("redirect DNS requests to {server} to the kuma-dp DNS proxy (listening on port {port})"),
            );
        }
    }

    fn inbound(&self, chain: &mut Chain<'_>) -> Result<(), BadExclusion> {
        let inbound = &self.config.redirect.inbound;
        if !inbound.enabled {
            chain.append("-p tcp -j RETURN", "inbound traffic is not redirected");
            return Ok(());
        }
        self.keep_loopback_closed(|rule, comment| chain.append(rule, comment));
        self.select_inbound(chain, INBOUND_REDIRECT, "redirect all inbound traffic to the custom chain for processing")
    }

    /// Sends the inbound connections that are for the proxy to `target`.
    fn select_inbound(&self, chain: &mut Chain<'_>, target: &str, comment: &str) -> Result<(), BadExclusion> {
        let inbound = &self.config.redirect.inbound;
        for ip in excluded_ips(inbound, self.family)? {
            chain.append(&format!("-s {ip} -j RETURN"), "skip further processing for configured IP address");
        }
        exclude_ports(chain, inbound, "inbound");
        include(chain, inbound, ("inbound", target), "-p tcp ", comment);
        Ok(())
    }

    fn outbound(&self, chain: &mut Chain<'_>) {
        let outbound = &self.config.redirect.outbound;
        if !outbound.enabled {
            chain.append("-p tcp -j RETURN", "outbound traffic is not redirected");
            return;
        }
        exclude_ports(chain, outbound, "outbound");
        let uid = &self.machine.uid;
        let lo = &self.machine.loopback;
        let own = self.passthrough();
        let localhost = self.localhost();
        chain.append(
            &format!("-s {own} -o {lo} -j RETURN"),
            &format!("prevent traffic loops by ensuring traffic from the sidecar proxy (using {own}) to loopback interface is not redirected again"),
        );
        chain.append(
            &format!("-p tcp -o {lo} ! -d {localhost} -m owner --uid-owner {uid} -j {INBOUND_REDIRECT}"),
            &format!("redirect outbound TCP traffic destined for loopback interface, but not targeting address {localhost}, and owned by UID {uid} (kuma-dp user) to {INBOUND_REDIRECT} chain for proper handling"),
        );
        chain.append(
            &format!("-p tcp -o {lo} -m owner ! --uid-owner {uid} -j RETURN"),
            &format!("return outbound TCP traffic destined for loopback interface, owned by any UID other than {uid} (kuma-dp user)"),
        );
        chain.append(
            &format!("-m owner --uid-owner {uid} -j RETURN"),
            &format!("return outbound traffic owned by UID {uid} (kuma-dp user)"),
        );
        chain.append(
            &format!("-d {localhost} -j RETURN"),
            &format!("return traffic destined for localhost ({localhost}) to avoid redirection"),
        );
        let all = "redirect all other outbound traffic to our custom chain for further processing";
        self.include_outbound(chain, OUTBOUND_REDIRECT, "", all);
    }

    /// Like [`include`], but only for the included ranges if they are set.
    fn include_outbound(&self, chain: &mut Chain<'_>, target: &str, all: &str, comment: &str) {
        let outbound = &self.config.redirect.outbound;
        let Some(ranges) = &outbound.include_ranges else {
            return include(chain, outbound, ("outbound", target), all, comment);
        };
        for range in ranges.iter().filter(|range| Family::from_address(range.addr()) == self.family) {
            chain.append(&format!("-d {range} -p tcp -j {target}"), "only addresses of the mesh are redirected");
        }
    }

    fn mangle(&self) -> Result<Vec<String>, BadExclusion> {
        let mut lines = Vec::new();
        if !self.config.trust_conntrack {
            self.distrust_conntrack(&mut lines)?;
            self.require_port_owner(&mut lines);
        }
        if self.config.drop_invalid_packets {
            let mut chain = self.chain("PREROUTING", &mut lines);
            chain.append("-m conntrack --ctstate INVALID -j DROP", "drop packets in invalid states");
        }
        Ok(lines)
    }
}

fn is_loopback(ip: &str) -> bool {
    ip.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Excludes ports. This has no effect if only some ports are included.
fn exclude_ports(chain: &mut Chain<'_>, direction: &DirectionConfig, name: &str) {
    if direction.include_ports.0.is_empty() {
        for port in &direction.exclude_ports.0 {
            let comment = format!("exclude {name} traffic from port {port} from redirection");
            chain.append(&format!("-p tcp --dport {port} -j RETURN"), &comment);
        }
    }
}

/// Redirects the included ports, or everything that `all` matches.
fn include(chain: &mut Chain<'_>, direction: &DirectionConfig, (name, target): (&str, &str), all: &str, comment: &str) {
    if direction.include_ports.0.is_empty() {
        chain.append(&format!("{all}-j {target}"), comment);
    }
    for port in &direction.include_ports.0 {
        let comment = format!("redirect {name} traffic of port {port} to the custom chain for processing");
        chain.append(&format!("-p tcp --dport {port} -j {target}"), &comment);
    }
}
