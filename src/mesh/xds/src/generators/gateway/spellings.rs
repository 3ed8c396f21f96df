//! Refuses the requests that a server could resolve to another rule than the one that has matched them.
//!
//! Routes compare exactly, but servers take `/%61dmin` for `/admin`, and `delete` for `DELETE`. Such a request would miss its rule,
//! and a later one would forward it without the check. So a rule with a check is followed by a route that refuses all its other
//! spellings. These are the spellings that a `deny` of a permission matches, and none of them relies on a normalized path.
//!
//! Paths also decide what is published at all: `/public/../admin` must not reach a backend by the rule for `/public`. A hostname that
//! forwards all paths alike gets no refusals.

use model::envoy::re2;
use model::kinds::mesh_http_route::{
    HeaderMatch, HeaderMatchType, PathMatch, PathMatchType, PathRewriteType, QueryParamMatch, QueryParamMatchType,
    RouteMatch,
};
use model::kinds::mesh_traffic_permission::PermissionEffect::Deny;
use model::kinds::mesh_traffic_permission::{
    ANY_PATH, PathCondition, PathConditionType, build_dot_segment_regex, build_escaped_text_regex, build_method_regex,
};
use percent_encoding::percent_decode_str;
use regex_syntax::hir::literal::{ExtractKind, Extractor};

use super::hosts::HostRule;
use super::responses::GatewayRefusal::{AmbiguousPath, AmbiguousSpelling};
use crate::envoy::route::header_matcher::HeaderMatchSpecifier;
use crate::envoy::route::{HeaderMatcher, Route};
use crate::generators::envoy_builders::match_header;
use crate::generators::envoy_builders::protected_headers::ProtectedHeaders;

/// Envoy matches a path up to its first `;`. A servlet container removes the parameters of each segment, and keeps what follows.
const SEGMENT_AFTER_PARAMETERS: &str = r"[^?]*;[^?]*/";
/// A class such as `[^/]` matches these spellings of a slash.
const HIDDEN_SLASH: &str = r"[^?]*(?:%2[fF]|%5[cC]|\\)";
/// A group can turn these dots into a segment, as in `/static../secret`.
const TWO_DOTS: &str = r"[^?]*(?:\.|%2[eE]){2}(?:[/;\\?]|%2[fF]|%5[cC]|%3[bB]|$)";
/// Matches a path that a server may read differently: it has an escaped ASCII character other than a space, `//`, `;` or `\`.
const UNUSUAL_PATH: &str = r"(?i)[^?]*(?:%2[1-9a-f]|%[3-7][0-9a-f]|%00|//|[;\\]).*";
/// Matches the path, and the query up to the start of any of its parameters.
const BEFORE_PARAMETER: &str = r"(?i)[^?]*\?(?:.*[&;])?";
const AFTER_PARAMETER: &str = "(?:[&;#].*)?";

/// The routes of a host in their order, with the refusals between them. `host_has_checks` if a check applies to all its rules.
pub(super) fn refuse_other_spellings(rules: &[&HostRule], host_has_checks: bool) -> Vec<Route> {
    let last_access = rules.last().and_then(|rule| rule.access);
    // The rules after this position all have the same checks, so it does not matter which of them gets a request.
    let last_different = rules.iter().rposition(|rule| rule.access != last_access);
    let mut all = Vec::new();
    let mut header_names = Vec::new();
    // An authorization service gets the path after its own prefix, so `/../health` would reach another of its pages.
    if host_has_checks || rules.iter().any(|rule| rule.is_authorized || depends_on_path(rule)) {
        all.push(AmbiguousPath.build_route(vec![match_header(":path", &build_dot_segment_regex())]));
    }
    if last_different.is_some() {
        all.push(
            AmbiguousPath.build_route(vec![HeaderMatcher { invert_match: true, ..match_header(":path", ANY_PATH) }]),
        );
    }
    for (position, rule @ HostRule { matched, routes, access, .. }) in rules.iter().enumerate() {
        let decides_access = last_different.is_some_and(|last| position <= last);
        if decides_access {
            all.extend(refuse_repeated_parameters(matched));
        }
        all.extend(refuse_partial_matches(rule));
        all.extend_from_slice(routes);
        if decides_access && access.is_some() {
            all.extend(build_refusal_for(matched, matched.query_params.iter().flatten().map(match_parameter)));
            header_names.extend(matched.headers.iter().flatten().map(|header| &header.name));
        }
    }
    // A route cannot match all spellings of a header's name, such as `x.mode` for `x-mode`. So these headers are removed.
    let protected =
        header_names.iter().fold(ProtectedHeaders::default(), |all, name| all.with_other_spellings_of_any(name));
    all.iter_mut().for_each(|route| protected.add_to_routes(&mut route.typed_per_filter_config));
    all
}

fn depends_on_path(rule: &HostRule) -> bool {
    let is_narrow = |path: &PathMatch| path.kind != PathMatchType::PathPrefix || path.value != "/";
    rule.path_change.is_some() || rule.matched.path.as_ref().is_some_and(is_narrow)
}

/// Refuses the paths that a rule matches, although a server reads more segments in them than the rule allows.
fn refuse_partial_matches(rule: &HostRule) -> Vec<Route> {
    let path = rule.matched.path.as_ref();
    let dangers = [
        (path.is_some_and(|it| it.kind != PathMatchType::PathPrefix), SEGMENT_AFTER_PARAMETERS),
        (path.is_some_and(|it| it.kind == PathMatchType::RegularExpression && it.value.contains("[^")), HIDDEN_SLASH),
        (rule.path_change == Some(PathRewriteType::ReplaceRegexMatch), TWO_DOTS),
    ];
    let starts = Vec::from_iter(dangers.into_iter().filter_map(|(applies, regex)| applies.then_some(regex)));
    let matches = rule.routes.iter().filter(|_| !starts.is_empty()).filter_map(|route| route.r#match.clone());
    let refusals = matches.filter(|it| it.runtime_fraction.is_none()).map(|mut matched| {
        matched.headers.push(match_header(":path", &format!(r"(?:{})\C*", starts.join("|"))));
        AmbiguousPath.build_route_for(matched)
    });
    refusals.collect()
}

/// Envoy reads the first value of a parameter, and many servers read the last one.
fn refuse_repeated_parameters(matched: &RouteMatch) -> impl Iterator<Item = Route> {
    matched.query_params.iter().flatten().filter_map(|parameter| {
        let name = spell_parameter_name(&parameter.name);
        let regex = format!("{BEFORE_PARAMETER}{name}(?:=.*)?[&;]{name}(?:[=&;#].*)?");
        build_refusal_for(matched, [match_composed(":path", &regex)])
    })
}

/// Refuses the requests with the path, method and headers of a match in any spelling, if they also meet the conditions `of_query`.
/// `None` for a match of an unknown type, which has no routes either.
fn build_refusal_for(matched: &RouteMatch, of_query: impl IntoIterator<Item = HeaderMatcher>) -> Option<Route> {
    let mut conditions = Vec::from_iter(of_query);
    if let Some(path) = &matched.path {
        conditions.extend(match_path(path)?);
    }
    conditions.extend(matched.method.as_deref().map(match_method));
    // As in the routes, only the first match of each header counts.
    for header in matched.headers.iter().flatten() {
        if !conditions.iter().any(|it| it.name.eq_ignore_ascii_case(&header.name)) {
            conditions.push(match_header_value(header)?);
        }
    }
    Some(AmbiguousSpelling.build_route(conditions))
}

fn match_path(PathMatch { kind, value }: &PathMatch) -> Option<Vec<HeaderMatcher>> {
    let spell = |kind, path: &str| {
        let value = percent_decode_str(path).decode_utf8_lossy().into_owned();
        PathCondition { kind, value }.build_regex(Deny)
    };
    let regexes = match kind {
        PathMatchType::Exact => vec![spell(PathConditionType::Exact, value)?],
        PathMatchType::PathPrefix => vec![spell(PathConditionType::Prefix, value)?],
        // An expression has no list of spellings, so each unusual path that it could mean is refused.
        PathMatchType::RegularExpression => vec![
            spell(PathConditionType::Prefix, &find_literal_directory(value))?,
            format!(r"(?i)(?:{})/?(?:[?#].*)?|{UNUSUAL_PATH}", remove_anchors(value)),
            format!(r"(?i)[^?]*{}.*", build_escaped_text_regex(&find_literal_end(value))),
        ],
        PathMatchType::Unknown(_) => return None,
    };
    Some(regexes.iter().map(|regex| match_composed(":path", regex)).collect())
}

/// The whole segments with which all paths of a regular expression start.
fn find_literal_directory(regex: &str) -> String {
    let starts = regex_syntax::parse(regex).map(|parsed| Extractor::new().extract(&parsed)).ok();
    let common = String::from_utf8_lossy(starts.as_ref().and_then(|it| it.longest_common_prefix()).unwrap_or_default());
    common.rsplit_once('/').map_or("", |(directory, _)| directory).to_owned()
}

/// The text with which all paths of a regular expression end, without slashes and escapes.
fn find_literal_end(regex: &str) -> String {
    let ends =
        regex_syntax::parse(regex).map(|parsed| Extractor::new().kind(ExtractKind::Suffix).extract(&parsed)).ok();
    let common = String::from_utf8_lossy(ends.as_ref().and_then(|it| it.longest_common_suffix()).unwrap_or_default());
    let is_plain = |text: &&str| text.is_ascii() && !text.contains('%');
    common.rsplit('/').next().filter(is_plain).unwrap_or_default().to_owned()
}

/// Most frameworks run the handler of `GET` for `HEAD` too.
fn match_method(method: &str) -> HeaderMatcher {
    let head = if method == "GET" { "|HEAD" } else { "" };
    match_header(":method", &(build_method_regex(method, Deny) + head))
}

/// Matches the value in any case, among repeated headers, and before a parameter or a port.
fn match_header_value(header: &HeaderMatch) -> Option<HeaderMatcher> {
    let presence = |is_present| HeaderMatcher {
        name: header.name.clone(),
        header_match_specifier: Some(HeaderMatchSpecifier::PresentMatch(is_present)),
        ..Default::default()
    };
    let value = match header.match_type() {
        HeaderMatchType::Present => return Some(presence(true)),
        HeaderMatchType::Absent => return Some(presence(false)),
        HeaderMatchType::Exact => regex::escape(&header.value),
        HeaderMatchType::Prefix => regex::escape(&header.value) + r"\C*",
        HeaderMatchType::RegularExpression => remove_anchors(&header.value).to_owned(),
        HeaderMatchType::Unknown(_) => return None,
    };
    Some(match_composed(&header.name, &format!(r"(?i)(?:\C*,\s*)?(?:{value})\.?(?:\s*[,;:]\C*)?")))
}

fn match_parameter(parameter: &QueryParamMatch) -> HeaderMatcher {
    let value = match parameter.kind {
        QueryParamMatchType::RegularExpression => format!("{}|[^&]*[%+][^&]*", remove_anchors(&parameter.value)),
        QueryParamMatchType::Exact | QueryParamMatchType::Unknown(_) => spell_in_query(&parameter.value),
    };
    let name = spell_parameter_name(&parameter.name);
    match_composed(":path", &format!("{BEFORE_PARAMETER}{name}=(?:{value}){AFTER_PARAMETER}"))
}

/// PHP reads `.`, `[` and a space in a name as `_`. It ignores spaces before the name, and what follows a null byte.
fn spell_parameter_name(name: &str) -> String {
    let separators = Vec::from_iter(["_", ".", "[", " "].map(spell_in_query)).join("|");
    let words = Vec::from_iter(name.split(['_', '.']).map(spell_in_query)).join(&format!("(?:{separators})"));
    format!(r"(?:\+|%20)*{words}(?:%00[^=&]*)?")
}

/// In a query, `+` is another spelling of a space.
fn spell_in_query(text: &str) -> String {
    let decoded = percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
    let space = format!(r"(?:\+|{})", build_escaped_text_regex(" "));
    Vec::from_iter(decoded.split(' ').map(build_escaped_text_regex)).join(&space)
}

/// Matches an expression that contains one of a user. That can be invalid although its parts are valid, as with `^*` or an open `\Q`.
/// Envoy would then reject the routes of all hostnames, so every value is matched instead.
fn match_composed(name: &str, regex: &str) -> HeaderMatcher {
    match_header(name, if re2::check(regex).is_ok() { regex } else { r"\C*" })
}

/// A route matches a whole value anyway. Within a longer expression, these anchors would never match.
fn remove_anchors(regex: &str) -> &str {
    let regex = regex.strip_prefix('^').unwrap_or(regex);
    regex.strip_suffix('$').filter(|rest| !rest.ends_with('\\')).unwrap_or(regex)
}

#[cfg(test)]
mod tests;
