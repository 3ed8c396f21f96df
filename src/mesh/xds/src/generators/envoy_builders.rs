//! Builders for filters, clusters and listener metadata that generators and policies share.

pub(crate) mod predicate;
pub(crate) mod protected_headers;
mod workload_http;

use std::net::IpAddr;

use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::{FilterStateValue, filter_state_value};
use model::Labels;
use model::kinds::mesh_rate_limit::Rate;

pub(crate) use self::workload_http::{
    STREAM_WINDOW_BYTES, UPGRADES, workload_connection_manager, workload_http_options,
};
use super::internal_addresses::InternalAddresses;
use crate::envoy::cluster::Cluster;
use crate::envoy::cluster::cluster::{
    ClusterDiscoveryType, DiscoveryType, DnsLookupFamily, EdsClusterConfig, LbPolicy,
};
use crate::envoy::core::header_value_option::HeaderAppendAction;
use crate::envoy::core::socket_option::SocketState;
use crate::envoy::core::{Address, HeaderValue, HeaderValueOption, Metadata, address::Address as Specifier};
use crate::envoy::endpoint::{
    ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints, lb_endpoint::HostIdentifier,
};
use crate::envoy::hcm::http_connection_manager::RouteSpecifier;
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter, http_filter::ConfigType};
use crate::envoy::http::grpc_stats::v3::FilterConfig as GrpcStats;
use crate::envoy::http::lua::v3::Lua;
use crate::envoy::http::router::v3::Router;
use crate::envoy::listener::listener_filter_chain_match_predicate::{MatchSet, Rule};
use crate::envoy::listener::{ListenerFilter, ListenerFilterChainMatchPredicate, listener_filter};
use crate::envoy::route::{
    HeaderMatcher, Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
    header_matcher::HeaderMatchSpecifier, route::Action, route_action::ClusterSpecifier, route_match::PathSpecifier,
};
use crate::envoy::tcp_proxy::TcpProxy;
use crate::envoy::upstream_http::HttpProtocolOptions;
use crate::envoy::upstream_http::http_protocol_options::explicit_http_config::ProtocolConfig;
use crate::envoy::upstream_http::http_protocol_options::{ExplicitHttpConfig, UpstreamProtocolOptions};
use crate::envoy::{Any, BoolValue, ads_source, core, matcher, pack, seconds, string_struct, types};
use crate::names::stat_name;
use crate::protocol::Protocol;
use crate::resource_set::{FilterStage, add_http_filter};

/// Metadata namespace of listener tags. MeshProxyPatch can select listeners by them.
pub(crate) const TAGS_NAMESPACE: &str = "io.kuma.tags";

/// Listener metadata with tags.
pub fn tags_metadata(tags: &Labels) -> Metadata {
    let fields = string_struct(tags.iter().map(|(key, value)| (key.as_str(), value.as_str())));
    Metadata { filter_metadata: [(TAGS_NAMESPACE.to_owned(), fields)].into(), ..Default::default() }
}

/// Listener metadata for listeners without tags: their name.
pub fn name_metadata(name: &str) -> Metadata {
    let fields = string_struct([("kuma.io/unified-name", name)]);
    Metadata { filter_metadata: [(TAGS_NAMESPACE.to_owned(), fields)].into(), ..Default::default() }
}

/// The listener filter that reads SNI and ALPN.
pub fn tls_inspector() -> ListenerFilter {
    use envoy_types::pb::envoy::extensions::filters::listener::tls_inspector::v3::TlsInspector;
    ListenerFilter {
        name: "envoy.filters.listener.tls_inspector".to_owned(),
        config_type: Some(listener_filter::ConfigType::TypedConfig(pack(&TlsInspector::default()))),
        ..Default::default()
    }
}

/// Adds the inspector unless it is there. Without it, Envoy does not know the server name of a connection.
pub(crate) fn ensure_tls_inspector(filters: &mut Vec<ListenerFilter>) {
    let inspector = tls_inspector();
    if filters.iter().all(|filter| filter.name != inspector.name) {
        filters.push(inspector);
    }
}

/// The listener filter after which other filters see the address that the client has called.
pub(crate) fn original_dst() -> ListenerFilter {
    use envoy_types::pb::envoy::extensions::filters::listener::original_dst::v3::OriginalDst;
    ListenerFilter {
        name: "envoy.filters.listener.original_dst".to_owned(),
        config_type: Some(listener_filter::ConfigType::TypedConfig(pack(&OriginalDst::default()))),
        ..Default::default()
    }
}

/// The condition that disables a listener filter for these ports; `None` without ports.
pub(crate) fn is_any_port(ports: &[u16]) -> Option<ListenerFilterChainMatchPredicate> {
    let is = |port: &u16| {
        let start = i32::from(*port);
        let range = types::Int32Range { start, end: start + 1 };
        ListenerFilterChainMatchPredicate { rule: Some(Rule::DestinationPortRange(range)) }
    };
    match ports {
        [] => None,
        [port] => Some(is(port)),
        ports => {
            let rules = ports.iter().map(is).collect();
            Some(ListenerFilterChainMatchPredicate { rule: Some(Rule::OrMatch(MatchSet { rules })) })
        }
    }
}

/// Stores a formatted text in the filter state. `factory` is empty for the keys that Envoy defines.
pub(crate) fn filter_state_value(key: &str, factory: &str, format: &str) -> FilterStateValue {
    let specifier = Some(core::data_source::Specifier::InlineString(format.to_owned()));
    let source = core::DataSource { specifier, ..Default::default() };
    let format = Some(core::substitution_format_string::Format::TextFormatSource(source));
    let format = core::SubstitutionFormatString { format, omit_empty_values: true, ..Default::default() };
    FilterStateValue {
        key: Some(filter_state_value::Key::ObjectKey(key.to_owned())),
        factory_key: factory.to_owned(),
        value: Some(filter_state_value::Value::FormatString(format)),
        ..Default::default()
    }
}

pub fn tcp_proxy(stat_prefix: &str, cluster: &str) -> TcpProxy {
    TcpProxy {
        stat_prefix: stat_name(stat_prefix),
        cluster_specifier: Some(crate::envoy::tcp_proxy::tcp_proxy::ClusterSpecifier::Cluster(cluster.to_owned())),
        ..Default::default()
    }
}

/// Name of the filter that counts gRPC calls.
pub(crate) const GRPC_STATS: &str = FilterStage::GrpcStats.name();

/// An HTTP connection manager with inline routes and the router as its last filter.
pub fn http_connection_manager(
    stat_prefix: &str,
    internal: &InternalAddresses,
    routes: RouteConfiguration,
) -> HttpConnectionManager {
    HttpConnectionManager {
        stat_prefix: stat_name(stat_prefix),
        internal_address_config: internal.to_message(),
        http_filters: vec![FilterStage::Router.filter(pack(&Router::default()))],
        route_specifier: Some(RouteSpecifier::RouteConfig(routes)),
        ..Default::default()
    }
}

/// Adds the filter that counts gRPC calls, before the router.
pub fn add_grpc_stats(hcm: &mut HttpConnectionManager) {
    let config = GrpcStats { emit_filter_state: true, ..Default::default() };
    add_http_filter(hcm, FilterStage::GrpcStats, pack(&config));
}

/// The configuration of an HTTP filter that runs a Lua script.
pub(crate) fn lua_filter(script: String) -> Any {
    let specifier = Some(core::data_source::Specifier::InlineString(script));
    pack(&Lua { default_source_code: Some(core::DataSource { specifier, ..Default::default() }), ..Default::default() })
}

/// A route configuration with one virtual host for all domains.
pub fn route_configuration(name: &str, host: &str, routes: Vec<Route>) -> RouteConfiguration {
    RouteConfiguration {
        name: name.to_owned(),
        validate_clusters: Some(BoolValue { value: false }),
        virtual_hosts: vec![VirtualHost {
            name: host.to_owned(),
            domains: vec!["*".to_owned()],
            routes,
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// A header that Envoy adds in this way.
pub fn header_option(name: &str, value: &str, action: HeaderAppendAction) -> HeaderValueOption {
    let header = HeaderValue { key: name.to_owned(), value: value.to_owned(), ..Default::default() };
    HeaderValueOption { header: Some(header), append_action: action.into(), ..Default::default() }
}

/// A header that Envoy adds beside those of the same name.
pub fn added_header(name: &str, value: &str) -> HeaderValueOption {
    header_option(name, value, HeaderAppendAction::AppendIfExistsOrAdd)
}

/// Matches a header whose whole value matches an expression.
pub(crate) fn match_header(name: &str, regex: &str) -> HeaderMatcher {
    let regex = matcher::RegexMatcher { regex: regex.to_owned(), ..Default::default() };
    let match_pattern = Some(matcher::string_matcher::MatchPattern::SafeRegex(regex));
    let specifier = HeaderMatchSpecifier::StringMatch(matcher::StringMatcher { match_pattern, ..Default::default() });
    HeaderMatcher { name: name.to_owned(), header_match_specifier: Some(specifier), ..Default::default() }
}

/// An extension with its packed configuration.
pub(crate) fn name_extension(name: &str, config: Any) -> core::TypedExtensionConfig {
    core::TypedExtensionConfig { name: name.to_owned(), typed_config: Some(config) }
}

/// An HTTP filter with its packed configuration.
pub(crate) fn name_filter(name: &str, config: Any) -> HttpFilter {
    HttpFilter { name: name.to_owned(), config_type: Some(ConfigType::TypedConfig(config)), ..Default::default() }
}

/// The token bucket for a rate. It allows all requests of an interval at once.
pub(crate) fn build_bucket(rate: &Rate) -> types::TokenBucket {
    types::TokenBucket {
        max_tokens: rate.num,
        tokens_per_fill: Some(crate::envoy::UInt32Value { value: rate.num }),
        fill_interval: Some(crate::envoy::duration(rate.interval.to_std())),
    }
}

/// Matches all paths with this prefix.
pub fn prefix_match(prefix: &str) -> RouteMatch {
    RouteMatch { path_specifier: Some(PathSpecifier::Prefix(prefix.to_owned())), ..Default::default() }
}

/// Matches a header that has exactly one of these values.
pub(crate) fn match_any_value(name: &str, values: impl IntoIterator<Item = impl AsRef<str>>) -> HeaderMatcher {
    let escaped = Vec::from_iter(values.into_iter().map(|value| regex::escape(value.as_ref())));
    match_header(name, &escaped.join("|"))
}

/// A route to one cluster, without a timeout.
pub fn cluster_route(matches: RouteMatch, cluster: &str) -> Route {
    let action = RouteAction {
        timeout: Some(seconds(0)),
        cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
        ..Default::default()
    };
    Route { r#match: Some(matches), action: Some(Action::Route(action)), ..Default::default() }
}

/// One endpoint without weight.
pub fn endpoint_of(address: Address) -> LbEndpoint {
    LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint { address: Some(address), ..Default::default() })),
        ..Default::default()
    }
}

/// A cluster with one fixed endpoint.
pub fn static_cluster(name: &str, connect_timeout_s: i64, endpoint: Address) -> Cluster {
    Cluster {
        name: name.to_owned(),
        connect_timeout: Some(seconds(connect_timeout_s)),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Static.into())),
        load_assignment: Some(ClusterLoadAssignment {
            cluster_name: name.to_owned(),
            endpoints: vec![LocalityLbEndpoints { lb_endpoints: vec![endpoint_of(endpoint)], ..Default::default() }],
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// A cluster for one host. Envoy prefers the address family of the proxy.
pub fn host_cluster(name: &str, host: &str, port: u16, proxy_address: &str) -> Cluster {
    let mut cluster = static_cluster(name, 5, crate::envoy::socket_address(host, port));
    if host.parse::<IpAddr>().is_err() {
        cluster.cluster_discovery_type = Some(ClusterDiscoveryType::Type(DiscoveryType::StrictDns.into()));
        let is_ipv6 = proxy_address.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv6());
        cluster.set_dns_lookup_family(choose_lookup_family(is_ipv6));
    }
    cluster
}

/// Envoy takes the addresses of the other family if a name has none of this one.
pub(crate) fn choose_lookup_family(prefers_ipv6: bool) -> DnsLookupFamily {
    if prefers_ipv6 { DnsLookupFamily::Auto } else { DnsLookupFamily::V4Preferred }
}

/// A cluster that connects to the original destination address.
pub fn original_dst_cluster(name: &str) -> Cluster {
    Cluster {
        name: name.to_owned(),
        connect_timeout: Some(seconds(5)),
        lb_policy: LbPolicy::ClusterProvided.into(),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::OriginalDst.into())),
        ..Default::default()
    }
}

/// A cluster whose endpoints are delivered over xDS.
pub fn eds_cluster(name: &str) -> Cluster {
    Cluster {
        name: name.to_owned(),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Eds.into())),
        eds_cluster_config: Some(EdsClusterConfig { eds_config: Some(ads_source()), service_name: String::new() }),
        ..Default::default()
    }
}

/// HTTP protocol options of a cluster, with Envoy's defaults; `None` for protocols other than HTTP.
pub fn http_options(protocol: Protocol) -> Option<Box<HttpProtocolOptions>> {
    select_http_options(protocol, core::Http1ProtocolOptions::default(), core::Http2ProtocolOptions::default())
}

fn select_http_options(
    protocol: Protocol,
    http1: core::Http1ProtocolOptions,
    http2: core::Http2ProtocolOptions,
) -> Option<Box<HttpProtocolOptions>> {
    let config = match protocol {
        Protocol::Http => ProtocolConfig::HttpProtocolOptions(http1),
        Protocol::Http2 | Protocol::Grpc => ProtocolConfig::Http2ProtocolOptions(http2),
        Protocol::Unknown | Protocol::Tcp | Protocol::Tls | Protocol::Mysql => return None,
    };
    Some(Box::new(HttpProtocolOptions {
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(ExplicitHttpConfig {
            protocol_config: Some(config),
        })),
        ..Default::default()
    }))
}

/// A socket option of TCP, by its number in Linux.
pub(crate) fn tcp_option(description: &str, number: i64, value: i64, state: SocketState) -> core::SocketOption {
    const IPPROTO_TCP: i64 = 6;
    core::SocketOption {
        description: description.to_owned(),
        level: IPPROTO_TCP,
        name: number,
        state: state.into(),
        value: Some(core::socket_option::Value::IntValue(value)),
        ..Default::default()
    }
}

/// Sets the source address for connections to the local workload. The transparent proxy does not redirect it, and the workload
/// does not take it for a local client.
pub fn bind_to_passthrough_source(ipv6: bool) -> core::BindConfig {
    let address = if ipv6 { "::6" } else { "127.0.0.6" };
    match crate::envoy::socket_address(address, 0).address {
        Some(Specifier::SocketAddress(source)) => {
            core::BindConfig { source_address: Some(source), ..Default::default() }
        }
        Some(_) | None => core::BindConfig::default(),
    }
}
