//! HTTP settings for clients that are not trusted. The values are those of Envoy's "Configuring Envoy as an edge proxy", except
//! for its timeout of whole requests, which would end uploads and streams.
//!
//! Envoy drains the connections of a changed connection manager. So it has the same filters with any routes and policies.

use call_stats::PROXY_FAILURE_HEADER;
use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutation;
use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use envoy_types::pb::envoy::extensions::http::early_header_mutation::header_mutation::v3::HeaderMutation as EarlyMutation;
use model::kinds::mesh_gateway::{ClientValidationMode, GatewayListener};

use crate::envoy::core::header_value_option::HeaderAppendAction::OverwriteIfExistsOrAdd;
use crate::envoy::core::http_protocol_options::HeadersWithUnderscoresAction;
use crate::envoy::core::{Http2ProtocolOptions, HttpProtocolOptions, TypedExtensionConfig};
use crate::envoy::hcm::http_connection_manager::PathWithEscapedSlashesAction;
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter, http_filter::ConfigType};
use crate::envoy::http::cors::v3::Cors;
use crate::envoy::http::filter_chain::v3::{FilterChain, FilterChainConfig, FilterChainConfigPerRoute};
use crate::envoy::http::header_mutation::v3::{HeaderMutation as MutationFilter, Mutations};
use crate::envoy::http::header_to_metadata::v3::{Config as HeaderToMetadata, config as to_metadata};
use crate::envoy::http::local_ratelimit::v3::LocalRateLimit;
use crate::envoy::http::router::v3::Router;
use crate::envoy::route::{RouteConfiguration, VirtualHost};
use crate::envoy::{Any, BoolValue, UInt32Value, pack, seconds};
use crate::generators::envoy_builders::protected_headers::{ProtectedHeaders, match_any_separator, remove_matching};
use crate::generators::envoy_builders::{header_option, route_configuration, workload_connection_manager};
use crate::generators::internal_addresses::InternalAddresses;
use crate::names;
use crate::resource_set::FilterStage;

/// Runs the filters that a host or route lists for it.
pub(crate) const CHECKS_FILTER: &str = "kuma.filters.http.checks";
/// The dynamic metadata that takes the place of [`PROXY_FAILURE_HEADER`], which clients must not see.
pub(crate) const FAILURE_NAMESPACE: &str = "kuma.gateway";

const IDLE_TIMEOUT_S: i64 = 3600;
const HEADERS_TIMEOUT_S: i64 = 60;
/// Envoy's default is 100, and HTTP/2 counts each cookie.
const HEADERS_COUNT: u32 = 1000;
const CONCURRENT_STREAMS: u32 = 100;
const STREAM_WINDOW_BYTES: u32 = 64 << 10;
const CONNECTION_WINDOW_BYTES: u32 = 1 << 20;

/// The headers that control proxies, or that frameworks take for the client or the path. A dash stands for any separator.
const UNTRUSTED_HEADERS: &str = concat!(
    "x-(?:envoy|kuma)-.*|(?:x-)?forwarded|forwarded-for|x-original-forwarded-for|x-(?:original|rewrite)-url",
    "|(?:.*-)?(?:real|client|connecting)-ip|client-cert(?:-chain)?",
);
const FORWARDED_HEADERS: &str = "x-forwarded-.*";
/// All spellings of the same, except for exactly `x-forwarded-for` and `x-forwarded-proto`.
const OTHER_FORWARDED_HEADERS: &str =
    "x[^a-z0-9-]forwarded.*|x-forwarded(?:[^a-z0-9-]|-(?:[^fp]|p[^r]|pr[^o]|for.|proto.)).*";
const ADDRESS_HEADERS: [&str; 2] = ["x-forwarded-for", "x-real-ip"];
/// `x-forwarded-client-cert` cannot name the client, because the sidecar of the application replaces it.
const CERTIFICATE_HEADERS: [(&str, &str); 3] = [
    ("x-forwarded-client-subject", "%DOWNSTREAM_PEER_SUBJECT%"),
    ("x-forwarded-client-uri", "%DOWNSTREAM_PEER_URI_SAN%"),
    ("x-forwarded-client-dns", "%DOWNSTREAM_PEER_DNS_SAN%"),
];

/// `name` is that of the routes.
pub(crate) fn build_connection_manager(
    name: &str,
    listener: &GatewayListener,
    hosts: Vec<VirtualHost>,
) -> HttpConnectionManager {
    let routes = RouteConfiguration {
        virtual_hosts: hosts,
        ignore_port_in_host_matching: true,
        // Servlet containers ignore them too, so `/admin;a` must not escape the route for `/admin`.
        ignore_path_parameters_in_path_matching: true,
        ..route_configuration(name, name, Vec::new())
    };
    let number = |value| Some(UInt32Value { value });
    let mut hcm = HttpConnectionManager {
        use_remote_address: Some(BoolValue { value: true }),
        xff_num_trusted_hops: listener.trusted_hops,
        early_header_mutation_extensions: vec![replace_untrusted_headers(listener)],
        normalize_path: Some(BoolValue { value: true }),
        merge_slashes: true,
        path_with_escaped_slashes_action: PathWithEscapedSlashesAction::UnescapeAndRedirect.into(),
        strip_trailing_host_dot: true,
        request_headers_timeout: Some(seconds(HEADERS_TIMEOUT_S)),
        max_request_headers_kb: None,
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: Some(seconds(IDLE_TIMEOUT_S)),
            headers_with_underscores_action: HeadersWithUnderscoresAction::RejectRequest.into(),
            max_headers_count: number(HEADERS_COUNT),
            ..Default::default()
        }),
        http2_protocol_options: Some(Http2ProtocolOptions {
            // Browsers then open WebSockets with HTTP/1.1. With HTTP/2 (RFC 8441) they send no `Sec-WebSocket-Key`, which servers require.
            allow_connect: false,
            max_concurrent_streams: number(CONCURRENT_STREAMS),
            initial_stream_window_size: number(STREAM_WINDOW_BYTES),
            initial_connection_window_size: number(CONNECTION_WINDOW_BYTES),
            ..Default::default()
        }),
        http_filters: build_filters(),
        ..workload_connection_manager(&names::gateway(listener.port), &InternalAddresses::none(), routes)
    };
    hcm.upgrade_configs.retain(|upgrade| upgrade.upgrade_type == "websocket");
    // Some servers take `delete` for `DELETE`, which would escape a route for that method.
    hcm.http_protocol_options.get_or_insert_default().allow_custom_methods = false;
    hcm
}

/// The configuration of [`CHECKS_FILTER`] for a host or a route; `None` without filters. Those of both apply.
pub(crate) fn build_checks(level: &str, filters: impl IntoIterator<Item = Any>) -> Option<Any> {
    let named = |(index, config)| TypedExtensionConfig { name: format!("{level}.{index}"), typed_config: Some(config) };
    let filters = Vec::from_iter(filters.into_iter().enumerate().map(named));
    (!filters.is_empty()).then(|| pack(&FilterChainConfigPerRoute { filter_chain: Some(FilterChain { filters }) }))
}

/// A regular expression for the names that a client must not send. A trusted proxy in front may set two of them.
fn match_untrusted_names(has_trusted_proxy: bool) -> String {
    let forwarded =
        if has_trusted_proxy { OTHER_FORWARDED_HEADERS.to_owned() } else { match_any_separator(FORWARDED_HEADERS) };
    format!("{}|{forwarded}", match_any_separator(UNTRUSTED_HEADERS))
}

/// Envoy reads some of these headers itself, so they are removed before any filter runs.
fn replace_untrusted_headers(listener: &GatewayListener) -> TypedExtensionConfig {
    let mut mutations = vec![remove_matching(match_untrusted_names(listener.trusted_hops > 0))];
    let validation = listener.tls.as_ref().and_then(|tls| tls.client_validation.as_ref());
    if validation.is_some_and(|it| it.mode != Some(ClientValidationMode::InsecureAllowAny)) {
        mutations.extend(CERTIFICATE_HEADERS.map(|(name, value)| set_header(name, value)));
    }
    TypedExtensionConfig {
        name: "untrusted_headers".to_owned(),
        typed_config: Some(pack(&EarlyMutation { mutations })),
    }
}

fn set_header(name: &str, value: &str) -> HeaderMutation {
    HeaderMutation { action: Some(Action::Append(header_option(name, value, OverwriteIfExistsOrAdd))) }
}

/// A CORS preflight request has no token, and a limited request should cost no check.
fn build_filters() -> Vec<HttpFilter> {
    let named = |name: &str, config| HttpFilter {
        name: name.to_owned(),
        config_type: Some(ConfigType::TypedConfig(config)),
        ..Default::default()
    };
    let (metadata_namespace, key) = (FAILURE_NAMESPACE.to_owned(), PROXY_FAILURE_HEADER.to_owned());
    let hide_failure = to_metadata::Rule {
        header: key.clone(),
        on_header_present: Some(to_metadata::KeyValuePair { metadata_namespace, key, ..Default::default() }),
        remove: true,
        ..Default::default()
    };
    let addresses = ADDRESS_HEADERS.map(|name| set_header(name, "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"));
    let mutations = Some(Mutations { request_mutations: addresses.into(), ..Default::default() });
    vec![
        ProtectedHeaders::default().with_trailers(match_untrusted_names(false)).build_filter(),
        named("kuma.filters.http.client_address", pack(&MutationFilter { mutations, ..Default::default() })),
        named(
            "envoy.filters.http.header_to_metadata",
            pack(&HeaderToMetadata { response_rules: vec![hide_failure], ..Default::default() }),
        ),
        FilterStage::Cors.filter(pack(&Cors {})),
        FilterStage::RateLimit
            .filter(pack(&LocalRateLimit { stat_prefix: "rate_limit".to_owned(), ..Default::default() })),
        named(CHECKS_FILTER, pack(&FilterChainConfig::default())),
        FilterStage::Router.filter(pack(&Router { suppress_envoy_headers: true, ..Default::default() })),
    ]
}
