//! The connection manager of a gateway. It passes requests on unchanged, as nginx does; `spellings` refuses the dangerous ones.
//!
//! Envoy drains the connections of a changed connection manager. So it has the same filters with any routes and policies.

use call_stats::PROXY_FAILURE_HEADER;
use model::kinds::mesh_gateway::GatewayListener;
use model::kinds::mesh_http_route::RESPONSE_BODY_MAX;

use super::buffers::MemoryBudget;
use super::client_headers;
use super::responses::{KEPT_HEADERS, hide_internal_errors};
use super::settings::{BODY_LIMIT_FILTER, CHECKS_FILTER, PAGES_FILTER};
use crate::envoy::core::{Http2ProtocolOptions, HttpProtocolOptions};
use crate::envoy::hcm::http_connection_manager::{PathWithEscapedSlashesAction, UpgradeConfig};
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter};
use crate::envoy::http::cors::v3::Cors;
use crate::envoy::http::filter_chain::v3::{FilterChain, FilterChainConfig};
use crate::envoy::http::header_to_metadata::v3::{Config as HeaderToMetadata, config as to_metadata};
use crate::envoy::http::local_ratelimit::v3::LocalRateLimit;
use crate::envoy::http::router::v3::Router;
use crate::envoy::route::{RouteConfiguration, VirtualHost};
use crate::envoy::{UInt32Value, pack, seconds};
use crate::generators::envoy_builders::predicate::{all_of, has_request_header, not, run_unless};
use crate::generators::envoy_builders::{
    name_extension, name_filter, route_configuration, workload_connection_manager,
};
use crate::generators::internal_addresses::InternalAddresses;
use crate::names;
use crate::resource_set::FilterStage;

/// The dynamic metadata that takes the place of [`PROXY_FAILURE_HEADER`], which clients must not see. It has other headers too.
pub(crate) const FAILURE_NAMESPACE: &str = "kuma.gateway";

/// The upgrades of servers that are commonly published, besides those that every proxy passes. Envoy needs a list of them.
const PUBLISHED_UPGRADES: [&str; 2] = ["tailscale-control-protocol", "derp"];

const IDLE_TIMEOUT_S: i64 = 3600;
const HEADERS_TIMEOUT_S: i64 = 60;
/// Envoy's default is 100, and HTTP/2 counts each cookie.
const HEADERS_COUNT: u32 = 1000;
const CONCURRENT_STREAMS: u32 = 100;
/// So many uploads on one connection can use their whole window.
const PARALLEL_UPLOADS: u32 = 8;

/// `name` is that of the routes.
pub(crate) fn build_connection_manager(
    name: &str,
    listener: &GatewayListener,
    budget: MemoryBudget,
    hosts: Vec<VirtualHost>,
) -> HttpConnectionManager {
    let number = |value| Some(UInt32Value { value });
    let routes = RouteConfiguration {
        virtual_hosts: hosts,
        ignore_port_in_host_matching: true,
        // Servlet containers ignore them too, so `/admin;a` must not escape the route for `/admin`.
        ignore_path_parameters_in_path_matching: true,
        max_direct_response_body_size_bytes: number(RESPONSE_BODY_MAX),
        ..route_configuration(name, name, Vec::new())
    };
    let mut hcm = HttpConnectionManager {
        path_with_escaped_slashes_action: PathWithEscapedSlashesAction::KeepUnchanged.into(),
        preserve_external_request_id: true,
        strip_trailing_host_dot: true,
        request_headers_timeout: Some(seconds(HEADERS_TIMEOUT_S)),
        max_request_headers_kb: None,
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: Some(seconds(IDLE_TIMEOUT_S)),
            max_headers_count: number(HEADERS_COUNT),
            ..Default::default()
        }),
        http2_protocol_options: Some(Http2ProtocolOptions {
            // Browsers then open WebSockets with HTTP/1.1. With HTTP/2 (RFC 8441) they send no `Sec-WebSocket-Key`, which servers require.
            allow_connect: false,
            max_concurrent_streams: number(CONCURRENT_STREAMS),
            initial_stream_window_size: number(budget.client_window()),
            initial_connection_window_size: number(budget.client_window() * PARALLEL_UPLOADS),
            ..Default::default()
        }),
        http_filters: build_filters(listener),
        ..workload_connection_manager(&names::gateway(listener.port), &InternalAddresses::none(), routes)
    };
    client_headers::detect_client(&mut hcm, listener);
    allow_published_upgrades(&mut hcm);
    // Some servers take `delete` for `DELETE`, which would escape a route for that method.
    hcm.http_protocol_options.get_or_insert_default().allow_custom_methods = false;
    hcm
}

/// For a gateway, and for the sidecars behind it.
pub(crate) fn allow_published_upgrades(hcm: &mut HttpConnectionManager) {
    let upgrades = PUBLISHED_UPGRADES.map(|name| UpgradeConfig { upgrade_type: name.to_owned(), ..Default::default() });
    hcm.upgrade_configs.extend(upgrades);
}

/// A CORS preflight request has no token, and a limited request should cost no check. Responses pass the filters in reverse order.
fn build_filters(listener: &GatewayListener) -> Vec<HttpFilter> {
    let default_filter_chain =
        Some(FilterChain { filters: vec![name_extension("internal_errors", hide_internal_errors())] });
    let copied_headers = HeaderToMetadata {
        request_rules: vec![client_headers::read_requested_port()],
        response_rules: KEPT_HEADERS.map(copy_to_metadata).into(),
        ..Default::default()
    };
    let first = vec![
        client_headers::remove_untrusted_trailers(),
        name_filter(PAGES_FILTER, pack(&FilterChainConfig { default_filter_chain })),
        name_filter("kuma.filters.http.copied_headers", pack(&copied_headers)),
    ];
    let hide_mark = to_metadata::Rule { remove: true, ..copy_to_metadata(PROXY_FAILURE_HEADER) };
    let is_upgrade = all_of(vec![has_request_header("upgrade"), not(has_request_header("content-length"))]);
    let last = vec![
        FilterStage::Cors.filter(pack(&Cors {})),
        FilterStage::RateLimit
            .filter(pack(&LocalRateLimit { stat_prefix: "rate_limit".to_owned(), ..Default::default() })),
        name_filter(CHECKS_FILTER, pack(&FilterChainConfig::default())),
        name_filter(BODY_LIMIT_FILTER, run_unless(is_upgrade, pack(&FilterChainConfig::default()))),
        name_filter(
            "envoy.filters.http.header_to_metadata",
            pack(&HeaderToMetadata { response_rules: vec![hide_mark], ..Default::default() }),
        ),
        FilterStage::Router.filter(pack(&Router { suppress_envoy_headers: true, ..Default::default() })),
    ];
    [first, client_headers::build_filters(listener), last].concat()
}

fn copy_to_metadata(header: &str) -> to_metadata::Rule {
    let metadata_namespace = FAILURE_NAMESPACE.to_owned();
    let entry = to_metadata::KeyValuePair { metadata_namespace, key: header.to_owned(), ..Default::default() };
    to_metadata::Rule { header: header.to_owned(), on_header_present: Some(entry), ..Default::default() }
}
