//! The table `nat` sees only the first packet of what conntrack takes for a connection. A neighbour with raw packets can make conntrack
//! and TCP disagree about where a connection begins, and so pass by the proxy in both directions. He can also choose what Envoy reads as
//! the original destination, and so reach its outbounds. These rules drop such packets.

use super::{CLOSED_PORT, Chain, DNS_PORT, INBOUND, Maker, OUTBOUND, SKIP, exclude_ports};
use crate::exclusions::{BadExclusion, Family};

const REPLY: &str = "-m conntrack --ctdir REPLY";
const NEW: &str = "-m conntrack --ctstate NEW";
const INVALID: &str = "-m conntrack --ctstate INVALID";
/// The start of a connection that conntrack knows already, and has not redirected.
const KNOWN_SYN: &str = "-p tcp --syn -m conntrack ! --ctstate DNAT,UNTRACKED --ctstatus CONFIRMED";
const NOT_REDIRECTED: &str = "drop what would have been redirected";

impl Maker<'_> {
    /// The rule for the table `raw`. Routing would drop some of these packets, but only after conntrack has believed them.
    pub(super) fn drop_forged_sources(&self, lines: &mut Vec<String>) {
        let rule = format!("! -i {} -p tcp -m addrtype --src-type LOCAL -j DROP", self.machine.loopback);
        self.chain("PREROUTING", lines).insert(&rule, "nobody else sends from an address of this machine");
    }

    /// The rules for the table `mangle`.
    pub(super) fn distrust_conntrack(&self, lines: &mut Vec<String>) -> Result<(), BadExclusion> {
        self.drop_disagreements(lines);
        self.keep_on_machine(lines);
        if self.config.redirect.inbound.enabled {
            self.require_inbound_redirection(lines)?;
        }
        if self.config.redirect.outbound.enabled || self.has_dns_without_zones() {
            self.require_outbound_redirection(lines)?;
        }
        Ok(())
    }

    /// Conntrack takes the next packet of a session that it does not know for a new connection, which would be redirected or
    /// dropped. `side` is `--sport` or `--dport`.
    pub(super) fn keep_sessions(&self, chain: &mut Chain<'_>, side: &str) {
        for port in self.config.redirect.inbound.exclude_ports.0.iter().filter(|_| self.config.keep_excluded_sessions) {
            let rule = format!("-p tcp {side} {port} ! --syn -m conntrack ! --ctstatus ASSURED -j RETURN");
            chain.insert(&rule, "keep open sessions at an excluded port");
        }
    }

    /// Otherwise the zones of conntrack keep the queries of applications apart from all other packets.
    fn has_dns_without_zones(&self) -> bool {
        self.redirects_dns() && self.dns_zones().is_empty()
    }

    fn drop_disagreements(&self, lines: &mut Vec<String>) {
        let ports = [self.config.redirect.inbound.port, self.config.redirect.outbound.port];
        let uid = &self.machine.uid;
        let loopback = &self.machine.loopback;
        // Conntrack also sees what a bridge passes on.
        let rule = "-p tcp -m addrtype --dst-type LOCAL -j DROP";
        self.chain("FORWARD", lines).insert(rule, "nothing for an address of this machine is forwarded");

        let mut input = self.chain("INPUT", lines);
        input.insert(&format!("-p tcp {INVALID} -j DROP"), "drop inbound packets that would not be redirected");
        input.insert(&format!("-p tcp --syn {REPLY} -j DROP"), "an inbound connection is no reply");
        // With a SYN cookie, a connection begins without a SYN.
        for port in ports {
            input.insert(
                &format!("-p tcp --dport {port} {REPLY} -j DROP"),
                "envoy gets no replies at its redirect port",
            );
        }
        self.keep_sessions(&mut input, "--dport");
        // A port of an application, whose connection conntrack may have forgotten. Servers with lower ports keep their sessions.
        let rule = format!("! -i {loopback} -p tcp ! --syn --dport 1024:65535 {NEW} -j DROP");
        input.insert(&rule, "a connection begins with a SYN");

        let mut output = self.chain("OUTPUT", lines);
        output.insert(
            &format!("-p tcp --syn {INVALID} -j DROP"),
            "drop outbound connections that would not be redirected",
        );
        output.insert(&format!("-p tcp --syn {REPLY} -j DROP"), "an outbound connection is no reply");
        for port in ports {
            output.insert(
                &format!("-p tcp --sport {port} {NEW} -j DROP"),
                "no connection begins at a redirect port of envoy",
            );
        }
        let rule = format!("! -o {loopback} -p tcp -m owner ! --uid-owner {uid} {INVALID} -j DROP");
        output.insert(&rule, "drop packets of applications that would not be redirected");
        self.keep_sessions(&mut output, "--sport");
        let data = "-p tcp --sport 1024:65535 --tcp-flags SYN,RST NONE";
        let unanswered = "! --ctstate DNAT,UNTRACKED,INVALID ! --ctstatus ASSURED";
        let rule = format!("! -o {loopback} {data} {REPLY} {unanswered} -j DROP");
        output.insert(&rule, "data is no reply to a SYN whose handshake has not ended");
        if self.has_dns_without_zones() {
            let rule = format!("-p udp ! --sport {DNS_PORT} --dport {DNS_PORT} {REPLY} -j DROP");
            output.insert(&rule, "a DNS query is no reply");
        }
    }

    /// An address of the machine can expire while conntrack or a socket still uses it. Packets between an application and the proxy would then
    /// go to whoever claims it. For IPv4 the kernel prevents a part of that, unless `route_localnet` is set.
    fn keep_on_machine(&self, lines: &mut Vec<String>) {
        const COMMENT: &str = "packets between applications and envoy stay on this machine";
        let redirect = &self.config.redirect;
        let loopback = &self.machine.loopback;
        let (arriving, mut leaving) = match self.family {
            Family::V6 => (Some("-d ::/96 -p tcp"), vec!["-s ::/96 -p tcp".to_owned()]),
            Family::V4 if self.config.accept_routed_traffic => (None, Vec::new()),
            // Docker masquerades connections from loopback to containers.
            Family::V4 => (
                Some("-d 127.0.0.0/8 -m conntrack ! --ctstate SNAT"),
                vec![format!("-s 127.0.0.0/8 -p tcp {REPLY}"), format!("-s {} -p tcp", self.passthrough())],
            ),
        };
        for port in [CLOSED_PORT, redirect.inbound.port, redirect.outbound.port] {
            leaving.push(format!("-p tcp -m conntrack --ctstate DNAT --ctdir ORIGINAL --ctreplsrcport {port}"));
        }
        if let Some(packets) = arriving {
            self.chain("INPUT", lines).insert(&format!("! -i {loopback} {packets} -j DROP"), COMMENT);
        }
        let mut postrouting = self.chain("POSTROUTING", lines);
        for packets in leaving {
            postrouting.insert(&format!("! -o {loopback} {packets} -j DROP"), COMMENT);
        }
    }

    fn require_inbound_redirection(&self, lines: &mut Vec<String>) -> Result<(), BadExclusion> {
        lines.push(format!("-N {INBOUND}"));
        let rule = format!("! -i {} {KNOWN_SYN} -j {INBOUND}", self.machine.loopback);
        self.chain("INPUT", lines).insert(&rule, "check inbound connections that the table nat has not seen");
        self.select_inbound(&mut self.chain(INBOUND, lines), "DROP", NOT_REDIRECTED)
    }

    /// A connection or query of the proxy leaves an entry behind. That of an application with the same port and destination would use it.
    fn require_outbound_redirection(&self, lines: &mut Vec<String>) -> Result<(), BadExclusion> {
        let outbound = &self.config.redirect.outbound;
        let dns = &self.config.redirect.dns;
        lines.push(format!("-N {OUTBOUND}"));
        let mut output = self.chain("OUTPUT", lines);
        if outbound.enabled {
            let rule = format!("! -o {} {KNOWN_SYN} -j {OUTBOUND}", self.machine.loopback);
            output.insert(&rule, "check outbound connections that the table nat has not seen");
        }
        if self.has_dns_without_zones() {
            let known = format!("-m conntrack --ctstatus CONFIRMED ! --ctreplsrcport {}", dns.port);
            let rule = format!("-p udp --dport {DNS_PORT} {known} -j {OUTBOUND}");
            output.insert(&rule, "check DNS queries that the table nat has not seen");
        }

        let mut chain = self.chain(OUTBOUND, lines);
        for rule in self.outbound_exclusions()? {
            chain.append(&rule, SKIP);
        }
        chain.append(&format!("-m owner --uid-owner {} -j RETURN", self.machine.uid), "kuma-dp is not redirected");
        if self.redirects_dns() {
            chain.append(&format!("-p tcp --dport {DNS_PORT} -j RETURN"), "DNS queries over TCP are not redirected");
        }
        if self.has_dns_without_zones() && dns.capture_all {
            chain.append("-p udp -j DROP", NOT_REDIRECTED);
        } else if self.has_dns_without_zones() {
            for server in &self.machine.dns_servers {
                chain.append(&format!("-d {server} -p udp -j DROP"), NOT_REDIRECTED);
            }
        }
        exclude_ports(&mut chain, outbound, "outbound");
        self.include_outbound(&mut chain, "DROP", "-p tcp ", NOT_REDIRECTED);
        Ok(())
    }
}
