//! Edits and validates the untyped parts of a route. Its CRD may be newer than this code, so they can have any shape.

use model::input::unknown_fields;
use model::{DecodeError, Document, Kind, Labels, Violations, labels, registry};
use serde_json::{Value, json};

use super::backends::refer_to_service;

/// A copy of an object without its empty fields; an empty object for other values.
pub(super) fn object(value: &Value) -> Value {
    without(value, &[])
}

/// The same without the fields `names`.
pub(super) fn without(value: &Value, names: &[&str]) -> Value {
    let mut fields = value.as_object().cloned().unwrap_or_default();
    fields.retain(|name, field| {
        !names.contains(&name.as_str()) && !field.is_null() && !field.as_array().is_some_and(Vec::is_empty)
    });
    fields.into()
}

/// The objects in a field that is a list.
pub(super) fn objects_mut<'a>(value: &'a mut Value, field: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    value.get_mut(field).and_then(Value::as_array_mut).into_iter().flatten().filter(|item| item.is_object())
}

/// Writes the name of a header in lower case, as a MeshHTTPRoute requires.
pub(super) fn lower_name(header: &mut Value) {
    if let Some(Value::String(name)) = header.get_mut("name") {
        name.make_ascii_lowercase();
    }
}

/// Validates a policy as if a user had written it. Envoy would refuse others.
pub(super) fn validate_spec(kind: Kind, spec: &Value) -> Violations {
    let mut document = json!({"spec": spec});
    let mut violations = unknown_fields(kind, &document);
    match kind.codec.admit(document["spec"].take()) {
        Ok(spec) => {
            violations.append((kind.codec.validate)(&Document {
                mesh: "",
                name: "",
                labels: &Labels::new(),
                spec: &spec,
            }));
        }
        Err(DecodeError::Invalid(found)) => violations.append(found),
        Err(DecodeError::Malformed(message)) => violations.add("", message),
    }
    violations
}

/// The spec of a route for a listener of a MeshGateway. Without the namespace of its instances, it would also apply to an
/// operator's gateway with that name.
pub(super) fn build_gateway_spec(
    (gateway, namespace): (&str, &str),
    section: &str,
    hostnames: &[String],
    rules: &[Value],
) -> Value {
    json!({
        "targetRef": {"kind": "MeshGateway", "labels": {labels::DISPLAY_NAME: gateway, labels::NAMESPACE: namespace},
            "sectionName": section},
        "to": [{"targetRef": {"kind": "Mesh"}, "hostnames": hostnames, "rules": rules}],
    })
}

/// Validates one rule for a Service. The violations are relative to its field `part`.
pub(super) fn validate(rule: &Value, part: &str) -> Violations {
    let spec = json!({"to": [{"targetRef": refer_to_service("any", "any"), "rules": [rule]}]});
    make_relative(validate_spec(registry::MESH_HTTP_ROUTE, &spec), part)
}

/// Validates one rule for a Gateway. The violations are relative to its field `default`.
pub(super) fn validate_for_gateway(kind: Kind, rule: &Value) -> Violations {
    make_relative(
        validate_spec(kind, &build_gateway_spec(("any", "any"), "any", &[], std::slice::from_ref(rule))),
        "default",
    )
}

fn make_relative(mut violations: Violations, part: &str) -> Violations {
    for violation in &mut violations.0 {
        let field = violation.field.split_once(part).map_or("", |(_, field)| field);
        violation.field = field.trim_start_matches('.').to_owned();
    }
    violations
}
