//! MeshPassthrough: which destinations outside the mesh are reached without an outbound.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::registered::{SpecType, plain};
use super::rules::{is_port, one_of};
use super::target_ref::{self, TargetRef};
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::identifiers::names::{is_dns_name, is_ip};
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Controls which addresses outside the mesh workloads can reach with transparent proxying.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshPassthrough {
    /// The proxies that the policy applies to: kind `Mesh` or `Dataplane`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration to apply.
    pub default: PassthroughConf,
}

text_enum! {
    /// Which destinations are reached.
    pub enum PassthroughMode {
        /// All.
        All = "All",
        /// Those that match.
        Matched = "Matched",
        /// None.
        None = "None",
    }
}

/// Which destinations are reached.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PassthroughConf {
    /// Allows all outside destinations, those in `appendMatch`, or none. Default: `Matched`.
    pub passthrough_mode: Option<PassthroughMode>,
    /// The allowed destinations. The lists of all policies that apply are combined.
    pub append_match: Option<Vec<PassthroughMatch>>,
}

text_enum! {
    /// What a destination is named by.
    pub enum PassthroughMatchType {
        /// A name, perhaps with `*.` before it.
        Domain = "Domain",
        /// An address.
        Ip = "IP",
        /// A range of addresses.
        Cidr = "CIDR",
    }
}

text_enum! {
    /// Protocols of destinations.
    pub enum PassthroughProtocol {
        /// Bytes.
        Tcp = "tcp",
        /// TLS, told apart by server name.
        Tls = "tls",
        /// gRPC.
        Grpc = "grpc",
        /// HTTP/1.
        Http = "http",
        /// HTTP/2.
        Http2 = "http2",
        /// MySQL.
        Mysql = "mysql",
    }
}

/// A destination outside the mesh.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PassthroughMatch {
    /// The type of `value`.
    #[serde(rename = "type")]
    pub kind: PassthroughMatchType,
    /// A domain such as `*.example.com`, an IP address, or a CIDR range.
    pub value: String,
    /// The port; absent means any. A domain without a wildcard needs one.
    pub port: Option<u32>,
    /// The protocol that the workload uses. For HTTPS it is `tls`.
    #[serde(default = "tcp")]
    #[schemars(extend("default" = "tcp"))]
    pub protocol: PassthroughProtocol,
}

fn tcp() -> PassthroughProtocol {
    PassthroughProtocol::Tcp
}

impl SpecType for MeshPassthrough {
    derive_schema!(MeshPassthrough);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        target_ref::refuse_for_gateway(
            violations,
            self.target_ref.as_ref(),
            "spec.default",
            "it calls only the backends of its routes",
        );
        check_size(violations, self.default.append_match.as_deref().unwrap_or_default());
        let mut earlier = EarlierMatches::default();
        for (i, item) in self.default.append_match.iter().flatten().enumerate() {
            let path = format!("spec.default.appendMatch[{i}]");
            violations.nest(&path, item.port_violations());
            violations.nest(&path, earlier.conflicts(i, item));
            violations.nest(&path, item.violations());
        }
    }
}

/// Each match becomes a cluster, and one without a port is repeated for each port of the others.
fn check_size(violations: &mut Violations, items: &[PassthroughMatch]) {
    const MATCHES_MAX: usize = 10_000;
    let ports: BTreeSet<_> = items.iter().filter_map(|item| item.port).collect();
    if items.len() + ports.len() * items.iter().filter(|item| item.port.is_none()).count() > MATCHES_MAX {
        let message =
            format!("must have at most {MATCHES_MAX} matches; one without a port counts for each port of the others");
        violations.add("spec.default.appendMatch", message);
    }
}

/// What Envoy can tell apart when it chooses a filter chain. It rejects a listener with two equal ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PassthroughChain {
    port: Option<u32>,
    /// TCP, TLS or HTTP.
    protocol: PassthroughProtocol,
    /// `None` for HTTP domains, which are virtual hosts of one chain.
    destination: Option<String>,
}

/// The matches of a policy that have been checked.
#[derive(Default)]
struct EarlierMatches<'a> {
    protocols: BTreeMap<PassthroughChain, &'a PassthroughProtocol>,
    /// The index of the first match with each value.
    values: BTreeMap<(PassthroughChain, String), usize>,
}

impl<'a> EarlierMatches<'a> {
    /// Adds a match. A filter chain has one protocol, and each value once.
    fn conflicts(&mut self, index: usize, item: &'a PassthroughMatch) -> Violations {
        let mut violations = Violations::new();
        let chain = item.chain(item.port);
        let protocol = *self.protocols.entry(chain.clone()).or_insert(&item.protocol);
        let first = *self.values.entry((chain, item.canonical_value())).or_insert(index);
        if protocol.is_routed() && *protocol != item.protocol {
            violations.add(
                "port",
                "using the same port in multiple matches requires the same protocol for the following protocols: [grpc http http2]",
            );
        } else if first != index {
            let value = &item.value;
            violations.add(
                "value",
                format!("value {value} is already defined for this port and protocol by appendMatch[{first}]"),
            );
        }
        violations
    }
}

impl PassthroughProtocol {
    /// Whether requests are routed.
    pub fn is_routed(&self) -> bool {
        matches!(self, Self::Grpc | Self::Http | Self::Http2)
    }
}

impl PassthroughMatch {
    /// Whether the proxy resolves the name, instead of connecting to the address that the client dialed.
    pub fn is_resolved(&self) -> bool {
        self.kind == PassthroughMatchType::Domain && !self.value.starts_with('*')
    }

    /// The filter chain that serves this match on a port, or on all other ports.
    pub fn chain(&self, port: Option<u32>) -> PassthroughChain {
        let protocol = match &self.protocol {
            PassthroughProtocol::Mysql => PassthroughProtocol::Tcp,
            routed if routed.is_routed() => PassthroughProtocol::Http,
            other => other.clone(),
        };
        let is_virtual_host = self.kind == PassthroughMatchType::Domain && protocol.is_routed();
        PassthroughChain { port, protocol, destination: (!is_virtual_host).then(|| self.canonical_value()) }
    }

    /// The same text for all spellings of a name, an address or a range.
    fn canonical_value(&self) -> String {
        super::address_range::parse(&self.value).map_or_else(|| self.value.to_ascii_lowercase(), |it| it.to_string())
    }

    fn port_violations(&self) -> Violations {
        let mut violations = Violations::new();
        match self.port {
            None if self.protocol == PassthroughProtocol::Mysql => {
                violations.add("port", "port must be defined for Mysql protocol")
            }
            Some(port) if !is_port(port.into()) => violations.add("port", "port must be a valid (1-65535)"),
            None | Some(_) => {}
        }
        violations
    }

    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if !self.protocol.is_known() {
            violations.add("protocol", one_of("protocol", PassthroughProtocol::TEXTS));
        }
        match &self.kind {
            PassthroughMatchType::Cidr if self.value.parse::<IpNet>().is_err() => {
                violations.add("value", "provided CIDR has incorrect value");
            }
            PassthroughMatchType::Ip if !is_ip(&self.value) => {
                violations.add("value", "provided IP has incorrect value")
            }
            PassthroughMatchType::Domain => violations.append(self.domain_violations()),
            PassthroughMatchType::Unknown(kind) => violations
                .add("type", format!("provided type {kind} is not supported, one of Domain, IP, or CIDR is supported")),
            PassthroughMatchType::Cidr | PassthroughMatchType::Ip => {}
        }
        violations
    }

    fn domain_violations(&self) -> Violations {
        let mut violations = Violations::new();
        let protocol = &self.protocol;
        if matches!(protocol, PassthroughProtocol::Tcp | PassthroughProtocol::Mysql) {
            violations.add("protocol", format!("protocol {protocol} is not supported for a domain"));
        }
        let is_wildcard = self.value.starts_with('*');
        if is_wildcard && !self.value.starts_with("*.") {
            violations.add("value", "provided DNS has incorrect value, partial wildcard is currently not supported");
        }
        if is_wildcard && self.port.is_none() && protocol.is_routed() {
            violations.add("port", "wildcard domains doesn't work for all ports and layer 7 protocol");
        }
        if self.is_resolved() && self.port.is_none() {
            violations
                .add("port", "port must be defined for a domain without a wildcard, because the proxy resolves it");
        }
        let name = self.value.strip_prefix("*.").unwrap_or(&self.value);
        if !is_dns_name(name) {
            violations.add("value", "provided DNS has incorrect value");
        }
        violations
    }
}

pub(crate) const CODEC: Codec = plain::<MeshPassthrough>();

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_match_without_a_port_counts_for_each_port() {
        for (count, is_accepted) in [(100, true), (400, false)] {
            let item = |n: u32| json!({"type": "IP", "value": "10.0.0.1", "port": (n > count / 2).then_some(n)});
            let items: Vec<PassthroughMatch> = serde_json::from_value((0..count).map(item).collect()).unwrap();
            let mut violations = Violations::new();
            check_size(&mut violations, &items);
            assert_eq!(violations.is_empty(), is_accepted, "{count}");
        }
    }

    #[test]
    fn matches_need_distinct_filter_chains_and_domains_a_port() {
        for (matches, refused) in [
            (["Domain *.a.test tls", "Domain a.test tls"], "port"),
            (["Domain a.test tls 80", "Domain A.test tls 80"], "value"),
            (["IP 10.0.0.1 tcp", "CIDR 10.0.0.1/32 tcp"], "value"),
            (["CIDR 10.0.0.1/24 tls 1", "CIDR 10.0.0.0/24 tls 1"], "value"),
            (["IP fd00::1 tcp 1", "IP FD00:0::1 tcp 1"], "value"),
            (["IP 10.0.0.1 tcp 1", "IP 10.0.0.1 mysql 1"], "value"),
            (["IP 10.0.0.1 http", "IP 10.0.0.1 grpc"], "port"),
            (["Domain a.test http 80", "Domain b.test http 80"], ""),
            (["Domain a.test tls 80", "Domain a.test http 80"], ""),
            (["IP 10.0.0.1 http 80", "Domain a.test grpc 80"], ""),
            (["IP 10.0.0.1 http", "IP 10.0.0.1 grpc 80"], ""),
        ] {
            let items = matches.map(|text| {
                let words: Vec<_> = text.split(' ').collect();
                let port = words.get(3).map(|port| port.parse::<u16>().unwrap());
                json!({"type": words[0], "value": words[1], "protocol": words[2], "port": port})
            });
            let spec: MeshPassthrough = serde_json::from_value(json!({"default": {"appendMatch": items}})).unwrap();
            let mut violations = Violations::new();
            spec.check(&mut violations);
            let violations = violations.to_string().replace("spec.default.appendMatch[1].", "");
            assert_eq!(violations.split(':').next(), Some(refused), "{matches:?}: {violations}");
        }
    }
}
