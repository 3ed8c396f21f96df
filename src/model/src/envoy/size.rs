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
pub(crate) const COUNTED: &str = "a rule counts for each of its matches, a header for each of its values, and a regular expression as it is compiled";

/// Checks the size of `spec.to`.
pub(crate) fn check(faults: &mut Violations, to: &impl Serialize) {
    if serde_json::to_value(to).is_ok_and(|to| expanded_len(&to) > LEN_MAX) {
        faults.add("spec.to", format!("must not be larger than {LEN_MAX} bytes in Envoy: {COUNTED}"));
    }
}

/// The size of a part of a policy in Envoy, in bytes.
pub(crate) fn expanded_len(value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.iter().map(|(name, field)| name.len() + field_len(value, name, field)).sum(),
        Value::Array(items) => items.iter().map(|item| 1 + expanded_len(item)).sum(),
        Value::String(text) => text.len(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 1,
    }
}

fn field_len(parent: &Value, name: &str, field: &Value) -> usize {
    match (name, field) {
        ("default", _) => parent["matches"].as_array().map_or(1, Vec::len) * (ROUTE_LEN + expanded_len(field)),
        ("value", Value::String(text)) if parent["type"] == "RegularExpression" => {
            text.len() + re2::instructions(text).map_or(0, |count| count as usize * INSTRUCTION_LEN)
        }
        ("value", Value::String(text)) => {
            text.len() + text.matches(',').count() * (HEADER_LEN + expanded_len(&parent["name"]))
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
            let mut faults = Violations::new();
            check(&mut faults, &json!([{"default": {"headers": [part]}}]));
            assert_eq!(faults.is_empty(), is_taken, "{part}");
        }
    }
}
