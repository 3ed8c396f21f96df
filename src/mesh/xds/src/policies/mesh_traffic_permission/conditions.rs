//! Converts the method, path and token of a permission into Envoy's matching API.

use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use model::kinds::matches::Match;
use model::kinds::mesh_traffic_permission::{
    ANY_PATH, JwtCondition, PathCondition, PermissionEffect, RequestConditions, build_dot_segment_regex,
    build_method_regex,
};

use crate::envoy::matcher::HttpRequestHeaderMatchInput;
use crate::generators::envoy_builders::predicate::{
    all_of, any_of, everyone, extension, from_match, not, regex_pattern, single,
};
use crate::policies::mesh_request_authentication::claims::has_claim;

/// Matches the callers and their requests; `None` if no call can match.
pub(super) fn build_predicate(
    callers: &Match,
    conditions: Option<&RequestConditions>,
    effect: PermissionEffect,
) -> Option<Predicate> {
    let mut all = vec![from_match(callers)?];
    if let Some(conditions) = conditions {
        all.extend(list_predicates(conditions, effect)?);
    }
    Some(all_of(all))
}

/// One predicate for each condition; `None` if no request can match.
pub(super) fn list_predicates(conditions: &RequestConditions, effect: PermissionEffect) -> Option<Vec<Predicate>> {
    let mut all =
        Vec::from_iter(conditions.method.iter().map(|it| has_header(":method", &build_method_regex(it, effect))));
    for path in conditions.list_paths() {
        all.push(has_path(&path, effect)?);
    }
    for (paths, value) in conditions.jwt.iter().flat_map(JwtCondition::list_claims) {
        all.push(any_of(paths.iter().map(|path| has_claim(path, value)).collect())?);
    }
    Some(all)
}

fn has_path(path: &PathCondition, effect: PermissionEffect) -> Option<Predicate> {
    let is_named = path.build_regex(effect).map(|regex| has_header(":path", &regex));
    let has_dots = has_header(":path", &build_dot_segment_regex());
    match effect {
        PermissionEffect::Allow => Some(all_of(vec![is_named?, not(has_dots)])),
        PermissionEffect::Deny => {
            any_of(vec![is_named.unwrap_or_else(everyone), has_dots, not(has_header(":path", ANY_PATH))])
        }
    }
}

fn has_header(name: &str, regex: &str) -> Predicate {
    single(extension("header", &HttpRequestHeaderMatchInput { header_name: name.to_owned() }), regex_pattern(regex))
}
