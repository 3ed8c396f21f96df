//! Matches a request against generated routes, as Envoy does. `None` means that a match cannot be evaluated: it has a field that
//! only a MeshProxyPatch sets, or a regular expression that only RE2 reads.

use std::cell::RefCell;
use std::collections::BTreeMap;

use model::kinds::mesh_request_authentication::{BEARER, read_unverified_claims};
use serde::{Deserialize, Serialize};
use xds::envoy::route::route_match::PathSpecifier;
use xds::envoy::route::{Route, RouteAction, RouteMatch};
use xds::envoy::types::fractional_percent::DenominatorType;

use super::names::ExplainError;
use crate::envoy_config::{RouteClusters, TerminalFilter, find_forwarding_action};
use crate::permissions::ArrivingRequest;
use crate::route_match::{Comparison, Condition, Pattern, Requirement, has_patched_condition};

/// The request to explain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SampleRequest {
    pub(super) path: String,
    pub(super) query: String,
    /// By name in lower case, with `:method`.
    pub(super) headers: BTreeMap<String, String>,
}

impl SampleRequest {
    /// `target` is the path with its query, and each header is `name: value` or `name=value`.
    ///
    /// # Errors
    /// If one of them is malformed, or Envoy would change the path before it matches routes.
    pub fn new<'a>(
        method: &str,
        target: &str,
        headers: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, ExplainError> {
        let invalid =
            |field, expected, got: &str| ExplainError::Invalid(format!("{field}: expected {expected}, got {got:?}"));
        if method.is_empty() || !method.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-') {
            return Err(invalid("method", "an HTTP method such as GET", method));
        }
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        if !is_normalized(path) {
            return Err(invalid("path", "a normalized path such as /orders/7?page=2", target));
        }
        let mut by_name = BTreeMap::from([(":method".to_owned(), method.to_ascii_uppercase())]);
        for header in headers {
            let pair = header.split_once([':', '=']).filter(|(name, _)| !name.is_empty());
            let (name, value) = pair.ok_or_else(|| invalid("header", "'name: value'", header))?;
            if by_name.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned()).is_some() {
                return Err(invalid(
                    "header",
                    "each name once (versions of Envoy match repetitions differently)",
                    name,
                ));
            }
        }
        // Envoy adds it before it chooses the route.
        by_name.entry("x-forwarded-proto".to_owned()).or_insert_with(|| "http".to_owned());
        Ok(Self { path: path.to_owned(), query: query.to_owned(), headers: by_name })
    }

    /// The request with another path and query. A gateway passes on any spelling of them.
    pub(super) fn with_target(self, target: &str) -> Self {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        Self { path: path.to_owned(), query: query.to_owned(), ..self }
    }

    /// The request as the routes of a gateway see it. They match its path up to a `;`, but the whole header `:path`.
    pub(super) fn without_path_parameters(&self) -> Self {
        let mut headers = self.headers.clone();
        headers.insert(":path".to_owned(), self.format_target());
        Self { path: self.path.split(';').next().unwrap_or_default().to_owned(), query: self.query.clone(), headers }
    }

    fn format_target(&self) -> String {
        if self.query.is_empty() { self.path.clone() } else { format!("{}?{}", self.path, self.query) }
    }

    pub(super) fn host(&self) -> Option<&str> {
        self.headers.get("host").map(String::as_str)
    }

    /// The request at its server, if no route changes it.
    pub(super) fn to_arriving(&self) -> ArrivingRequest {
        let token = self.headers.get("authorization").and_then(|value| value.split_once(BEARER));
        ArrivingRequest {
            method: self.headers.get(":method").cloned().unwrap_or_default(),
            path: self.path.clone(),
            claims: token.map(|(_, token)| read_unverified_claims(token).unwrap_or_default().to_string()),
        }
    }

    /// The same after a route has rewritten its path; `None` also if the route may change its token.
    pub(super) fn forward(&self, route: &Route) -> Option<ArrivingRequest> {
        let path = self.rewrite_path(route.r#match.as_ref()?, find_forwarding_action(route)?)?;
        (!changes_header(route, "authorization")).then(|| ArrivingRequest { path, ..self.to_arriving() })
    }

    fn rewrite_path(&self, wanted: &RouteMatch, action: &RouteAction) -> Option<String> {
        if action.path_rewrite_policy.is_some() || !action.path_rewrite.is_empty() {
            None
        } else if !action.prefix_rewrite.is_empty() {
            let Some(PathSpecifier::Prefix(prefix)) = &wanted.path_specifier else { return None };
            Some(format!("{}{}", action.prefix_rewrite, self.path.strip_prefix(prefix)?))
        } else if let Some(rewrite) = &action.regex_rewrite {
            let replaces_all = rewrite.pattern.as_ref()?.regex == ".*" && !rewrite.substitution.is_empty();
            replaces_all.then(|| rewrite.substitution.clone())
        } else {
            Some(self.path.clone())
        }
    }

    /// The routes of a connection manager that take the request, each with its share in percent.
    pub(super) fn select<'a>(&self, filter: &'a TerminalFilter, regexes: &Regexes) -> Option<Vec<(&'a Route, f64)>> {
        let [host] = filter.virtual_hosts() else { return None };
        if host.matcher.is_some() {
            return None;
        }
        let mut selected = Vec::new();
        let mut taken = 0.0;
        for route in &host.routes {
            let wanted = route.r#match.as_ref()?;
            // Envoy draws one random number for all routes.
            let share = percent_of(wanted);
            if share > taken && self.matches(wanted, regexes)? {
                selected.push((route, share - taken));
                taken = share;
            }
        }
        Some(selected)
    }

    /// Whether the request meets the conditions of a match, regardless of the share of the requests that it takes.
    pub(super) fn matches(&self, wanted: &RouteMatch, regexes: &Regexes) -> Option<bool> {
        let path = matches_text(Pattern::from_path(wanted), &self.path, regexes);
        let headers = wanted.headers.iter().map(|it| self.has_header(Condition::from_header(it), regexes));
        let parameters = wanted.query_parameters.iter();
        let parameters = parameters.map(|it| self.has_parameter(Condition::from_parameter(it), regexes));
        let others = (!has_patched_condition(wanted)).then_some(true);
        all([path, others].into_iter().chain(headers).chain(parameters))
    }

    fn has_header(&self, wanted: Condition<'_>, regexes: &Regexes) -> Option<bool> {
        let name = wanted.name.to_ascii_lowercase();
        let target = self.format_target();
        let value = self.headers.get(&name).or((name == ":path").then_some(&target));
        match (wanted.requirement, value) {
            (_, None) if wanted.treats_missing_as_empty => None,
            (Requirement::Present(is_present), _) => Some((value.is_some() == is_present) != wanted.is_inverted),
            (Requirement::Value(pattern), Some(value)) => {
                Some(matches_text(pattern, value, regexes)? != wanted.is_inverted)
            }
            (Requirement::Value(_), None) => Some(false),
            (Requirement::Unknown, _) => None,
        }
    }

    /// Envoy compares the first value, without decoding it.
    fn has_parameter(&self, wanted: Condition<'_>, regexes: &Regexes) -> Option<bool> {
        let mut pairs = self.query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        match (wanted.requirement, pairs.find(|(name, _)| *name == wanted.name)) {
            (Requirement::Value(pattern), Some((_, value))) => matches_text(pattern, value, regexes),
            (Requirement::Value(_) | Requirement::Present(true) | Requirement::Unknown, None) => Some(false),
            (Requirement::Present(_) | Requirement::Unknown, _) => None,
        }
    }
}

/// Whether a route, or one of its clusters, adds or removes this request header.
fn changes_header(route: &Route, header: &str) -> bool {
    let weighted = match RouteClusters::from_route(route) {
        RouteClusters::Weighted(all) => all,
        RouteClusters::Single(_) | RouteClusters::Unnamed => &[],
    };
    let added = weighted.iter().flat_map(|it| &it.request_headers_to_add).chain(&route.request_headers_to_add);
    let removed = weighted.iter().flat_map(|it| &it.request_headers_to_remove).chain(&route.request_headers_to_remove);
    added.flat_map(|it| &it.header).map(|it| &it.key).chain(removed).any(|name| name.eq_ignore_ascii_case(header))
}

fn is_normalized(path: &str) -> bool {
    let mut escaped = path.split('%').skip(1).filter_map(|rest| u8::from_str_radix(rest.get(..2)?, 16).ok());
    path.starts_with('/')
        && path.bytes().all(|byte| byte.is_ascii_graphic() && !b"\\#\"<>`{}|^".contains(&byte))
        && !path.split('/').any(|segment| matches!(segment, "." | ".."))
        && !escaped.any(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte))
}

/// One condition that fails decides, also if others are unknown.
pub(super) fn all(conditions: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let mut result = Some(true);
    for holds in conditions {
        if holds == Some(false) {
            return holds;
        }
        result = result.and(holds);
    }
    result
}

pub(super) fn matches_text(pattern: Pattern<'_>, value: &str, regexes: &Regexes) -> Option<bool> {
    match pattern.comparison {
        _ if pattern.ignores_case => None,
        Comparison::Exact => Some(value == pattern.text),
        Comparison::Prefix => Some(value.starts_with(pattern.text)),
        Comparison::Suffix => Some(value.ends_with(pattern.text)),
        Comparison::Contains => Some(value.contains(pattern.text)),
        Comparison::Regex => regexes.is_full_match(pattern.text, value),
        Comparison::Unknown => None,
    }
}

/// Compiles each regular expression once.
#[derive(Default)]
pub(super) struct Regexes(RefCell<BTreeMap<String, Option<regex::Regex>>>);

impl Regexes {
    fn is_full_match(&self, regex: &str, value: &str) -> Option<bool> {
        let mut known = self.0.borrow_mut();
        // Only RE2 knows `\C`, which matches any byte.
        let compile = |pattern: &String| regex::Regex::new(&format!(r"\A(?:{})\z", pattern.replace(r"\C*", ".*"))).ok();
        Some(known.entry(regex.to_owned()).or_insert_with_key(compile).as_ref()?.is_match(value))
    }
}

/// The share of the matching requests that a route takes.
fn percent_of(wanted: &RouteMatch) -> f64 {
    let Some(runtime) = &wanted.runtime_fraction else { return 100.0 };
    let fraction = runtime.default_value.unwrap_or_default();
    let divisor = match fraction.denominator() {
        DenominatorType::Million => 10_000.0,
        DenominatorType::TenThousand => 100.0,
        DenominatorType::Hundred => 1.0,
    };
    (f64::from(fraction.numerator) / divisor).min(100.0)
}
