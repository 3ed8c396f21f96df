//! Chooses the filter chain of a generated listener for a connection, as Envoy does. `None` means that a condition cannot be
//! evaluated, because only a MeshProxyPatch sets it.

use std::cmp::Reverse;
use std::net::IpAddr;

use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::{
    ApplicationProtocolInput, DestinationIpInput, DestinationPortInput, FilterStateInput, ServerNameInput,
    TransportProtocolInput,
};
use envoy_types::pb::envoy::extensions::matching::input_matchers::ip::v3::Ip;
use envoy_types::pb::google::protobuf::StringValue;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, SinglePredicate, single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherType, OnMatch, on_match};
use ipnet::IpNet;
use xds::envoy::core::CidrRange;
use xds::envoy::listener::listener_filter_chain_match_predicate::Rule;
use xds::envoy::listener::{
    FilterChain, FilterChainMatch, Listener, ListenerFilter, ListenerFilterChainMatchPredicate,
};
use xds::envoy::route::{Route, VirtualHost};
use xds::envoy::{Any, is_packed, unpack};
use xds::names::POD_IDENTITY_KEY;

use crate::explain::matching::{Regexes, all, matches_text};
use crate::route_match::Pattern;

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

/// How specific each condition of a filter chain is, in the order in which Envoy applies them: port, address, server name,
/// transport protocol, application protocol. A condition that is not set has rank 0, and one that fails has none.
type Ranks = [Option<usize>; 5];

impl Connection<'_> {
    /// The inner value is `None` if no chain takes the connection, so that it is closed.
    pub(super) fn choose_chain(mut self, listener: &Listener) -> Option<Option<&FilterChain>> {
        if !listener.listener_filters.iter().any(|filter| self.is_inspected_by(filter)) {
            self.protocol = ClientProtocol::Tcp;
        }
        let chains = &listener.filter_chains;
        let chosen = match &listener.filter_chain_matcher {
            Some(matcher) => self.choose_name(matcher)?.and_then(|name| chains.iter().find(|chain| chain.name == name)),
            None => find_most_specific(chains.iter().map(|it| Some((self.rank(it)?, it))).collect::<Option<_>>()?),
        };
        Some(chosen.or(listener.default_filter_chain.as_ref()))
    }

    /// The first route of the virtual host that a connection manager chooses.
    pub(super) fn choose_route(self, hosts: &[VirtualHost]) -> Option<&Route> {
        let ranked = hosts.iter().filter_map(|host| Some((rank_name(&host.domains, self.host)?, host)));
        ranked.max_by_key(|(rank, _)| *rank)?.1.routes.first()
    }

    /// The server name, the transport protocol and the application protocol.
    fn inspected(&self) -> [&str; 3] {
        match self.protocol {
            ClientProtocol::Http => ["", "raw_buffer", "http/1.1"],
            ClientProtocol::Tls => [self.host, "tls", ""],
            ClientProtocol::Tcp => ["", "raw_buffer", ""],
        }
    }

    fn rank(self, chain: &FilterChain) -> Option<Ranks> {
        let Some(wanted) = &chain.filter_chain_match else { return Some([Some(0); 5]) };
        let FilterChainMatch {
            destination_port,
            prefix_ranges,
            server_names,
            transport_protocol,
            application_protocols,
            address_suffix,
            suffix_len,
            source_type,
            source_ports,
            source_prefix_ranges,
            direct_source_prefix_ranges,
        } = wanted;
        let has_suffix = !address_suffix.is_empty() || suffix_len.is_some();
        let has_source_range = !source_prefix_ranges.is_empty() || !direct_source_prefix_ranges.is_empty();
        if has_suffix || has_source_range || *source_type != 0 || !source_ports.is_empty() {
            return None;
        }
        let [name, transport, application] = self.inspected();
        let if_set = |is_empty: bool, rank: Option<usize>| if is_empty { Some(0) } else { rank };
        Some([
            destination_port.map_or(Some(0), |port| (port.value == u32::from(self.port)).then_some(1)),
            if_set(prefix_ranges.is_empty(), self.prefix_len(prefix_ranges)),
            if_set(server_names.is_empty(), rank_name(server_names, name)),
            if_set(transport_protocol.is_empty(), (transport_protocol == transport).then_some(1)),
            if_set(
                application_protocols.is_empty(),
                application_protocols.iter().any(|it| it == application).then_some(1),
            ),
        ])
    }

    /// The prefix length of the smallest range with the address.
    fn prefix_len(self, ranges: &[CidrRange]) -> Option<usize> {
        let lengths = ranges.iter().filter_map(|range| {
            let len = u8::try_from(range.prefix_len.unwrap_or_default().value).ok()?;
            let range = IpNet::new(range.address_prefix.parse().ok()?, len).ok()?;
            self.ip.map_or(len == 0, |ip| range.contains(&ip)).then_some(usize::from(len))
        });
        lengths.max()
    }

    fn is_inspected_by(self, filter: &ListenerFilter) -> bool {
        filter.name.ends_with("_inspector") && !filter.filter_disabled.as_ref().is_some_and(|it| self.has_port(it))
    }

    fn has_port(self, predicate: &ListenerFilterChainMatchPredicate) -> bool {
        match &predicate.rule {
            Some(Rule::DestinationPortRange(range)) => (range.start..range.end).contains(&i32::from(self.port)),
            Some(Rule::AnyMatch(holds)) => *holds,
            Some(Rule::NotMatch(inner)) => !self.has_port(inner),
            Some(Rule::OrMatch(set)) => set.rules.iter().any(|it| self.has_port(it)),
            Some(Rule::AndMatch(set)) => set.rules.iter().all(|it| self.has_port(it)),
            None => false,
        }
    }

    /// The name of a chain. The inner value is `None` if the matcher chooses none.
    fn choose_name(self, Matcher { matcher_type, on_no_match }: &Matcher) -> Option<Option<String>> {
        let rules = match matcher_type.as_ref()? {
            MatcherType::MatcherList(list) => &list.matchers,
            MatcherType::MatcherTree(_) => return None,
        };
        let mut outcome = on_no_match.as_deref();
        for rule in rules {
            if self.holds(rule.predicate.as_ref()?)? {
                outcome = rule.on_match.as_ref();
                break;
            }
        }
        let Some(OnMatch { on_match, keep_matching }) = outcome else { return Some(None) };
        match on_match.as_ref().filter(|_| !keep_matching)? {
            on_match::OnMatch::Matcher(inner) => self.choose_name(inner),
            on_match::OnMatch::Action(action) => {
                let StringValue { value: name } = unpack(action.typed_config.as_ref()?)?;
                Some(Some(name).filter(|name| !name.is_empty()))
            }
        }
    }

    fn holds(self, predicate: &Predicate) -> Option<bool> {
        match predicate.match_type.as_ref()? {
            MatchType::AndMatcher(list) => all(list.predicate.iter().map(|it| self.holds(it))),
            MatchType::OrMatcher(list) => Some(!all(list.predicate.iter().map(|it| Some(!self.holds(it)?)))?),
            MatchType::NotMatcher(inner) => Some(!self.holds(inner)?),
            MatchType::SinglePredicate(single) => self.has_input(single),
        }
    }

    fn has_input(self, SinglePredicate { input, matcher }: &SinglePredicate) -> Option<bool> {
        let input = input.as_ref()?.typed_config.as_ref()?;
        match matcher.as_ref()? {
            single_predicate::Matcher::ValueMatch(wanted) => {
                matches_text(Pattern::from_generic(wanted), &self.read_input(input)?, &Regexes::default())
            }
            single_predicate::Matcher::CustomMatch(custom) => {
                let Ip { cidr_ranges, stat_prefix: _ } = unpack(custom.typed_config.as_ref()?)?;
                is_packed::<DestinationIpInput>(input).then(|| self.prefix_len(&cidr_ranges).is_some())
            }
        }
    }

    /// The text that an input of a matcher has for this connection.
    fn read_input(self, input: &Any) -> Option<String> {
        let [name, transport, application] = self.inspected();
        if is_packed::<DestinationPortInput>(input) {
            Some(self.port.to_string())
        } else if is_packed::<ServerNameInput>(input) {
            Some(name.to_owned())
        } else if is_packed::<TransportProtocolInput>(input) {
            Some(transport.to_owned())
        } else if is_packed::<ApplicationProtocolInput>(input) {
            Some(format!("'{application}'"))
        } else {
            let FilterStateInput { key, field } = unpack(input)?;
            (key == POD_IDENTITY_KEY && field.is_empty()).then(|| self.pod_identity.to_owned())
        }
    }
}

/// Envoy keeps the most specific chains for each condition, and never goes back. So the chain with the highest ranks takes the
/// connection if all its conditions hold, and otherwise none does.
fn find_most_specific(ranked: Vec<(Ranks, &FilterChain)>) -> Option<&FilterChain> {
    let (ranks, chain) = ranked.into_iter().min_by_key(|(ranks, _)| Reverse(*ranks))?;
    ranks.iter().all(Option::is_some).then_some(chain)
}

/// An exact name comes before the longest wildcard.
fn rank_name(patterns: &[String], name: &str) -> Option<usize> {
    let rank = |pattern: &String| match pattern.strip_prefix('*') {
        Some(suffix) => name.ends_with(suffix).then_some(pattern.len()),
        None => pattern.eq_ignore_ascii_case(name).then_some(usize::MAX),
    };
    patterns.iter().filter_map(rank).max()
}
