//! The configuration with which Envoy holds a connection until its service is loaded.
//!
//! 1. The connection has no listener, so the outbound passthrough gets it. That chooses the filter chain [`HOLD`].
//! 2. The TCP proxy of that chain asks `kuma-dp` for a cluster that is named after the destination (on-demand CDS), and waits.
//! 3. `kuma-dp` loads the service, and answers with a cluster that leads to a Unix socket of the same Envoy.
//! 4. The listener there reads both addresses from a PROXY header, and passes the connection to the new listener. If that is
//!    missing, it closes the connection.
//!
//! A TCP socket would not work in step 4, because Envoy would replace the destination by that of the socket.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;

use bytes::Bytes;
use envoy_types::pb::envoy::config::cluster::v3::{CircuitBreakers, Cluster, circuit_breakers::Thresholds};
use envoy_types::pb::envoy::config::core::v3 as core;
use envoy_types::pb::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints, lb_endpoint::HostIdentifier,
};
use envoy_types::pb::envoy::config::listener::v3::{Filter, FilterChain, Listener, filter::ConfigType};
use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::{FilterStateValue, filter_state_value};
use envoy_types::pb::envoy::extensions::filters::network::ext_authz::v3::ExtAuthz;
use envoy_types::pb::envoy::extensions::filters::network::set_filter_state::v3::Config as SetFilterState;
use envoy_types::pb::envoy::extensions::filters::network::tcp_proxy::v3::{TcpProxy, tcp_proxy};
use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::{
    DestinationIpInput, DestinationPortInput,
};
use envoy_types::pb::envoy::extensions::matching::input_matchers::ip::v3::Ip;
use envoy_types::pb::envoy::extensions::transport_sockets::proxy_protocol::v3::ProxyProtocolUpstreamTransport;
use envoy_types::pb::envoy::extensions::transport_sockets::raw_buffer::v3::RawBuffer;
use envoy_types::pb::google::protobuf::{Any, Duration, StringValue, UInt32Value};
use envoy_types::pb::xds::core::v3::TypedExtensionConfig;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, PredicateList, SinglePredicate, single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType, OnMatch, on_match};
use envoy_types::pb::xds::r#type::matcher::v3::{Matcher, StringMatcher, string_matcher::MatchPattern};
use machine::files::PRIVATE;
use serde_json::{Value, json};

use crate::messages::{RELAY_CLUSTER, encode_resource, pack};

/// The name of the filter chain, of the listener at the Unix socket, and of their statistics.
pub(super) const HOLD: &str = "system_on_demand";
/// Where the filter chain asks for its clusters.
pub(crate) const HOLD_SERVICE: &str = "/envoy.service.cluster.v3.ClusterDiscoveryService/DeltaClusters";
/// Answers when the PROXY header of a connection has been read. See [`build_delay`].
pub(crate) const DELAY_SERVICE: &str = "/envoy.service.auth.v3.Authorization/Check";
/// How long Envoy holds a connection. It does not notice a client that gives up, so this only frees the sockets.
const HOLD_TIMEOUT_S: i64 = 900;

/// Adds the listener at the Unix socket to a bootstrap.
pub(crate) fn add_reentry_listener(bootstrap: &mut Value, socket: &Path) {
    const PROXY_PROTOCOL: &str =
        "type.googleapis.com/envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol";
    let listener = json!({
        "name": HOLD,
        "statPrefix": HOLD,
        "address": {"pipe": {"path": socket, "mode": PRIVATE}},
        "trafficDirection": "OUTBOUND",
        "useOriginalDst": true,
        // The passthrough has already counted the connection.
        "ignoreGlobalConnLimit": true,
        "listenerFilters": [{"name": "envoy.filters.listener.proxy_protocol", "typedConfig": {"@type": PROXY_PROTOCOL}}],
        "filterChains": [{"filters": []}],
    });
    match &mut bootstrap["staticResources"]["listeners"] {
        Value::Array(listeners) => listeners.push(listener),
        missing => *missing = json!([listener]),
    }
}

/// Makes an outbound passthrough hold the connections to these addresses. Its own matcher gets all others.
pub(super) fn hold_connections(passthrough: &mut Listener, addresses: &BTreeSet<SocketAddr>) {
    let mut by_port = BTreeMap::<u16, Vec<core::CidrRange>>::new();
    for address in addresses {
        let prefix_len = Some(UInt32Value { value: if address.is_ipv4() { 32 } else { 128 } });
        let range = core::CidrRange { address_prefix: address.ip().to_string(), prefix_len };
        by_port.entry(address.port()).or_default().push(range);
    }
    let choose = |on_match| OnMatch { on_match: Some(on_match), ..OnMatch::default() };
    let hold = choose(on_match::OnMatch::Action(name_extension(pack(&StringValue { value: HOLD.to_owned() }))));
    let matchers = by_port.into_iter().map(|(port, ranges)| FieldMatcher {
        predicate: Some(match_destination(port, ranges)),
        on_match: Some(hold.clone()),
    });
    let others = passthrough.filter_chain_matcher.take().map(Box::new).map(on_match::OnMatch::Matcher);
    passthrough.filter_chain_matcher = Some(Matcher {
        matcher_type: Some(MatcherType::MatcherList(MatcherList { matchers: matchers.collect() })),
        on_no_match: others.map(choose).map(Box::new),
    });
    passthrough.filter_chains.push(build_chain());
}

fn name_extension(config: Any) -> TypedExtensionConfig {
    TypedExtensionConfig { name: HOLD.to_owned(), typed_config: Some(config) }
}

fn match_destination(port: u16, cidr_ranges: Vec<core::CidrRange>) -> Predicate {
    let port = StringMatcher { match_pattern: Some(MatchPattern::Exact(port.to_string())), ignore_case: false };
    let ranges = name_extension(pack(&Ip { cidr_ranges, stat_prefix: HOLD.to_owned() }));
    let conditions = [
        (pack(&DestinationPortInput {}), single_predicate::Matcher::ValueMatch(port)),
        (pack(&DestinationIpInput {}), single_predicate::Matcher::CustomMatch(ranges)),
    ];
    let both = conditions.map(|(input, matcher)| {
        let single = SinglePredicate { input: Some(name_extension(input)), matcher: Some(matcher) };
        Predicate { match_type: Some(MatchType::SinglePredicate(single)) }
    });
    Predicate { match_type: Some(MatchType::AndMatcher(PredicateList { predicate: both.into() })) }
}

/// The chain is the same for all addresses, so a new service does not drain the connections that it carries.
fn build_chain() -> FilterChain {
    let specifier = Some(core::data_source::Specifier::InlineString(format!("{HOLD}/%DOWNSTREAM_LOCAL_ADDRESS%")));
    let source = core::DataSource { specifier, ..Default::default() };
    let format = Some(core::substitution_format_string::Format::TextFormatSource(source));
    let format = core::SubstitutionFormatString { format, ..Default::default() };
    let cluster_name = FilterStateValue {
        key: Some(filter_state_value::Key::ObjectKey("envoy.tcp_proxy.cluster".to_owned())),
        value: Some(filter_state_value::Value::FormatString(format)),
        ..Default::default()
    };
    let timeout = Some(Duration { seconds: HOLD_TIMEOUT_S, nanos: 0 });
    let proxy = TcpProxy {
        stat_prefix: HOLD.to_owned(),
        cluster_specifier: Some(tcp_proxy::ClusterSpecifier::Cluster(HOLD.to_owned())),
        on_demand: Some(tcp_proxy::OnDemand { odcds_config: Some(ask_relay()), timeout, ..Default::default() }),
        // The listener of the service applies its own timeouts.
        idle_timeout: Some(Duration::default()),
        ..Default::default()
    };
    let states = SetFilterState { on_new_connection: vec![cluster_name], ..Default::default() };
    let filters =
        [("set_filter_state", pack(&states)), ("ext_authz", pack(&build_delay())), ("tcp_proxy", pack(&proxy))];
    let filters = filters.map(|(name, config)| Filter {
        name: format!("envoy.filters.network.{name}"),
        config_type: Some(ConfigType::TypedConfig(config)),
    });
    FilterChain { name: HOLD.to_owned(), filters: filters.into(), ..Default::default() }
}

/// Delays the client's first data, and its FIN, until the listener at the Unix socket has read the PROXY header. Envoy drops a
/// connection whose FIN arrives while a listener filter runs. No other filter of Envoy pauses after the upstream is connected.
fn build_delay() -> ExtAuthz {
    let timeout = Some(Duration { seconds: HOLD_TIMEOUT_S, nanos: 0 });
    let grpc_service = Some(core::GrpcService { timeout, ..build_relay_service() });
    ExtAuthz { stat_prefix: HOLD.to_owned(), grpc_service, failure_mode_allow: true, ..Default::default() }
}

fn build_relay_service() -> core::GrpcService {
    let relay = core::grpc_service::EnvoyGrpc { cluster_name: RELAY_CLUSTER.to_owned(), ..Default::default() };
    let target_specifier = Some(core::grpc_service::TargetSpecifier::EnvoyGrpc(relay));
    core::GrpcService { target_specifier, ..Default::default() }
}

/// A stream of its own, which stays open while the control plane is unreachable.
fn ask_relay() -> core::ConfigSource {
    let api = core::ApiConfigSource {
        api_type: core::api_config_source::ApiType::DeltaGrpc.into(),
        grpc_services: vec![build_relay_service()],
        set_node_on_first_message_only: true,
        ..Default::default()
    };
    let config_source_specifier = Some(core::config_source::ConfigSourceSpecifier::ApiConfigSource(api));
    core::ConfigSource { config_source_specifier, ..Default::default() }
}

/// The name of the cluster for which the chain asks, if a connection has this destination.
pub(super) fn name_cluster(destination: SocketAddr) -> String {
    format!("{HOLD}/{destination}")
}

/// The destination of the connection for which the chain has asked for a cluster with this name.
pub(super) fn parse_destination(cluster: &str) -> Option<SocketAddr> {
    cluster.strip_prefix(HOLD)?.strip_prefix('/')?.parse().ok()
}

/// The `Resource` of the cluster that leads held connections to the Unix socket.
pub(super) fn encode_cluster(name: String, socket: &Path) -> Bytes {
    let name_socket = |name: &str, config| core::TransportSocket {
        name: format!("envoy.transport_sockets.{name}"),
        config_type: Some(core::transport_socket::ConfigType::TypedConfig(config)),
    };
    let version = core::proxy_protocol_config::Version::V2.into();
    let header = ProxyProtocolUpstreamTransport {
        config: Some(core::ProxyProtocolConfig { version, ..Default::default() }),
        transport_socket: Some(name_socket("raw_buffer", pack(&RawBuffer::default()))),
        ..Default::default()
    };
    let pipe = core::Pipe { path: socket.display().to_string(), ..Default::default() };
    let address = Some(core::Address { address: Some(core::address::Address::Pipe(pipe)) });
    let host_identifier = Some(HostIdentifier::Endpoint(Endpoint { address, ..Default::default() }));
    let lb_endpoints = vec![LbEndpoint { host_identifier, ..Default::default() }];
    let endpoints = vec![LocalityLbEndpoints { lb_endpoints, ..Default::default() }];
    // The cluster of the service has the limits of its policies.
    let no_limit = Some(UInt32Value { value: u32::MAX });
    let limits = Thresholds { max_connections: no_limit, max_pending_requests: no_limit, ..Default::default() };
    let cluster = Cluster {
        name: name.clone(),
        alt_stat_name: HOLD.to_owned(),
        load_assignment: Some(ClusterLoadAssignment { cluster_name: name.clone(), endpoints, ..Default::default() }),
        transport_socket: Some(name_socket("upstream_proxy_protocol", pack(&header))),
        circuit_breakers: Some(CircuitBreakers { thresholds: vec![limits], ..Default::default() }),
        ..Default::default()
    };
    encode_resource(name, "1".to_owned(), &cluster)
}
