//! Policies that the owner of a service writes for its clients (role `producer`).
//!
//! They apply to proxies in namespaces and zones where their author has no rights. So they must not tell him anything of
//! these proxies and their machines but the calls to his service, and must not let him make calls in their name.

use serde_json::Value;

use crate::descriptor::Kind;
use crate::envoy::format::operator_beyond_call;
use crate::labels::{DISPLAY_NAME, NAMESPACE};
use crate::registry::MESH_ACCESS_LOG;
use crate::resource::{Resource, Spec};
use crate::violation::Violations;

/// The texts of a policy in which Envoy would replace a command operator by something that is not of the call.
pub fn disclosures(spec: &Spec) -> Violations {
    let mut faults = Violations::new();
    if let Some(value) = value(spec).filter(|_| spec.json().contains('%')) {
        check_texts(&value, "spec", &mut faults);
    }
    faults
}

/// Whether a policy logs calls to files or addresses that its author chooses. Collectors belong to the operator.
pub fn logs_elsewhere(kind: Kind, spec: &Spec) -> bool {
    let is_elsewhere = |backend: &Value| backend.get("type").is_none_or(|kind| kind != "OpenTelemetry");
    let logs = |item: &Value| {
        let backends = item.pointer("/default/backends").and_then(Value::as_array);
        backends.into_iter().flatten().any(is_elsewhere)
    };
    kind == MESH_ACCESS_LOG
        && value(spec).is_some_and(|spec| spec.get("to").and_then(Value::as_array).into_iter().flatten().any(logs))
}

/// Whether a policy leads or mirrors calls to something else than services of its namespace. Such calls would have the
/// identity of the client, and a path and headers that the author chooses.
pub fn leads_elsewhere(spec: &Spec, namespace: &str) -> bool {
    value(spec).is_some_and(|spec| has_foreign_backend(&spec, namespace))
}

/// Whether a policy must not apply outside of its namespace.
pub fn is_confined(policy: &Resource) -> bool {
    let (spec, namespace) = (&policy.spec, policy.label(NAMESPACE).unwrap_or_default());
    logs_elsewhere(policy.key.kind, spec) || leads_elsewhere(spec, namespace) || !disclosures(spec).is_empty()
}

fn has_foreign_backend(value: &Value, namespace: &str) -> bool {
    match value {
        Value::Object(fields) => fields.iter().any(|(name, field)| match (name.as_str(), field) {
            ("backendRef", backend) => is_foreign(backend, namespace),
            ("backendRefs", Value::Array(backends)) => backends.iter().any(|backend| is_foreign(backend, namespace)),
            (_, field) => has_foreign_backend(field, namespace),
        }),
        Value::Array(items) => items.iter().any(|item| has_foreign_backend(item, namespace)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

fn is_foreign(backend: &Value, namespace: &str) -> bool {
    let label = |key| backend["labels"][key].as_str().filter(|value| !value.is_empty());
    // A name without a namespace means the namespace of the policy. Other labels select in all of them.
    let is_own = label(NAMESPACE).map_or(label(DISPLAY_NAME).is_some(), |named| named == namespace);
    !(backend["kind"] == "MeshOpenTelemetryBackend" || backend["kind"] == "MeshService" && is_own)
}

fn value(spec: &Spec) -> Option<Value> {
    serde_json::from_str(spec.json()).ok()
}

fn check_texts(value: &Value, path: &str, faults: &mut Violations) {
    let mut check = |text: &str| {
        if let Some(operator) = operator_beyond_call(text) {
            faults.add(
                path,
                format!(
                    "must not contain %{operator}%: the policy also applies to clients in other namespaces, and may read \
                     only their calls"
                ),
            );
        }
    };
    match value {
        Value::String(text) => check(text),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                check_texts(item, &format!("{path}[{index}]"), faults);
            }
        }
        Value::Object(fields) => {
            fields.keys().for_each(|name| check(name));
            for (name, field) in fields {
                check_texts(field, &format!("{path}.{name}"), faults);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
