//! The match of a generated route in words.

use serde_json::Value;

use crate::json::{list, text};

/// The description of the match for all requests.
pub(crate) const ALL_REQUESTS: &str = "/*";

/// Whether a header condition marks the copy of a route that has fewer retries, for methods that are not idempotent.
pub(crate) fn is_for_retries(condition: &Value) -> bool {
    condition["name"] == ":method" && condition["invertMatch"] == true
}

/// Such as `/v2/* if the method is GET and header x-test is absent`.
pub(crate) fn describe(wanted: &Value) -> String {
    let path = ["/path", "/safeRegex/regex"].into_iter().find_map(|at| wanted.pointer(at)?.as_str());
    let path = path.map_or_else(|| format!("{}*", text(&wanted["prefix"])), str::to_owned);
    let headers = list(&wanted["headers"]).iter().filter(|it| !is_for_retries(it)).map(|it| ("header", it));
    let parameters = list(&wanted["queryParameters"]).iter().map(|it| ("query parameter", it));
    let conditions: Vec<_> = headers.chain(parameters).map(|(noun, it)| describe_condition(noun, it)).collect();
    if conditions.is_empty() { path } else { format!("{path} if {}", conditions.join(" and ")) }
}

fn describe_condition(noun: &str, condition: &Value) -> String {
    const VERBS: [(&str, [&str; 2]); 5] = [
        ("/exact", ["is", "is not"]),
        ("/prefix", ["starts with", "does not start with"]),
        ("/suffix", ["ends with", "does not end with"]),
        ("/contains", ["contains", "does not contain"]),
        ("/safeRegex/regex", ["matches", "does not match"]),
    ];
    let subject = match text(&condition["name"]) {
        ":method" => "the method".to_owned(),
        name => format!("{noun} {name}"),
    };
    let is_inverted = condition["invertMatch"] == true;
    if let Some(present) = condition["presentMatch"].as_bool() {
        return format!("{subject} is {}", if present == is_inverted { "absent" } else { "present" });
    }
    match VERBS.iter().find_map(|(at, verbs)| Some((verbs, condition["stringMatch"].pointer(at)?.as_str()?))) {
        Some((verbs, "")) => format!("{subject} {} \"\"", verbs[usize::from(is_inverted)]),
        Some((verbs, value)) => format!("{subject} {} {value}", verbs[usize::from(is_inverted)]),
        None => format!("{subject} meets the condition of a MeshProxyPatch"),
    }
}
