//! Splits an HTTP connection manager. A connection keeps the one that it began with, but reads the routes for each request.

use envoy_types::pb::envoy::config::rbac::v3::Rbac as Rules;
use envoy_types::pb::envoy::extensions::common::matching::v3::ExtensionWithMatcher;

use crate::encode::canonical;
use crate::envoy::core::HttpProtocolOptions;
use crate::envoy::hcm::http_connection_manager::RouteSpecifier;
use crate::envoy::hcm::http_filter::ConfigType;
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter, Rds};
use crate::envoy::http::filter_chain::v3::FilterChainConfig;
use crate::envoy::http::jwt_authn::v3::{JwtAuthentication, jwt_provider::JwksSourceSpecifier};
use crate::envoy::http::rbac::v3::{Rbac, RbacPerRoute};
use crate::envoy::route::RouteConfiguration;
use crate::envoy::{Any, UInt32Value, duration, is_packed, pack, required_ads_source, seconds, unpack};
use crate::names::CONNECTION_MANAGER;
use crate::proxy_config::ContentHash;
use crate::resource_set::{FilterStage, route_config_mut};

/// After this time a client is asked for a new connection, which gets the current settings. Running requests continue.
const CONNECTION_AGE_S: i64 = 60;

/// The filters that need nothing but their configuration. Others may wait for secrets, keys or code, which Envoy fetches only
/// while a listener starts.
const SELF_CONTAINED_FILTERS: [&str; 14] = [
    "buffer",
    "compressor",
    "cors",
    "decompressor",
    "fault",
    "grpc_stats",
    "grpc_web",
    "header_mutation",
    "header_to_metadata",
    "local_ratelimit",
    "lua",
    "router",
    "set_filter_state",
    "set_metadata",
];

/// Replaces the inline routes by a reference to them; `None` if a patch has given them another source.
pub(crate) fn take_routes(hcm: &mut HttpConnectionManager, name: &str) -> Option<RouteConfiguration> {
    let routes = std::mem::take(route_config_mut(hcm)?);
    let rds = Rds { config_source: Some(required_ads_source()), route_config_name: name.to_owned() };
    hcm.route_specifier = Some(RouteSpecifier::Rds(rds));
    // With RDS, `false` is the default.
    let validate_clusters = routes.validate_clusters.filter(|validates| validates.value);
    Some(RouteConfiguration { name: name.to_owned(), validate_clusters, ..routes })
}

/// Moves the rules of the RBAC filter into the routes. Without these, the filter denies every request.
pub(super) fn move_permissions(hcm: &mut HttpConnectionManager, routes: &mut RouteConfiguration) {
    for filter in hcm.http_filters.iter_mut().filter(|filter| is_rbac(filter)) {
        let Some(rbac) = config_of(filter).and_then(unpack::<Rbac>) else { continue };
        let deny_all = Rbac {
            rules: Some(Rules::default()),
            rules_stat_prefix: rbac.rules_stat_prefix.clone(),
            shadow_rules_stat_prefix: rbac.shadow_rules_stat_prefix.clone(),
            ..Rbac::default()
        };
        filter.config_type = Some(ConfigType::TypedConfig(pack(&deny_all)));
        let of_routes = routes.typed_per_filter_config.entry(filter.name.clone());
        of_routes.or_insert_with(|| pack(&RbacPerRoute { rbac: Some(rbac) }));
    }
}

/// Whether Envoy can replace it in a running listener. Rules that are still in an RBAC filter need a drain.
pub(super) fn is_replaceable(hcm: &HttpConnectionManager, has_moved_permissions: bool) -> bool {
    let mut filters = hcm.http_filters.iter().chain(hcm.upgrade_configs.iter().flat_map(|upgrade| &upgrade.filters));
    filters.all(|filter| {
        has_moved_permissions && is_rbac(filter)
            || checks_audiences(filter)
            || config_of(filter).is_some_and(is_self_contained)
    })
}

fn is_self_contained(config: &Any) -> bool {
    if let Some(wrapper) = unpack::<ExtensionWithMatcher>(config) {
        return wrapper.extension_config.and_then(|inner| inner.typed_config).is_some_and(|it| is_self_contained(&it));
    }
    if let Some(FilterChainConfig { default_filter_chain }) = unpack(config) {
        return default_filter_chain.is_none();
    }
    if let Some(JwtAuthentication { providers, .. }) = unpack(config) {
        return providers
            .values()
            .all(|it| matches!(it.jwks_source_specifier, Some(JwksSourceSpecifier::LocalJwks(_))));
    }
    let package = config.type_url.strip_prefix("type.googleapis.com/envoy.extensions.filters.http.");
    package.and_then(|name| name.split('.').next()).is_some_and(|name| SELF_CONTAINED_FILTERS.contains(&name))
}

/// The end of the name of a connection manager. With another name, Envoy drains the chain, and frees the previous one only then.
///
/// Envoy 1.40 can crash when it frees a Datadog tracer that has unsent spans. So only tracers that are known to be safe are
/// replaced under the same name.
pub(super) fn name_role(hcm: &HttpConnectionManager) -> String {
    let tracer = hcm.tracing.as_ref().and_then(|tracing| tracing.provider.as_ref());
    let unsafe_tracer =
        tracer.filter(|it| !["envoy.tracers.opentelemetry", "envoy.tracers.zipkin"].contains(&&*it.name));
    let hash = unsafe_tracer.map(|it| format!("-{}", ContentHash::from_content(&canonical(it))));
    format!("{CONNECTION_MANAGER}{}", hash.unwrap_or_default())
}

/// See [`CONNECTION_AGE_S`]. An HTTP/1.1 connection is closed only with a response, so that no request can cross the close.
pub(super) fn limit_connection_age(hcm: &mut HttpConnectionManager) {
    let age = &mut hcm.common_http_protocol_options.get_or_insert_default().max_connection_duration;
    hcm.http1_safe_max_connection_duration |= age.is_none();
    age.get_or_insert(seconds(CONNECTION_AGE_S));
}

/// What a new listener runs if Envoy rejects its first connection manager. It has no router, so it answers 504 and closes.
/// `trial.rs` keeps it from replacing a listener that works.
///
/// Its purpose is to subscribe to the routes. Envoy does that only while the listener starts, and any rejected filter ends the
/// start of all listeners. They would answer 404 until the proxy restarts.
pub(super) fn build_fallback(hcm: &HttpConnectionManager) -> HttpConnectionManager {
    let limits = HttpProtocolOptions {
        max_stream_duration: Some(duration(std::time::Duration::from_millis(1))),
        max_requests_per_connection: Some(UInt32Value { value: 1 }),
        ..Default::default()
    };
    HttpConnectionManager {
        stat_prefix: hcm.stat_prefix.clone(),
        route_specifier: hcm.route_specifier.clone(),
        common_http_protocol_options: Some(limits),
        ..Default::default()
    }
}

/// Whether it decides who may call.
pub(super) fn is_rbac(filter: &HttpFilter) -> bool {
    config_of(filter).is_some_and(is_packed::<Rbac>) && !checks_audiences(filter)
}

fn checks_audiences(filter: &HttpFilter) -> bool {
    config_of(filter).is_some_and(is_packed::<Rbac>) && FilterStage::from_filter(filter) == Some(FilterStage::Jwt)
}

pub(super) fn config_of(filter: &HttpFilter) -> Option<&Any> {
    if let Some(ConfigType::TypedConfig(config)) = &filter.config_type { Some(config) } else { None }
}
