//! Merges two messages in their standard JSON form, as protobuf does: messages by field, lists by appending, and everything
//! else, packed messages included, by replacing.

use prost_reflect::MessageDescriptor;
use serde_json::Value;

const THRESHOLDS: &str = "envoy.config.cluster.v3.CircuitBreakers.Thresholds";

/// Merges the fields of `change` into an object. Maps and free-form JSON have no descriptor.
pub(super) fn merge_fields(descriptor: Option<&MessageDescriptor>, into: &mut Value, change: Value) {
    let (Value::Object(into), Value::Object(change)) = (into, change) else { return };
    for (name, value) in change {
        let field = descriptor.and_then(|descriptor| descriptor.get_field_by_json_name(&name));
        if let Some(oneof) = field.as_ref().and_then(|field| field.containing_oneof()) {
            into.retain(|other, _| *other == name || oneof.fields().all(|member| member.json_name() != other));
        }
        let inner = field.filter(|field| !field.is_map()).and_then(|field| field.kind().as_message().cloned());
        let inner = inner.filter(|inner| inner.package_name() != "google.protobuf");
        merge(inner.as_ref(), into.entry(name).or_insert(Value::Null), value);
    }
}

fn merge(descriptor: Option<&MessageDescriptor>, into: &mut Value, change: Value) {
    let is_packed = change.get("@type").is_some();
    let is_thresholds = descriptor.is_some_and(|descriptor| descriptor.full_name() == THRESHOLDS);
    match (into, change) {
        (into @ Value::Object(_), change @ Value::Object(_)) if !is_packed => merge_fields(descriptor, into, change),
        (Value::Array(into), Value::Array(change)) if is_thresholds => merge_thresholds(descriptor, into, change),
        (Value::Array(into), Value::Array(change)) => into.extend(change),
        (into, change) => *into = change,
    }
}

/// Envoy uses only the first thresholds of each priority, so appended ones would have no effect.
fn merge_thresholds(descriptor: Option<&MessageDescriptor>, into: &mut Vec<Value>, change: Vec<Value>) {
    let mut seen = Vec::new();
    for thresholds in change {
        let priority = thresholds["priority"].clone();
        match into.iter_mut().find(|present| present["priority"] == priority) {
            _ if seen.contains(&priority) => continue,
            Some(present) => merge_fields(descriptor, present, thresholds),
            None => into.push(thresholds),
        }
        seen.push(priority);
    }
}
