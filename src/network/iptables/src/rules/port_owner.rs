//! Every user can listen on a redirect port while kuma-dp is stopped, and would then get the calls of all other users, those of root too.
//! These rules keep him from the outbound port. With SYN cookies he can still use the inbound port, see `docs/security/known-issues.md`.

use super::Maker;

const COMMENT: &str = "only kuma-dp answers at a redirect port";

impl Maker<'_> {
    /// The rules for the table `mangle`.
    pub(super) fn require_port_owner(&self, lines: &mut Vec<String>) {
        let redirect = &self.config.redirect;
        let uid = &self.machine.uid;
        let ports = [
            ("tcp", redirect.inbound.port, redirect.inbound.enabled),
            ("tcp", redirect.outbound.port, redirect.outbound.enabled),
            ("udp", redirect.dns.port, self.redirects_dns()),
        ];
        let mut output = self.chain("OUTPUT", lines);
        // Packets of a closed connection have no socket, also those of Envoy.
        for (protocol, port, _) in ports.into_iter().filter(|(_, _, is_used)| *is_used) {
            let rule = format!("-p {protocol} --sport {port} -m owner --socket-exists ! --uid-owner {uid} -j DROP");
            output.insert(&rule, COMMENT);
        }
        // Nor has a SYN cookie. The inbound port keeps them, because it needs them during a SYN flood.
        if redirect.outbound.enabled {
            let answer = format!("-p tcp --sport {} --tcp-flags SYN,ACK SYN,ACK", redirect.outbound.port);
            output.insert(&format!("{answer} -m owner ! --uid-owner {uid} -j DROP"), COMMENT);
            // So a SYN flood at this port would stop all calls.
            let loopback = &self.machine.loopback;
            let port = redirect.outbound.port;
            let rule = format!("! -i {loopback} -p tcp --dport {port} -m conntrack ! --ctstate DNAT -j DROP");
            self.chain("INPUT", lines).insert(&rule, "other machines do not reach the outbound port");
        }
    }
}
