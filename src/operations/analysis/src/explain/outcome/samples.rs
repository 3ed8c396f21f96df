//! Makes up the requests that tell routes apart.

use std::collections::BTreeMap;

use regex_syntax::hir::{Class, Hir, HirKind};
use xds::envoy::route::RouteMatch;

use crate::explain::matching::SampleRequest;
use crate::route_match::{Comparison, Condition, Pattern, Requirement};

/// A method, a value, or the rest after a prefix that no route is expected to name.
const OTHER: &str = "~";
/// The most bytes that a repetition in a regular expression is expanded to.
const REPEATED_LEN_MAX: usize = 4096;

/// A request with the path of the first match, and the headers and query of all. It matches as little else as possible.
pub(super) fn make_request(matches: &[&RouteMatch]) -> SampleRequest {
    let path = matches.first().and_then(|wanted| make_text(Pattern::from_path(wanted), '/'));
    let path = path.unwrap_or_else(|| format!("/{OTHER}"));
    let always = [(":method", OTHER), ("x-forwarded-proto", "http")].map(|(name, value)| (name, value.to_owned()));
    let wanted = matches.iter().flat_map(|it| &it.headers).map(Condition::from_header).filter_map(make_pair);
    let headers: BTreeMap<_, _> =
        always.into_iter().chain(wanted).map(|(name, value)| (name.to_ascii_lowercase(), value)).collect();
    let parameters = matches.iter().flat_map(|it| &it.query_parameters).map(Condition::from_parameter);
    let query: Vec<_> = parameters.filter_map(make_pair).map(|(name, value)| format!("{name}={value}")).collect();
    SampleRequest { path, query: query.join("&"), headers }
}

/// The request for a match, but with the headers that must be absent.
pub(super) fn make_excluded_request(wanted: &RouteMatch) -> SampleRequest {
    let mut request = make_request(&[wanted]);
    let conditions = wanted.headers.iter().map(Condition::from_header);
    let absent = conditions.filter(|it| matches!(it.requirement, Requirement::Present(false)));
    request.headers.extend(absent.map(|it| (it.name.to_ascii_lowercase(), OTHER.to_owned())));
    request
}

/// The name and a value of a header or query parameter; `None` if it must be absent.
fn make_pair(condition: Condition<'_>) -> Option<(&str, String)> {
    let value = match condition.requirement {
        Requirement::Present(false) => return None,
        Requirement::Present(true) | Requirement::Unknown => None,
        Requirement::Value(pattern) => make_text(pattern, '~'),
    };
    Some((condition.name, value.unwrap_or_else(|| OTHER.to_owned())))
}

/// A text that matches a pattern. `preferred` is taken where a regular expression has a choice.
fn make_text(pattern: Pattern<'_>, preferred: char) -> Option<String> {
    match pattern.comparison {
        Comparison::Exact | Comparison::Suffix | Comparison::Contains => Some(pattern.text.to_owned()),
        Comparison::Prefix => Some(format!("{}{OTHER}", pattern.text)),
        Comparison::Regex => expand(&regex_syntax::parse(pattern.text).ok()?, preferred),
        Comparison::Unknown => None,
    }
}

fn expand(regex: &Hir, preferred: char) -> Option<String> {
    match regex.kind() {
        HirKind::Empty | HirKind::Look(_) => Some(String::new()),
        HirKind::Literal(literal) => String::from_utf8(literal.0.to_vec()).ok(),
        HirKind::Class(Class::Unicode(class)) => {
            let is_member = |it: &char| class.iter().any(|range| (range.start()..=range.end()).contains(it));
            std::iter::once(preferred).chain((' '..='~').rev()).find(is_member).map(String::from)
        }
        HirKind::Class(Class::Bytes(class)) => class.iter().last().map(|range| char::from(range.end()).into()),
        HirKind::Repetition(repetition) => {
            let once = expand(&repetition.sub, preferred)?;
            let count = usize::try_from(repetition.min.max(1)).ok()?;
            (once.len().saturating_mul(count) <= REPEATED_LEN_MAX).then(|| once.repeat(count))
        }
        HirKind::Capture(group) => expand(&group.sub, preferred),
        HirKind::Concat(parts) => parts.iter().map(|part| expand(part, preferred)).collect(),
        HirKind::Alternation(choices) => choices.iter().find_map(|choice| expand(choice, preferred)),
    }
}
