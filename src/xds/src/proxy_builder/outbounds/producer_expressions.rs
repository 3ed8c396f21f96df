//! The memory that the regular expressions of producers can grow to in the routes of a client. Those of the operator and of the client
//! itself do not count: the bound is far too high for most, and would leave out services without need.

use std::collections::BTreeMap;

use model::envoy::re2;
use model::producer::expressions_of_match;
use policy::ResourceRule;
use serde_json::Value;

use crate::envoy::matcher::string_matcher::MatchPattern;
use crate::envoy::route::RouteMatch;
use crate::envoy::route::header_matcher::HeaderMatchSpecifier;
use crate::envoy::route::query_parameter_matcher::QueryParameterMatchSpecifier;
use crate::envoy::route::route_match::PathSpecifier;
use crate::resource_set::ListenerResource;

/// The bytes for all copies in a listener that was made with this rule of HTTP routes.
pub(super) fn worst_case_bytes(rule: &ResourceRule, listener: &mut ListenerResource) -> usize {
    let items = rule.origin.iter().filter(|item| item.policy.producer().is_some());
    let rules = items.filter_map(|item| item.policy.spec.to[item.rule_index].conf["rules"].as_array()).flatten();
    let matches = rules.map(|rule| &rule["matches"]).filter_map(Value::as_array).flatten();
    let bytes: BTreeMap<_, _> =
        matches.flat_map(expressions_of_match).map(|text| (text, re2::worst_case_bytes(text))).collect();
    let routes = listener.route_configs_mut().flat_map(|config| &config.virtual_hosts).flat_map(|host| &host.routes);
    routes.flat_map(|route| &route.r#match).flat_map(expressions).filter_map(|text| bytes.get(text)).sum()
}

fn expressions(matched: &RouteMatch) -> impl Iterator<Item = &str> {
    let of_path = match &matched.path_specifier {
        Some(PathSpecifier::SafeRegex(regex)) => Some(regex),
        _ => None,
    };
    let of_headers = matched.headers.iter().filter_map(|header| match &header.header_match_specifier {
        Some(HeaderMatchSpecifier::StringMatch(text)) => Some(text),
        _ => None,
    });
    let of_query = matched.query_parameters.iter().filter_map(|item| match &item.query_parameter_match_specifier {
        Some(QueryParameterMatchSpecifier::StringMatch(text)) => Some(text),
        _ => None,
    });
    let of_texts = of_headers.chain(of_query).filter_map(|text| match &text.match_pattern {
        Some(MatchPattern::SafeRegex(regex)) => Some(regex),
        _ => None,
    });
    of_texts.chain(of_path).map(|matcher| matcher.regex.as_str())
}
