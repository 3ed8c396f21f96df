//! Filters that select the connections and requests to log.

use model::kinds::matches::{Match, SpiffeMatchType};

use crate::envoy::accesslog::access_log_filter::FilterSpecifier;
use crate::envoy::accesslog::{AccessLogFilter, ExtensionFilter, MetadataFilter, extension_filter};
use crate::envoy::matcher::metadata_matcher::{PathSegment, path_segment::Segment};
use crate::envoy::matcher::value_matcher::{MatchPattern, NullMatch};
use crate::envoy::matcher::{MetadataMatcher, StringMatcher, ValueMatcher, string_matcher};
use crate::envoy::{BoolValue, pack};
use envoy_types::pb::envoy::extensions::access_loggers::filters::cel::v3::ExpressionFilter;

/// Dynamic metadata with the route of a request.
pub(super) const ROUTES_NAMESPACE: &str = "kuma.routes";
pub(super) const ROUTE_KEY: &str = "route_kri";

/// Selects the connections of a client; `None` selects all. Unknown match types select nothing.
pub(super) fn select_client(matched: &Match) -> Option<AccessLogFilter> {
    let mut terms = Vec::new();
    if let Some(id) = &matched.spiffe_id {
        let value = quoted(&id.value);
        terms.push(match id.kind {
            SpiffeMatchType::Exact => format!("connection.uri_san_peer_certificate == {value}"),
            SpiffeMatchType::Prefix => format!("connection.uri_san_peer_certificate.startsWith({value})"),
            SpiffeMatchType::Unknown(_) => "false".to_owned(),
        });
    }
    if let Some(sni) = &matched.sni {
        terms.push(format!("connection.requested_server_name == {}", quoted(&sni.value)));
    }
    (!terms.is_empty()).then(|| select_by_expression(terms.join(" && ")))
}

/// Selects the requests to the virtual hosts whose names have this prefix.
pub(crate) fn select_hosts(prefix: &str) -> AccessLogFilter {
    select_by_expression(format!("xds.virtual_host_name.startsWith({})", quoted(prefix)))
}

fn select_by_expression(expression: String) -> AccessLogFilter {
    let config = pack(&ExpressionFilter { expression, ..Default::default() });
    specified(FilterSpecifier::ExtensionFilter(ExtensionFilter {
        name: "envoy.access_loggers.extension_filters.cel".to_owned(),
        config_type: Some(extension_filter::ConfigType::TypedConfig(config)),
    }))
}

/// A CEL string literal. JSON strings are valid ones.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Selects requests whose route has no own loggers.
pub(super) fn select_other_routes() -> AccessLogFilter {
    match_route_value(true, MatchPattern::NullMatch(NullMatch {}))
}

/// Selects requests of this route.
pub(super) fn select_route(kri: &str) -> AccessLogFilter {
    let exact = string_matcher::MatchPattern::Exact(kri.to_owned());
    let matcher = StringMatcher { match_pattern: Some(exact), ..Default::default() };
    match_route_value(false, MatchPattern::StringMatch(matcher))
}

fn match_route_value(match_if_key_not_found: bool, pattern: MatchPattern) -> AccessLogFilter {
    specified(FilterSpecifier::MetadataFilter(MetadataFilter {
        match_if_key_not_found: Some(BoolValue { value: match_if_key_not_found }),
        matcher: Some(MetadataMatcher {
            filter: ROUTES_NAMESPACE.to_owned(),
            path: vec![PathSegment { segment: Some(Segment::Key(ROUTE_KEY.to_owned())) }],
            value: Some(ValueMatcher { match_pattern: Some(pattern) }),
            invert: false,
        }),
    }))
}

fn specified(specifier: FilterSpecifier) -> AccessLogFilter {
    AccessLogFilter { filter_specifier: Some(specifier) }
}
