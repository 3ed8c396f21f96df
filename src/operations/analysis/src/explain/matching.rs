//! Matches a request against generated routes, as Envoy does. `None` means that a match cannot be evaluated: it has a field that
//! only a MeshProxyPatch sets, or a regular expression that only RE2 reads.

use std::cell::RefCell;
use std::collections::BTreeMap;

use model::kinds::mesh_request_authentication::{BEARER, read_unverified_claims};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::generated::routes;
use super::names::ExplainError;
use crate::json::{list, text};
use crate::permissions::ArrivingRequest;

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
    pub(super) fn forward(&self, route: &Value) -> Option<ArrivingRequest> {
        let (action, mut request) = (&route["route"], self.to_arriving());
        if let Some(prefix) = action["prefixRewrite"].as_str() {
            request.path = format!("{prefix}{}", self.path.strip_prefix(route["match"]["prefix"].as_str()?)?);
        } else if let Some(rewrite) = action.get("regexRewrite") {
            request.path = rewrite["substitution"].as_str().filter(|_| rewrite["pattern"]["regex"] == ".*")?.to_owned();
        }
        let mut changed = list(&action["weightedClusters"]["clusters"]).iter().chain([route]).flat_map(|part| {
            let added = list(&part["requestHeadersToAdd"]).iter().map(|it| &it["header"]["key"]);
            added.chain(list(&part["requestHeadersToRemove"]))
        });
        (!changed.any(|name| text(name).eq_ignore_ascii_case("authorization"))).then_some(request)
    }

    /// The routes of a connection manager that take the request, each with its share in percent.
    pub(super) fn select<'a>(&self, filter: &'a Value, regexes: &Regexes) -> Option<Vec<(&'a Value, f64)>> {
        let [_] = list(&filter["routeConfig"]["virtualHosts"]) else { return None };
        let (mut selected, mut taken) = (Vec::new(), 0.0);
        for route in routes(filter) {
            // Envoy draws one random number for all routes.
            let share = route["match"].get("runtimeFraction").map_or(100.0, |it| percent(&it["defaultValue"]));
            if share > taken && self.matches(&route["match"], regexes)? {
                selected.push((route, share - taken));
                taken = share;
            }
        }
        Some(selected)
    }

    pub(super) fn matches(&self, wanted: &Value, regexes: &Regexes) -> Option<bool> {
        all(wanted.as_object()?.iter().map(|(field, value)| match field.as_str() {
            "path" => Some(self.path == text(value)),
            "prefix" => Some(self.path.starts_with(text(value))),
            "safeRegex" => regexes.is_full_match(value, &self.path),
            "headers" => all(list(value).iter().map(|header| self.has_header(header, regexes))),
            "queryParameters" => all(list(value).iter().map(|parameter| self.has_parameter(parameter, regexes))),
            "runtimeFraction" => Some(true),
            _ => None,
        }))
    }

    fn has_header(&self, wanted: &Value, regexes: &Regexes) -> Option<bool> {
        let name = text(&wanted["name"]).to_ascii_lowercase();
        let target = if self.query.is_empty() { self.path.clone() } else { format!("{}?{}", self.path, self.query) };
        let value = if name == ":path" { Some(&target) } else { self.headers.get(&name) };
        let is_inverted = wanted["invertMatch"] == true;
        if let Some(present) = wanted["presentMatch"].as_bool() {
            return Some((value.is_some() == present) != is_inverted);
        }
        let pattern = wanted.get("stringMatch")?;
        value.map_or(Some(false), |value| Some(matches_text(pattern, value, regexes)? != is_inverted))
    }

    /// Envoy compares the first value, without decoding it.
    fn has_parameter(&self, wanted: &Value, regexes: &Regexes) -> Option<bool> {
        let mut pairs = self.query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let first = pairs.find(|(name, _)| wanted["name"] == *name);
        first.map_or(Some(false), |(_, value)| matches_text(&wanted["stringMatch"], value, regexes))
    }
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

pub(super) fn matches_text(pattern: &Value, value: &str, regexes: &Regexes) -> Option<bool> {
    let (field, wanted) = pattern.as_object().filter(|fields| fields.len() == 1)?.iter().next()?;
    match field.as_str() {
        "exact" => Some(value == text(wanted)),
        "prefix" => Some(value.starts_with(text(wanted))),
        "suffix" => Some(value.ends_with(text(wanted))),
        "contains" => Some(value.contains(text(wanted))),
        "safeRegex" => regexes.is_full_match(wanted, value),
        _ => None,
    }
}

/// Compiles each regular expression once.
#[derive(Default)]
pub(super) struct Regexes(RefCell<BTreeMap<String, Option<regex::Regex>>>);

impl Regexes {
    fn is_full_match(&self, matcher: &Value, value: &str) -> Option<bool> {
        let mut known = self.0.borrow_mut();
        // Only RE2 knows `\C`, which matches any byte.
        let compile = |pattern: &String| regex::Regex::new(&format!(r"\A(?:{})\z", pattern.replace(r"\C*", ".*"))).ok();
        Some(known.entry(text(&matcher["regex"]).to_owned()).or_insert_with_key(compile).as_ref()?.is_match(value))
    }
}

fn percent(fraction: &Value) -> f64 {
    let divisor = match text(&fraction["denominator"]) {
        "MILLION" => 10_000.0,
        "TEN_THOUSAND" => 100.0,
        _ => 1.0,
    };
    (fraction["numerator"].as_f64().unwrap_or_default() / divisor).min(100.0)
}
