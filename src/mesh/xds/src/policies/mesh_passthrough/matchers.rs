//! The matches of a MeshPassthrough, repeated for each port, in the order of their filter chains.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use model::kinds::mesh_passthrough::{PassthroughChain, PassthroughMatch, PassthroughMatchType, PassthroughProtocol};

use crate::generators::transparent_proxy::IpFamily;

/// What a filter chain matches, least specific first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    /// SNI with a wildcard.
    WildcardDomain(String),
    /// SNI.
    Domain(String),
    /// Host header.
    Hosts,
    /// Address range.
    Cidr(IpNet, String),
    /// Address.
    Ip(IpAddr, String),
}

/// A host name in requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Host(pub(super) String);

/// A filter chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Matcher {
    pub(super) protocol: PassthroughProtocol,
    /// The port; `None` means all ports without an own match.
    pub(super) port: Option<u16>,
    pub(super) target: Target,
    /// The host names, if the target is `Hosts`.
    pub(super) hosts: Vec<Host>,
}

/// All filter chains, in order.
#[derive(Debug, Default)]
pub(super) struct Matchers {
    pub(super) list: Vec<Matcher>,
}

impl Matchers {
    /// Reads the matches. Also returns why some are not applied: matches of different policies can conflict, and then the
    /// first one wins.
    pub(super) fn from_matches(items: &[PassthroughMatch]) -> (Self, BTreeSet<String>) {
        let port_of = |item: &PassthroughMatch| item.port.and_then(|port| u16::try_from(port).ok()).filter(|p| *p > 0);
        let ports: BTreeSet<_> = items.iter().filter_map(port_of).collect();
        let read = items.iter().filter_map(|item| Some((item, target(item)?)));
        let (lacking, read): (Vec<_>, Vec<_>) =
            read.partition(|(item, _)| item.is_resolved() && port_of(item).is_none());
        let mut refused: BTreeSet<_> = lacking
            .iter()
            .map(|(item, _)| format!("the match for {} is not applied: add a port", item.value))
            .collect();
        let for_all_ports = read.iter().filter(|(item, _)| item.port.is_none());
        let repeated = for_all_ports.flat_map(|matched| ports.iter().map(move |port| (matched, Some(*port))));
        let all = read.iter().map(|matched| (matched, port_of(matched.0))).chain(repeated);
        let mut chains: BTreeMap<PassthroughChain, Matcher> = BTreeMap::new();
        for ((item, target), port) in all {
            let new = || Matcher { protocol: item.protocol.clone(), port, target: target.clone(), hosts: Vec::new() };
            let Matcher { protocol, hosts, .. } = chains.entry(item.chain(port.map(u32::from))).or_insert_with(new);
            if *protocol == item.protocol {
                hosts.extend((*target == Target::Hosts).then(|| Host(item.value.to_ascii_lowercase())));
            } else if port == port_of(item) {
                let value = &item.value;
                refused.insert(format!(
                    "the match for {value} is not applied: an earlier one uses {protocol} on its port"
                ));
            }
        }
        let mut list: Vec<_> = chains.into_values().collect();
        for Matcher { hosts, .. } in &mut list {
            hosts.sort_by(Host::order);
            hosts.dedup();
        }
        list.sort_by(Matcher::order);
        (Self { list }, refused)
    }

    /// Ports of MySQL, where the server speaks first.
    pub(super) fn mysql_ports(&self) -> Vec<u16> {
        let mysql = self.list.iter().filter(|matcher| matcher.protocol == PassthroughProtocol::Mysql);
        mysql.filter_map(|matcher| matcher.port).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

impl Matcher {
    /// Whether it can match addresses of this family.
    pub(super) fn is_of(&self, family: IpFamily) -> bool {
        let is_ipv4 = match &self.target {
            Target::WildcardDomain(_) | Target::Domain(_) | Target::Hosts => return true,
            Target::Cidr(net, _) => net.addr().is_ipv4(),
            Target::Ip(ip, _) => ip.is_ipv4(),
        };
        is_ipv4 == (family == IpFamily::V4)
    }

    fn order(&self, other: &Self) -> Ordering {
        rank(&self.protocol)
            .cmp(&rank(&other.protocol))
            .then_with(|| other.target.rank().cmp(&self.target.rank()))
            .then_with(|| other.port.cmp(&self.port))
            .then_with(|| self.target.order(&other.target))
    }
}

impl Target {
    /// Addresses come before ranges, ranges before names, and IPv6 before IPv4.
    fn rank(&self) -> u8 {
        match self {
            Self::WildcardDomain(_) => 1,
            Self::Domain(_) | Self::Hosts => 2,
            Self::Cidr(net, _) => 3 + u8::from(net.addr().is_ipv6()),
            Self::Ip(ip, _) => 5 + u8::from(ip.is_ipv6()),
        }
    }

    fn order(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Domain(a), Self::Domain(b)) | (Self::WildcardDomain(a), Self::WildcardDomain(b)) => domains(a, b),
            (Self::Cidr(a, _), Self::Cidr(b, _)) => {
                b.prefix_len().cmp(&a.prefix_len()).then_with(|| b.network().cmp(&a.network()))
            }
            (Self::Ip(_, a), Self::Ip(_, b)) => b.cmp(a),
            _ => Ordering::Equal,
        }
    }
}

impl Host {
    /// Whether it contains a wildcard.
    pub(super) fn is_wildcard(&self) -> bool {
        self.0.starts_with('*')
    }

    fn order(&self, other: &Self) -> Ordering {
        self.is_wildcard().cmp(&other.is_wildcard()).then_with(|| domains(&self.0, &other.0))
    }
}

fn target(item: &PassthroughMatch) -> Option<Target> {
    // Envoy ignores the case of names, and refuses one that it has twice.
    let is_name = item.kind == PassthroughMatchType::Domain;
    let value = if is_name { item.value.to_ascii_lowercase() } else { item.value.clone() };
    match &item.kind {
        PassthroughMatchType::Domain if item.protocol.is_routed() => Some(Target::Hosts),
        PassthroughMatchType::Domain if value.starts_with('*') => Some(Target::WildcardDomain(value)),
        PassthroughMatchType::Domain => Some(Target::Domain(value)),
        PassthroughMatchType::Ip => Some(Target::Ip(value.parse().ok()?, value)),
        PassthroughMatchType::Cidr => Some(Target::Cidr(value.parse().ok()?, value)),
        PassthroughMatchType::Unknown(_) => None,
    }
}

/// Names with more labels come first.
fn domains(a: &str, b: &str) -> Ordering {
    let labels = |domain: &str| domain.split('.').count();
    labels(b).cmp(&labels(a)).then_with(|| a.cmp(b))
}

fn rank(protocol: &PassthroughProtocol) -> u8 {
    match protocol {
        PassthroughProtocol::Tls | PassthroughProtocol::Mysql => 0,
        PassthroughProtocol::Tcp | PassthroughProtocol::Unknown(_) => 1,
        PassthroughProtocol::Http => 2,
        PassthroughProtocol::Http2 => 3,
        PassthroughProtocol::Grpc => 4,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn matchers(items: serde_json::Value) -> (Vec<String>, BTreeSet<String>) {
        let items: Vec<PassthroughMatch> = serde_json::from_value(items).unwrap();
        let (matchers, refused) = Matchers::from_matches(&items);
        let shown = matchers.list.iter().map(|m| {
            let value = match &m.target {
                Target::WildcardDomain(v) | Target::Domain(v) | Target::Cidr(_, v) | Target::Ip(_, v) => v.clone(),
                Target::Hosts => m.hosts.iter().map(|host| &*host.0).collect::<Vec<_>>().join(","),
            };
            format!("{} {value} {}", m.protocol, m.port.unwrap_or(0))
        });
        (shown.collect(), refused)
    }

    #[test]
    fn a_match_of_any_port_is_repeated_for_each_that_is_named() {
        let (list, _) = matchers(json!([
            {"type": "Domain", "value": "a.test", "protocol": "http", "port": 80},
            {"type": "Domain", "value": "b.test", "protocol": "http", "port": 80},
            {"type": "IP", "value": "10.0.0.1"},
        ]));
        assert_eq!(list, ["tcp 10.0.0.1 80", "tcp 10.0.0.1 0", "http a.test,b.test 80"]);
    }

    #[test]
    fn the_more_specific_stands_first() {
        let (list, _) = matchers(json!([
            {"type": "Domain", "value": "*.b.test", "protocol": "tls", "port": 443},
            {"type": "Domain", "value": "a.test", "protocol": "tls", "port": 443},
            {"type": "Domain", "value": "x.a.test", "protocol": "tls", "port": 443},
            {"type": "CIDR", "value": "10.0.0.0/8", "protocol": "tls", "port": 443},
            {"type": "CIDR", "value": "10.1.0.0/16", "protocol": "tls", "port": 443},
            {"type": "CIDR", "value": "fd00::/8", "protocol": "tls", "port": 443},
            {"type": "IP", "value": "10.0.0.1", "protocol": "tls", "port": 443},
            {"type": "IP", "value": "fd00::1", "protocol": "tls", "port": 443},
        ]));
        let values: Vec<_> = list.iter().map(|text| text.split(' ').nth(1).unwrap()).collect();
        let expected =
            ["fd00::1", "10.0.0.1", "fd00::/8", "10.1.0.0/16", "10.0.0.0/8", "x.a.test", "a.test", "*.b.test"];
        assert_eq!(values, expected);
    }

    #[test]
    fn a_second_protocol_with_requests_on_a_port_is_refused() {
        let (list, refused) = matchers(json!([
            {"type": "Domain", "value": "a.test", "protocol": "http", "port": 80},
            {"type": "Domain", "value": "b.test", "protocol": "grpc", "port": 80},
        ]));
        assert_eq!(list, ["http a.test 80"]);
        assert_eq!(
            refused,
            ["the match for b.test is not applied: an earlier one uses http on its port".to_owned()].into()
        );
    }

    #[test]
    fn a_match_with_a_port_owns_that_port() {
        let (list, refused) = matchers(json!([
            {"type": "IP", "value": "10.0.0.1", "protocol": "http"},
            {"type": "CIDR", "value": "10.0.0.1/32", "protocol": "grpc", "port": 80},
        ]));
        assert_eq!(list, ["http 10.0.0.1 0", "grpc 10.0.0.1/32 80"]);
        assert!(refused.is_empty());
    }

    #[test]
    fn a_stored_domain_without_a_port_opens_nothing() {
        let (list, refused) = matchers(json!([{"type": "Domain", "value": "a.test", "protocol": "tls"}]));
        assert_eq!((list.len(), refused.len()), (0, 1));
    }
}
