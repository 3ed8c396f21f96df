//! Checks the structure of JSON against a schema. Unlike a standard validator, it also reports fields that the schema omits.

use serde_json::{Value, json};

/// The differences between a value at a path and a schema of the document.
pub(super) fn mismatches(document: &Value, schema: &Value, path: &str, value: &Value) -> Vec<String> {
    if let Some(reference) = schema["$ref"].as_str() {
        return mismatches(document, document.pointer(&reference[1..]).expect(reference), path, value);
    }
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    let choices = list("oneOf").chain(list("anyOf")).map(|choice| mismatches(document, choice, path, value));
    let mut found = choices.min_by_key(Vec::len).unwrap_or_default();
    let has_type = |name: &Value| match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || name == "integer" && !number.is_f64(),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    };
    for (keyword, holds) in [
        ("type", has_type(&schema["type"]) || list("type").any(has_type)),
        ("const", schema["const"] == *value),
        ("enum", list("enum").any(|choice| choice == value)),
        (
            "required",
            !value.is_object() || list("required").filter_map(Value::as_str).all(|name| value.get(name).is_some()),
        ),
    ] {
        found.extend(
            schema.get(keyword).filter(|_| !holds).map(|rule| format!("{path}: {keyword} {rule}, got {value}")),
        );
    }
    for item in value.as_array().into_iter().flatten() {
        found.extend(mismatches(document, &schema["items"], &format!("{path}[]"), item));
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        match schema["properties"].get(name).or(schema.get("additionalProperties").filter(|others| **others != false)) {
            Some(inner) => found.extend(mismatches(document, inner, &format!("{path}.{name}"), field)),
            None => found.extend(schema.get("properties").map(|_| format!("{path}.{name} is not documented"))),
        }
    }
    found
}

#[test]
fn missing_unknown_and_mistyped_fields_are_found() {
    let document = json!({"A": {"required": ["a"], "properties": {"a": {"items": {"type": "integer"}}}}});
    let values = [json!({"a": [1]}), json!({}), json!({"a": [], "b": 1}), json!({"a": [null]})];
    assert_eq!(values.map(|value| mismatches(&document, &json!({"$ref": "#/A"}), "", &value).len()), [0, 1, 1, 1]);
}
