//! Makes up the requests that tell routes apart.

use std::collections::BTreeMap;

use regex_syntax::hir::{Class, Hir, HirKind};
use serde_json::Value;

use crate::explain::matching::SampleRequest;
use crate::json::{list, text};

/// A method, a value, or the rest after a prefix that no route is expected to name.
const OTHER: &str = "~";
/// The most bytes that a repetition in a regular expression is expanded to.
const REPEATED_LEN_MAX: usize = 4096;

/// A request with the path of the first match, and the headers and query of all. It matches as little else as possible.
pub(super) fn make_request(matches: &[&Value]) -> SampleRequest {
    let path = matches.first().and_then(|wanted| make_text(wanted, '/')).unwrap_or_else(|| format!("/{OTHER}"));
    let values = |field: &'static str| {
        let conditions = matches.iter().flat_map(move |wanted| list(&wanted[field]));
        conditions
            .filter(|it| it["presentMatch"] != false)
            .map(|it| (text(&it["name"]), make_text(&it["stringMatch"], '~').unwrap_or_else(|| OTHER.to_owned())))
    };
    let always = [(":method", OTHER), ("x-forwarded-proto", "http")].map(|(name, value)| (name, value.to_owned()));
    let headers: BTreeMap<_, _> =
        always.into_iter().chain(values("headers")).map(|(name, value)| (name.to_ascii_lowercase(), value)).collect();
    let query: Vec<_> = values("queryParameters").map(|(name, value)| format!("{name}={value}")).collect();
    SampleRequest { path, query: query.join("&"), headers }
}

/// The request for a match, but with the headers that must be absent.
pub(super) fn make_excluded_request(wanted: &Value) -> SampleRequest {
    let mut request = make_request(&[wanted]);
    let absent = list(&wanted["headers"]).iter().filter(|it| it["presentMatch"] == false);
    request.headers.extend(absent.map(|it| (text(&it["name"]).to_ascii_lowercase(), OTHER.to_owned())));
    request
}

/// A text for a string matcher, or for the path of a match. `preferred` is taken where a regular expression has a choice.
fn make_text(pattern: &Value, preferred: char) -> Option<String> {
    if let Some(regex) = pattern["safeRegex"]["regex"].as_str() {
        return expand(&regex_syntax::parse(regex).ok()?, preferred);
    }
    let whole = ["path", "exact", "suffix", "contains"].into_iter().find_map(|field| pattern[field].as_str());
    whole.map(str::to_owned).or_else(|| Some(format!("{}{OTHER}", pattern["prefix"].as_str()?)))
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
            let (once, count) = (expand(&repetition.sub, preferred)?, usize::try_from(repetition.min.max(1)).ok()?);
            (once.len().saturating_mul(count) <= REPEATED_LEN_MAX).then(|| once.repeat(count))
        }
        HirKind::Capture(group) => expand(&group.sub, preferred),
        HirKind::Concat(parts) => parts.iter().map(|part| expand(part, preferred)).collect(),
        HirKind::Alternation(choices) => choices.iter().find_map(|choice| expand(choice, preferred)),
    }
}
