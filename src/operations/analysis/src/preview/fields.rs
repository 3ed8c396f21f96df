//! The fields in which two JSON documents differ, for people. Unlike a JSON Patch, it pairs the items of lists by their names.

use std::collections::{BTreeMap, BTreeSet};

use api_types::FieldChange;
use model::envoy::quotes::REDACTED;
use serde_json::Value;
use xds::Redactor;

/// A whole filter chain has many kilobytes. Longer values are cut, and end in `...`.
const VALUE_CHARS_MAX: usize = 200;

/// Fields of Envoy and of resources that hold keys, passwords or certificates.
const HIDDEN: [&str; 5] = ["privateKey", "password", "inlineBytes", "insecureInline", "pem"];

/// The differences of two documents. Secrets are compared, but not shown.
pub fn field_changes(before: &Value, after: &Value, secrets: &[Redactor]) -> Vec<FieldChange> {
    let mut comparison = Comparison { secrets, found: Vec::new() };
    comparison.compare("", Some(before), Some(after));
    comparison.found
}

struct Comparison<'a> {
    secrets: &'a [Redactor],
    found: Vec<FieldChange>,
}

impl Comparison<'_> {
    fn compare(&mut self, path: &str, before: Option<&Value>, after: Option<&Value>) {
        let is_hidden = path.rsplit('.').next().is_some_and(|name| HIDDEN.contains(&name));
        match (before, after) {
            _ if before == after => {}
            (Some(Value::Object(old)), Some(Value::Object(new))) if !is_hidden => {
                for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                    self.compare(&format!("{path}.{name}"), old.get(name), new.get(name));
                }
            }
            // The rate is at the end of this configuration, where it would be cut off.
            (None, Some(Value::Object(_)))
                if path.ends_with(".typedPerFilterConfig") || path.ends_with(".local_ratelimit") =>
            {
                self.compare(path, Some(&Value::Object(serde_json::Map::new())), after);
            }
            (Some(Value::Array(old)), Some(Value::Array(new))) if !is_hidden => self.compare_lists(path, old, new),
            _ => {
                let show = |value| if is_hidden { REDACTED.to_owned() } else { self.show(value) };
                let field = path.trim_start_matches('.').to_owned();
                self.found.push(FieldChange { field, before: before.map(show), after: after.map(show) });
            }
        }
    }

    fn compare_lists(&mut self, path: &str, old: &[Value], new: &[Value]) {
        if let Some((old_filters, new_filters)) = filters(old).zip(filters(new)) {
            let known = self.found.len();
            for name in old_filters.keys().chain(new_filters.keys()).collect::<BTreeSet<_>>() {
                self.compare(
                    &format!("{path}[{name}]"),
                    old_filters.get(name).copied(),
                    new_filters.get(name).copied(),
                );
            }
            // Otherwise only their order differs.
            if self.found.len() > known {
                return;
            }
        }
        // An inserted item does not change those after it.
        let same_end = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
        let old = &old[..old.len() - same_end];
        let new = &new[..new.len() - same_end];
        for at in 0..old.len().max(new.len()) {
            self.compare(&format!("{path}[{at}]"), old.get(at), new.get(at));
        }
    }

    fn show(&self, value: &Value) -> String {
        match redacted(value, self.secrets) {
            Value::String(text) if !text.is_empty() => shortened_value(text),
            value => shortened_value(value.to_string()),
        }
    }
}

/// A copy without secrets.
fn redacted(value: &Value, secrets: &[Redactor]) -> Value {
    let mut value = value.clone();
    hide_fields(&mut value);
    secrets.iter().chain([&Redactor::default()]).for_each(|secrets| secrets.mask(&mut value));
    value
}

/// The text, or a placeholder if it contains a secret.
pub(super) fn redact_text(text: &str, secrets: &[Redactor]) -> String {
    let is_secret = secrets.iter().chain([&Redactor::default()]).any(|secrets| secrets.hides(text));
    if is_secret { REDACTED } else { text }.to_owned()
}

pub(super) fn shortened_value(text: String) -> String {
    if text.chars().count() > VALUE_CHARS_MAX { format!("{text:.VALUE_CHARS_MAX$}...") } else { text }
}

/// The items by their short names, if they are distinct filters of Envoy.
fn filters(items: &[Value]) -> Option<BTreeMap<&str, &Value>> {
    let is_filter = |name: &&str| name.contains(".filters.") || name.starts_with("kri_mfi_");
    let named = items.iter().map(|item| Some((item["name"].as_str().filter(is_filter)?.rsplit('.').next()?, item)));
    named.collect::<Option<BTreeMap<_, _>>>().filter(|named| named.len() == items.len())
}

fn hide_fields(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("@type");
            for (name, field) in fields {
                if HIDDEN.contains(&name.as_str()) { *field = REDACTED.into() } else { hide_fields(field) }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(hide_fields),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_new_rate_limit_shows_its_rate() {
        let limit = json!({"filterEnabled": "x".repeat(300), "tokenBucket": {"maxTokens": 5}});
        let route = json!({"typedPerFilterConfig": {"envoy.filters.http.local_ratelimit": limit}});
        let changes = super::field_changes(&json!({}), &route, &[]);
        assert_eq!(changes.last().unwrap().after.as_deref(), Some(r#"{"maxTokens":5}"#));
    }
}
