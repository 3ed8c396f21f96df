//! Direct connections to the addresses of other dataplanes: plain TCP without routing.

use std::collections::BTreeSet;

use envoy_types::pb::envoy::config::rbac::v3::{Permission, Policy, Principal, Rbac, permission, principal};
use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::FilterStateValue;
use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::filter_state_value::{Key, Value};

use super::envoy_builders::{original_dst_cluster, tcp_proxy};
use crate::envoy::core::data_source::Specifier;
use crate::envoy::core::substitution_format_string::Format;
use crate::envoy::core::{DataSource, SubstitutionFormatString, TrafficDirection};
use crate::envoy::listener::{FilterChainMatch, Listener, filter_chain_match::ConnectionSourceType};
use crate::envoy::matcher::filter_state_matcher::Matcher;
use crate::envoy::matcher::string_matcher::MatchPattern;
use crate::envoy::matcher::{FilterStateMatcher, StringMatcher};
use crate::envoy::network::{rbac, set_filter_state};
use crate::envoy::{BoolValue, canonical_ip, pack, socket_address};
use crate::names::DIRECT_ACCESS;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, ListenerResource, NetworkFilter, Origin, ResourceSet};

/// Key in the filter state of a connection.
const REDIRECT_PORT: &str = "kuma.redirect_port";

/// An inbound of another dataplane.
#[derive(Clone, Copy, Debug)]
pub struct PeerInbound<'a> {
    /// Label `kuma.io/service` of the dataplane.
    pub service: Option<&'a str>,
    /// Address of the inbound.
    pub address: &'a str,
    /// Port of the inbound.
    pub port: u16,
}

/// Listeners for inbounds of `peers` whose service is in `services` (`*` means all). Addresses of
/// existing outbounds are skipped.
pub fn generate<'a>(
    services: &[String],
    peers: impl IntoIterator<Item = PeerInbound<'a>>,
    taken: &BTreeSet<(&str, u16)>,
) -> ResourceSet {
    let mut set = ResourceSet::new();
    if services.is_empty() {
        return set;
    }
    let services: BTreeSet<_> = services.iter().map(String::as_str).collect();
    let all = services.contains("*");
    let wanted = |service: Option<&str>| all || service.is_some_and(|s| services.contains(s));
    // An IPv6 address can be written in many ways, and Envoy refuses a second listener for it.
    let mut taken: BTreeSet<_> = taken.iter().map(|(address, port)| (canonical_ip(address), *port)).collect();
    for peer in peers {
        if wanted(peer.service) && taken.insert((canonical_ip(peer.address), peer.port)) {
            set.add_listener(listener(peer.address, peer.port));
        }
    }
    set.add_cluster(ClusterResource::new(Origin::DirectAccess, original_dst_cluster(DIRECT_ACCESS)));
    set
}

/// A peer can name a second address of this machine. Envoy's own connection to it comes back to the listener, and is closed.
pub fn prevent_loops(set: &mut ResourceSet) {
    let source_type = ConnectionSourceType::SameIpOrLoopback.into();
    for listener in set.listeners.values_mut().filter(|listener| listener.origin == Origin::DirectAccess) {
        let mut closing = Chain::of(Vec::new());
        closing.chain.filter_chain_match = Some(FilterChainMatch { source_type, ..Default::default() });
        listener.chains.push(closing);
    }
}

/// Serves only connections that were redirected to `redirect_port_outbound`. Envoy chooses a listener by the original
/// destination alone, so it would also take inbound connections for a second address of this machine, and its own.
pub fn refuse_inbound(redirect_port_outbound: u16, set: &mut ResourceSet) {
    let listeners = set.listeners.values_mut().filter(|listener| listener.origin == Origin::DirectAccess);
    for chain in listeners.flat_map(|listener| &mut listener.chains).filter(|chain| !chain.filters.is_empty()) {
        chain.filters.splice(..0, [note_redirect_port(), allow_redirect_port(redirect_port_outbound)]);
    }
}

/// RBAC cannot read the port that a connection arrived at, but it can read the filter state.
fn note_redirect_port() -> NetworkFilter {
    let specifier = Some(Specifier::InlineString("%DOWNSTREAM_DIRECT_LOCAL_PORT%".to_owned()));
    let format = Some(Format::TextFormatSource(DataSource { specifier, ..Default::default() }));
    let port = FilterStateValue {
        key: Some(Key::ObjectKey(REDIRECT_PORT.to_owned())),
        factory_key: "envoy.string".to_owned(),
        value: Some(Value::FormatString(SubstitutionFormatString { format, ..Default::default() })),
        ..Default::default()
    };
    let config = set_filter_state::v3::Config { on_new_connection: vec![port], ..Default::default() };
    NetworkFilter::other("envoy.filters.network.set_filter_state", pack(&config))
}

fn allow_redirect_port(port: u16) -> NetworkFilter {
    let is_port = StringMatcher { match_pattern: Some(MatchPattern::Exact(port.to_string())), ..Default::default() };
    let noted = FilterStateMatcher { key: REDIRECT_PORT.to_owned(), matcher: Some(Matcher::StringMatch(is_port)) };
    let outbound = Policy {
        permissions: vec![Permission { rule: Some(permission::Rule::Any(true)) }],
        principals: vec![Principal { identifier: Some(principal::Identifier::FilterState(noted)) }],
        ..Default::default()
    };
    let rules = Some(Rbac { policies: [("outbound".to_owned(), outbound)].into(), ..Default::default() });
    let config = rbac::v3::Rbac { stat_prefix: format!("{DIRECT_ACCESS}."), rules, ..Default::default() };
    NetworkFilter::other("envoy.filters.network.rbac", pack(&config))
}

fn listener(address: &str, port: u16) -> ListenerResource {
    let name = format!("{DIRECT_ACCESS}_{address}:{port}");
    let chain = Chain::of(vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, DIRECT_ACCESS)))]);
    let message = Listener {
        name,
        address: Some(socket_address(address, port)),
        traffic_direction: TrafficDirection::Outbound.into(),
        bind_to_port: Some(BoolValue { value: false }),
        ..Default::default()
    };
    ListenerResource::new(Origin::DirectAccess, Protocol::Tcp, message, vec![chain])
}
