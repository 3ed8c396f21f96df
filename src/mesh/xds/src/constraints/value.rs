//! The constraints of one field.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use prost_reflect::{DynamicMessage, Value};
use regex::Regex;

/// The rule that a value violates.
#[derive(Debug, thiserror::Error)]
pub(super) enum BrokenRule {
    #[error("is required")]
    Required,
    #[error("must be {relation} {bound}")]
    OutOfRange { relation: &'static str, bound: String },
    #[error("must have {relation} {bound} {unit}{}", plural(.bound))]
    Length { relation: &'static str, bound: u64, unit: &'static str },
    #[error("must match {0}")]
    Pattern(String),
    #[error("must be one of {0}")]
    NotListed(String),
    #[error("must not contain control characters")]
    ControlCharacters,
    #[error("must not have this value")]
    ForbiddenVariant,
}

fn plural(count: &u64) -> &'static str {
    if *count == 1 { "" } else { "s" }
}

/// Checks a value against `validate.FieldRules`; `None` is a field that is not set.
pub(super) fn check(rules: &DynamicMessage, value: Option<&Value>) -> Result<(), BrokenRule> {
    for (kind, rule) in rules.fields() {
        let Some(rule) = rule.as_message() else { continue };
        let is_required = is_set(rule, "required");
        let Some(value) = value else {
            if is_required {
                return Err(BrokenRule::Required);
            }
            continue;
        };
        match kind.name() {
            "string" => check_text(rule, unwrapped(value).as_str().unwrap_or_default())?,
            "bytes" => {
                let bytes = unwrapped(value).as_bytes().cloned().unwrap_or_default();
                check_len(rule, ["min_len", "max_len"], bytes.len(), "byte")?;
            }
            "repeated" => check_items(rule, value)?,
            "map" => check_entries(rule, value)?,
            "enum" => check_enum(rule, value)?,
            "duration" => check_bounds(rule, &|bound| Some(seconds(value)?.total_cmp(&seconds(bound)?)))?,
            "message" | "any" | "bool" | "timestamp" => {}
            _ if is_set(rule, "ignore_empty") && number(unwrapped(value)) == Some(0.0) => {}
            _ => check_bounds(rule, &|bound| Some(number(unwrapped(value))?.total_cmp(&number(bound)?)))?,
        }
    }
    Ok(())
}

/// Whether the rules exempt the message in a field from its own constraints.
pub(super) fn skips_message(rules: &DynamicMessage) -> bool {
    rules.fields().any(|(_, rule)| rule.as_message().is_some_and(|rule| is_set(rule, "skip")))
}

/// The value inside of a `UInt32Value` and its like.
fn unwrapped(value: &Value) -> &Value {
    let inner = value.as_message().and_then(|message| message.fields().next().map(|(_, value)| value));
    inner.unwrap_or(value)
}

fn is_set(rule: &DynamicMessage, name: &str) -> bool {
    rule.get_field_by_name(name).is_some_and(|value| value.as_bool() == Some(true))
}

fn number(value: &Value) -> Option<f64> {
    Some(match value {
        Value::I32(number) => f64::from(*number),
        Value::U32(number) => f64::from(*number),
        Value::I64(number) => *number as f64,
        Value::U64(number) => *number as f64,
        Value::F32(number) => f64::from(*number),
        Value::F64(number) => *number,
        // A wrapper with its default holds nothing.
        Value::Message(_) => 0.0,
        _ => return None,
    })
}

fn seconds(duration: &Value) -> Option<f64> {
    let message = duration.as_message()?;
    let part = |name: &str| message.get_field_by_name(name).and_then(|value| number(&value));
    Some(part("seconds")? + part("nanos")? / 1e9)
}

/// `compare` orders the value against a bound.
fn check_bounds(rule: &DynamicMessage, compare: &dyn Fn(&Value) -> Option<Ordering>) -> Result<(), BrokenRule> {
    type Holds = fn(Ordering) -> bool;
    let bounds: [(&str, Holds, &'static str); 4] = [
        ("lt", Ordering::is_lt, "less than"),
        ("lte", Ordering::is_le, "at most"),
        ("gt", Ordering::is_gt, "greater than"),
        ("gte", Ordering::is_ge, "at least"),
    ];
    for (name, holds, relation) in bounds {
        if !rule.has_field_by_name(name) {
            continue;
        }
        let Some(bound) = rule.get_field_by_name(name) else { continue };
        if compare(&bound).is_some_and(|order| !holds(order)) {
            let bound = match seconds(&bound) {
                Some(seconds) => format!("{seconds}s"),
                None => number(&bound).unwrap_or_default().to_string(),
            };
            return Err(BrokenRule::OutOfRange { relation, bound });
        }
    }
    Ok(())
}

fn check_len(rule: &DynamicMessage, [min, max]: [&str; 2], len: usize, unit: &'static str) -> Result<(), BrokenRule> {
    let bound = |name: &str| rule.get_field_by_name(name).filter(|_| rule.has_field_by_name(name))?.as_u64();
    let len = len as u64;
    if let Some(min) = bound(min).filter(|min| len < *min) {
        return Err(BrokenRule::Length { relation: "at least", bound: min, unit });
    }
    if let Some(max) = bound(max).filter(|max| len > *max) {
        return Err(BrokenRule::Length { relation: "at most", bound: max, unit });
    }
    Ok(())
}

/// The expression of one of Envoy's few patterns. Each is compiled once.
fn compiled(pattern: &str) -> Option<Arc<Regex>> {
    static KNOWN: Mutex<BTreeMap<String, Option<Arc<Regex>>>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    known.entry(pattern.to_owned()).or_insert_with(|| Regex::new(pattern).ok().map(Arc::new)).clone()
}

fn check_text(rule: &DynamicMessage, text: &str) -> Result<(), BrokenRule> {
    if text.is_empty() && is_set(rule, "ignore_empty") {
        return Ok(());
    }
    check_len(rule, ["min_len", "max_len"], text.chars().count(), "character")?;
    check_len(rule, ["min_bytes", "max_bytes"], text.len(), "byte")?;
    if let Some(pattern) = rule.get_field_by_name("pattern").filter(|_| rule.has_field_by_name("pattern")) {
        let pattern = pattern.as_str().unwrap_or_default().to_owned();
        if compiled(&pattern).is_some_and(|regex| !regex.is_match(text)) {
            return Err(BrokenRule::Pattern(pattern));
        }
    }
    let allowed = rule.get_field_by_name("in");
    let allowed: Vec<_> = allowed.iter().filter_map(|v| v.as_list()).flatten().filter_map(Value::as_str).collect();
    if !allowed.is_empty() && !allowed.contains(&text) {
        return Err(BrokenRule::NotListed(allowed.join(", ")));
    }
    check_header(rule, text)
}

/// Names and values of headers.
fn check_header(rule: &DynamicMessage, text: &str) -> Result<(), BrokenRule> {
    const HEADER_NAME: i32 = 1;
    const HEADER_VALUE: i32 = 2;
    let known = rule.get_field_by_name("well_known_regex").and_then(|value| value.as_enum_number());
    let is_strict = rule.get_field_by_name("strict").is_none_or(|value| value.as_bool() != Some(false));
    let is_valid = match known {
        Some(HEADER_NAME) if is_strict => {
            let name = text.strip_prefix(':').unwrap_or(text);
            name.bytes().all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+,-.^_|~`".contains(&b))
        }
        Some(HEADER_VALUE) if is_strict => !text.chars().any(|c| c.is_ascii_control() && c != '\t'),
        Some(HEADER_NAME | HEADER_VALUE) => !text.contains(['\0', '\r', '\n']),
        _ => true,
    };
    if is_valid { Ok(()) } else { Err(BrokenRule::ControlCharacters) }
}

fn check_items(rule: &DynamicMessage, value: &Value) -> Result<(), BrokenRule> {
    let items = value.as_list().unwrap_or_default();
    check_len(rule, ["min_items", "max_items"], items.len(), "item")?;
    let inner = rule.get_field_by_name("items").filter(|_| rule.has_field_by_name("items"));
    match inner.as_deref().and_then(Value::as_message) {
        Some(rules) => items.iter().try_for_each(|item| check(rules, Some(item))),
        None => Ok(()),
    }
}

fn check_entries(rule: &DynamicMessage, value: &Value) -> Result<(), BrokenRule> {
    let Some(entries) = value.as_map() else { return Ok(()) };
    check_len(rule, ["min_pairs", "max_pairs"], entries.len(), "entry")?;
    let keys = rule.get_field_by_name("keys").filter(|_| rule.has_field_by_name("keys"));
    match keys.as_deref().and_then(Value::as_message) {
        Some(rules) => entries.keys().try_for_each(|key| check(rules, Some(&key.clone().into()))),
        None => Ok(()),
    }
}

fn check_enum(rule: &DynamicMessage, value: &Value) -> Result<(), BrokenRule> {
    let number = value.as_enum_number().unwrap_or_default();
    let listed = |name: &str| {
        let numbers = rule.get_field_by_name(name);
        numbers.iter().filter_map(|v| v.as_list()).flatten().any(|item| item.as_i32() == Some(number))
    };
    let has_list = rule.has_field_by_name("in");
    if listed("not_in") || (has_list && !listed("in")) { Err(BrokenRule::ForbiddenVariant) } else { Ok(()) }
}
