//! Chooses the filter chain of a generated listener for a connection, as Envoy does. `None` means that a condition cannot be
//! evaluated, because only a MeshProxyPatch sets it.

use std::net::IpAddr;

use ipnet::IpNet;
use serde_json::Value;

use crate::explain::matching::{Regexes, all, matches_text};
use crate::json::{list, text};

/// What a client sends first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientProtocol {
    Http,
    Tls,
    Tcp,
}

/// What a listener can learn about a connection.
#[derive(Clone, Copy)]
pub(super) struct Connection<'a> {
    /// An unknown address is in no range but that of all addresses.
    pub(super) ip: Option<IpAddr>,
    pub(super) port: u16,
    pub(super) protocol: ClientProtocol,
    /// The `Host` header, or the TLS server name.
    pub(super) host: &'a str,
    /// A SPIFFE ID that the table of Pods has for the address; else empty.
    pub(super) pod_identity: &'a str,
}

/// The conditions of filter chains, in the order in which Envoy applies them.
const CONDITIONS: [&str; 5] =
    ["destinationPort", "prefixRanges", "serverNames", "transportProtocol", "applicationProtocols"];

impl Connection<'_> {
    /// The chain; null if the connection is closed.
    pub(super) fn chain(mut self, listener: &Value) -> Option<&Value> {
        let inspects = |it: &Value| text(&it["name"]).ends_with("_inspector") && !self.has_port(&it["filterDisabled"]);
        if !list(&listener["listenerFilters"]).iter().any(inspects) {
            self.protocol = ClientProtocol::Tcp;
        }
        let mut chains = Vec::from_iter(list(&listener["filterChains"]));
        if let Some(matcher) = listener.get("filterChainMatcher") {
            let name = self.chosen_by(matcher)?;
            chains.retain(|chain| chain["name"] == name);
        } else {
            let mut fields = chains.iter().filter_map(|chain| chain["filterChainMatch"].as_object()).flatten();
            fields.all(|(field, _)| CONDITIONS.contains(&field.as_str())).then_some(())?;
            // Envoy keeps the most specific chains for each condition, and never goes back.
            for field in CONDITIONS {
                let rank =
                    |chain: &&Value| chain["filterChainMatch"].get(field).map_or(Some(0), |it| self.rank(field, it));
                let best = chains.iter().filter_map(rank).max();
                chains.retain(|chain| best.is_some() && rank(chain) == best);
            }
        }
        Some(chains.first().copied().unwrap_or(&listener["defaultFilterChain"]))
    }

    /// The first route of the virtual host that a connection manager chooses.
    pub(super) fn route(self, filter: &Value) -> Option<&Value> {
        let hosts = list(&filter["routeConfig"]["virtualHosts"]).iter();
        let ranked = hosts.filter_map(|host| Some((name_rank(&host["domains"], self.host)?, host)));
        list(&ranked.max_by_key(|(rank, _)| *rank)?.1["routes"]).first()
    }

    /// The server name, the transport protocol and the application protocol.
    fn inspected(&self) -> [&str; 3] {
        match self.protocol {
            ClientProtocol::Http => ["", "raw_buffer", "http/1.1"],
            ClientProtocol::Tls => [self.host, "tls", ""],
            ClientProtocol::Tcp => ["", "raw_buffer", ""],
        }
    }

    /// How specific a condition is, if it holds.
    fn rank(self, field: &str, wanted: &Value) -> Option<usize> {
        let [name, transport, application] = self.inspected();
        match field {
            "destinationPort" => (*wanted == self.port).then_some(1),
            "prefixRanges" => self.prefix_len(wanted),
            "serverNames" => name_rank(wanted, name),
            "transportProtocol" => (wanted == transport).then_some(1),
            _ => list(wanted).iter().any(|it| it == application).then_some(1),
        }
    }

    /// That of the smallest range with the address.
    fn prefix_len(self, ranges: &Value) -> Option<usize> {
        let lengths = list(ranges).iter().filter_map(|range| {
            let len = u8::try_from(range["prefixLen"].as_u64().unwrap_or_default()).ok()?;
            let range = IpNet::new(text(&range["addressPrefix"]).parse().ok()?, len).ok()?;
            self.ip.map_or(len == 0, |ip| range.contains(&ip)).then_some(usize::from(len))
        });
        lengths.max()
    }

    fn has_port(self, rule: &Value) -> bool {
        let [start, end] = ["start", "end"].map(|it| rule["destinationPortRange"][it].as_u64().unwrap_or_default());
        (start..end).contains(&u64::from(self.port))
            || rule["anyMatch"] == true
            || rule.get("notMatch").is_some_and(|rule| !self.has_port(rule))
            || list(&rule["orMatch"]["rules"]).iter().any(|rule| self.has_port(rule))
    }

    /// The name of a chain; empty for none.
    fn chosen_by(self, matcher: &Value) -> Option<&str> {
        let mut outcome = &matcher["onNoMatch"];
        for rule in list(&matcher.get("matcherList")?["matchers"]) {
            if self.holds(&rule["predicate"])? {
                outcome = &rule["onMatch"];
                break;
            }
        }
        outcome.get("matcher").map_or(Some(text(&outcome["action"]["typedConfig"]["value"])), |it| self.chosen_by(it))
    }

    fn holds(self, predicate: &Value) -> Option<bool> {
        let (kind, body) = predicate.as_object()?.iter().next()?;
        let parts = list(&body["predicate"]).iter().map(|it| self.holds(it));
        match kind.as_str() {
            "andMatcher" => all(parts),
            "orMatcher" => Some(!all(parts.map(|holds| Some(!holds?)))?),
            "notMatcher" => Some(!self.holds(body)?),
            _ => self.has_input(body),
        }
    }

    fn has_input(self, wanted: &Value) -> Option<bool> {
        let [name, transport, application] = self.inspected();
        let is = |value: &str| matches_text(&wanted["valueMatch"], value, &Regexes::default());
        match text(&wanted["input"]["typedConfig"]["@type"]).rsplit('.').next()? {
            "DestinationIPInput" => {
                Some(self.prefix_len(wanted["customMatch"]["typedConfig"].get("cidrRanges")?).is_some())
            }
            "DestinationPortInput" => is(&self.port.to_string()),
            "ServerNameInput" => is(name),
            "TransportProtocolInput" => is(transport),
            "ApplicationProtocolInput" => is(&format!("'{application}'")),
            "FilterStateInput" => is(self.pod_identity),
            _ => None,
        }
    }
}

/// An exact name comes before the longest wildcard.
fn name_rank(patterns: &Value, name: &str) -> Option<usize> {
    let rank = |pattern: &str| match pattern.strip_prefix('*') {
        Some(suffix) => name.ends_with(suffix).then_some(pattern.len()),
        None => pattern.eq_ignore_ascii_case(name).then_some(usize::MAX),
    };
    list(patterns).iter().map(text).filter_map(rank).max()
}
