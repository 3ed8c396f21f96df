//! The rules for `preserveSourceAddress`: Envoy connects to the application from the address of the caller. Only these
//! connections reach the loopback interface from an address of another machine, so Envoy needs no right to mark them.

use super::Maker;
use crate::exclusions::Family;
use crate::reply_route::MARK;

impl Maker<'_> {
    /// Adds the rules of `table`, before all others of their chains.
    pub(super) fn preserve_source_addresses(&self, table: &str, lines: &mut Vec<String>) {
        if !self.config.preserve_source_address {
            return;
        }
        let loopback = &self.machine.loopback;
        let port = self.config.redirect.inbound.port;
        let from_caller = format!("-o {loopback} -p tcp -m addrtype ! --src-type LOCAL");
        let is_marked = format!("-m connmark --mark {MARK}");
        let mut add = |chain, rule: String, comment| self.chain(chain, lines).insert(&rule, comment);
        match table {
            "raw" => {
                // Envoy can choose the same source port as the caller. Conntrack would then confuse the two connections.
                add("OUTPUT", format!("{from_caller} -j CT --zone-orig {MARK}"), "track connections of envoy apart");
                if self.family == Family::V6 {
                    let rule = format!("! -i {loopback} -s ::ffff:0:0/96 -p tcp -j DROP");
                    add("PREROUTING", rule, "no caller poses as an IPv4 address such as 127.0.0.1");
                }
            }
            "mangle" => {
                let rule = format!("{from_caller} --syn -j CONNMARK --set-mark {MARK}");
                add("OUTPUT", rule, "mark connections that envoy makes from the address of a caller");
                let rule = format!("{is_marked} -m conntrack --ctdir REPLY -j MARK --set-mark {MARK}");
                add("OUTPUT", rule, "route replies of the application to envoy");
                let rule = format!("! -o {loopback} {is_marked} -j DROP");
                add("POSTROUTING", rule, "these replies stay on this machine, also without their route");
            }
            "nat" => {
                add("OUTPUT", format!("{is_marked} -j RETURN"), "connections for a caller are not redirected again");
                // From any other address of this machine, Envoy's connection to the application would be redirected again.
                let to_itself = format!("-o {loopback} -p tcp -m conntrack --ctstate DNAT --ctreplsrcport {port}");
                let source = self.passthrough().split('/').next().unwrap_or_default();
                let rule = format!("{to_itself} -j SNAT --to-source {source}");
                add("POSTROUTING", rule, "envoy calls its own inbounds from its usual source address");
            }
            _ => {}
        }
    }
}
