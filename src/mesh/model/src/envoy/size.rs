//! About the memory that a policy needs in Envoy for one port of a destination. It can be far more than its text.

use serde::Serialize;
use serde_json::Value;

use super::re2;
use crate::violation::Violations;

/// Maximum size of a policy in Envoy, in bytes.
const LEN_MAX: usize = 1 << 20;

/// The bytes of a route and of a header without their content, and of an instruction of RE2.
const ROUTE_LEN: usize = 256;
const HEADER_LEN: usize = 128;
const INSTRUCTION_LEN: usize = 8;

/// What is counted, for messages.
const COUNTED: &str = "a rule counts for each of its matches, a header for each of its values, and a regular expression as it is compiled";

/// Checks the size of `spec.to`.
pub(crate) fn check(violations: &mut Violations, to: &impl Serialize) {
    if is_larger_than(to, LEN_MAX) {
        violations.add("spec.to", format!("must not be larger than {LEN_MAX} bytes in Envoy: {COUNTED}"));
    }
}

/// Whether a part of a policy needs more than so many bytes in Envoy.
pub(crate) fn is_larger_than(part: &impl Serialize, len: usize) -> bool {
    serde_json::to_value(part).is_ok_and(|part| expanded_len(&part) > len)
}

/// The size of a part of a policy in Envoy, in bytes; `usize::MAX` if it is larger. Some fields take any JSON, so each value
/// is visited only once, whatever its keys are.
fn expanded_len(value: &Value) -> usize {
    match value {
        Value::Object(fields) => {
            sum(fields.iter().map(|(name, field)| field_len(value, name, field).saturating_add(name.len())))
        }
        Value::Array(items) => sum(items.iter().map(|item| expanded_len(item).saturating_add(1))),
        Value::String(text) => text.len(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 1,
    }
}

fn sum(lens: impl Iterator<Item = usize>) -> usize {
    lens.fold(0, usize::saturating_add)
}

fn field_len(parent: &Value, name: &str, field: &Value) -> usize {
    match (name, field) {
        ("default", _) => {
            let copies = parent["matches"].as_array().map_or(1, |matches| matches.len().max(1));
            expanded_len(field).saturating_add(ROUTE_LEN).saturating_mul(copies)
        }
        // If one backend changes headers, each gets a copy of the changes of the rule.
        ("filters", _) => {
            let changes =
                |to: &Value| to["requestHeaderModifier"].is_object() || to["responseHeaderModifier"].is_object();
            let backends = parent["backendRefs"].as_array().filter(|backends| backends.iter().any(changes));
            expanded_len(field).saturating_mul(backends.map_or(1, Vec::len))
        }
        ("value", Value::String(text)) if parent["type"] == "RegularExpression" => {
            text.len() + re2::instructions(text).map_or(0, |count| count as usize * INSTRUCTION_LEN)
        }
        ("value", Value::String(text)) => {
            text.len() + text.matches(',').count() * (HEADER_LEN + parent["name"].as_str().map_or(1, str::len))
        }
        _ => expanded_len(field),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn short_texts_that_are_large_in_envoy_are_refused() {
        for (part, is_taken) in [
            (json!({"type": "RegularExpression", "value": "/users/[0-9a-f]{32}/.*"}), true),
            (json!({"type": "RegularExpression", "value": "a{1000}b{1000}".repeat(80)}), false),
            (json!({"name": "accept", "value": "a,b,c"}), true),
            (json!({"name": "accept", "value": ",".repeat(16_000)}), false),
        ] {
            let mut violations = Violations::new();
            check(&mut violations, &json!([{"default": {"headers": [part]}}]));
            assert_eq!(violations.is_empty(), is_taken, "{part}");
        }
    }

    #[test]
    fn deep_json_with_the_keys_of_policies_is_counted_in_one_pass() {
        let nested = |level: fn(Value) -> Value| (0..100).fold(json!("x"), |inner, _| level(inner));
        assert!(expanded_len(&nested(|inner| json!({"value": "a,b", "name": inner}))) < LEN_MAX);
        assert_eq!(expanded_len(&nested(|inner| json!({"matches": [1, 2, 3], "default": inner}))), usize::MAX);
        assert!(is_larger_than(&json!({"matches": [], "default": "x".repeat(1000)}), 1000));
    }
}
