//! Mistakes in roles and bindings that would give more access than their author intends.

use serde_json::Value;

use crate::violation::Violations;

/// Refuses what looks like a restriction, but would be dropped: an empty field, and a mesh in the metadata.
pub(super) fn check_restrictions(document: &Value) -> Violations {
    let mut violations = Violations::new();
    if document["mesh"].as_str().is_some_and(|mesh| !mesh.is_empty()) {
        violations.add("mesh", "would restrict nothing: use `meshes` in a binding, or `mesh` in the rules of a role");
    }
    for field in ["spec", "rules", "meshes", "zones"] {
        document.get(field).into_iter().for_each(|value| refuse_empty(field, value, &mut violations));
    }
    violations
}

fn refuse_empty(path: &str, value: &Value, violations: &mut Violations) {
    match value {
        Value::Array(items) if !items.is_empty() => {
            (0..).zip(items).for_each(|(index, item)| refuse_empty(&format!("{path}[{index}]"), item, violations));
        }
        Value::Object(fields) if !fields.is_empty() => {
            fields.iter().for_each(|(name, field)| refuse_empty(&format!("{path}.{name:.100}"), field, violations));
        }
        Value::String(text) if !text.is_empty() => {}
        Value::Bool(_) | Value::Number(_) => {}
        _ => violations.add(path, "must not be empty: set a value, or remove the field if it should restrict nothing"),
    }
}
