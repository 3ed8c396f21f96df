//! Checks the constraints that Envoy's API defines for its fields: limits of numbers and durations, lengths,
//! patterns, required fields.
//!
//! They are options of the fields in the embedded descriptors (`validate.rules`, of protoc-gen-validate). Envoy
//! rejects a message that violates one. It has more rules, which are only in its code.

mod value;

use std::sync::LazyLock;

use prost::{Message, Name};
use prost_reflect::{DynamicMessage, ExtensionDescriptor, FieldDescriptor, ReflectMessage, Value};

use crate::json::descriptors;

/// Maximum nesting depth of messages.
const DEPTH_MAX: usize = 64;

/// A violated constraint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {expected}")]
pub struct BrokenConstraint {
    /// Path of the field, in the names of JSON.
    pub field: String,
    /// What Envoy expects there.
    pub expected: String,
}

/// Checks a message and everything in it, packed messages included.
///
/// # Errors
/// Returns the first violated constraint.
pub fn check<T: Message + Name>(message: &T) -> Result<(), BrokenConstraint> {
    check_encoded(&T::full_name(), &message.encode_to_vec())
}

/// Checks an encoded message of the type `full_name`.
///
/// # Errors
/// As [`check`]. A type that is not part of Envoy's API is accepted.
pub fn check_encoded(full_name: &str, bytes: &[u8]) -> Result<(), BrokenConstraint> {
    let Some(descriptor) = descriptors().get_message_by_name(full_name) else { return Ok(()) };
    match DynamicMessage::decode(descriptor, bytes) {
        Ok(message) => check_message(&message, &String::new, DEPTH_MAX),
        Err(why) => Err(BrokenConstraint { field: String::new(), expected: why.to_string() }),
    }
}

/// Options that define constraints, of fields and of `oneof` groups.
struct Options {
    rules: Option<ExtensionDescriptor>,
    is_required: Option<ExtensionDescriptor>,
}

static OPTIONS: LazyLock<Options> = LazyLock::new(|| Options {
    rules: descriptors().get_extension_by_name("validate.rules"),
    is_required: descriptors().get_extension_by_name("validate.required"),
});

fn below(path: &str, field: &FieldDescriptor) -> String {
    if path.is_empty() { field.json_name().to_owned() } else { format!("{path}.{}", field.json_name()) }
}

/// `path` is only made for a fault, because it repeats the keys of maps, which can be long.
fn check_message(message: &DynamicMessage, path: &dyn Fn() -> String, depth: usize) -> Result<(), BrokenConstraint> {
    let descriptor = message.descriptor();
    let Some(depth) = depth.checked_sub(1) else { return Ok(()) };
    if descriptor.full_name() == "google.protobuf.Any" {
        return check_packed(message, path);
    }
    for group in descriptor.oneofs() {
        let is_required = OPTIONS.is_required.as_ref().is_some_and(|option| {
            group.options().has_extension(option) && group.options().get_extension(option).as_bool() == Some(true)
        });
        if is_required && !group.fields().any(|field| message.has_field(&field)) {
            let names: Vec<_> = group.fields().map(|field| field.json_name().to_owned()).collect();
            let expected = format!("one of {} is required", names.join(", "));
            return Err(BrokenConstraint { field: path(), expected });
        }
    }
    // The rules of a `oneof` member count only if it is the chosen one.
    for field in descriptor.fields().filter(|field| field.containing_oneof().is_none() || message.has_field(field)) {
        let path = || below(&path(), &field);
        if let Some(rules) = OPTIONS.rules.as_ref().filter(|option| field.options().has_extension(option)) {
            let options = field.options();
            let rules = options.get_extension(rules);
            let given = (message.has_field(&field) || !field.supports_presence()).then(|| message.get_field(&field));
            if let Some(rules) = rules.as_message()
                && let Err(rule) = value::check(rules, given.as_deref())
            {
                return Err(BrokenConstraint { field: path(), expected: rule.to_string() });
            }
            if rules.as_message().is_some_and(value::skips_message) {
                continue;
            }
        }
        if message.has_field(&field) {
            check_inside(&message.get_field(&field), &path, depth)?;
        }
    }
    Ok(())
}

/// Checks the messages in a field.
fn check_inside(value: &Value, path: &dyn Fn() -> String, depth: usize) -> Result<(), BrokenConstraint> {
    match value {
        Value::Message(inner) => check_message(inner, path, depth),
        Value::List(items) => {
            let mut messages = items.iter().enumerate().filter_map(|(i, item)| Some((i, item.as_message()?)));
            messages.try_for_each(|(i, item)| check_message(item, &|| format!("{}[{i}]", path()), depth))
        }
        Value::Map(entries) => {
            let mut messages = entries.iter().filter_map(|(key, entry)| Some((key, entry.as_message()?)));
            messages.try_for_each(|(key, entry)| check_message(entry, &|| format!("{}[{key:?}]", path()), depth))
        }
        _ => Ok(()),
    }
}

fn check_packed(message: &DynamicMessage, path: &dyn Fn() -> String) -> Result<(), BrokenConstraint> {
    let url = message.get_field_by_name("type_url");
    let value = message.get_field_by_name("value");
    let (Some(url), Some(value)) = (url.as_deref().and_then(Value::as_str), value.as_deref().and_then(Value::as_bytes))
    else {
        return Ok(());
    };
    let name = url.rsplit('/').next().unwrap_or_default();
    check_encoded(name, value).map_err(|broken| {
        let field = if broken.field.is_empty() { path() } else { format!("{}.{}", path(), broken.field) };
        BrokenConstraint { field, ..broken }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::envoy::cluster::Cluster;
    use crate::envoy::listener::Listener;
    use crate::json::from_json;

    fn broken<T: Message + Name + Default>(message: Value) -> String {
        let message: T = from_json(&message).expect("a message");
        check(&message).map_or_else(|broken| broken.to_string(), |()| String::new())
    }

    #[test]
    fn clusters_are_checked_by_the_annotations_of_their_fields() {
        for (cluster, expected) in [
            (json!({"name": "a", "connectTimeout": "1s"}), ""),
            (json!({"connectTimeout": "1s"}), "name: must have at least 1 character"),
            (json!({"name": "a", "connectTimeout": "0s"}), "connectTimeout: must be greater than 0s"),
            (
                json!({"name": "a", "outlierDetection": {"maxEjectionPercent": 101}}),
                "outlierDetection.maxEjectionPercent: must be at most 100",
            ),
            (
                json!({"name": "a", "healthChecks": [{"timeout": "1s", "interval": "1s", "unhealthyThreshold": 1, "healthyThreshold": 1}]}),
                "healthChecks[0]: one of httpHealthCheck, tcpHealthCheck, grpcHealthCheck, customHealthCheck is required",
            ),
            (
                json!({"name": "a", "healthChecks": [{"interval": "1s", "tcpHealthCheck": {}}]}),
                "healthChecks[0].timeout: is required",
            ),
        ] {
            assert_eq!(broken::<Cluster>(cluster.clone()), expected, "{cluster}");
        }
    }

    #[test]
    fn packed_messages_are_checked_as_well() {
        let filter = json!({"name": "tcp", "typedConfig": {
            "@type": "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
            "statPrefix": "", "cluster": "a",
        }});
        let listener = json!({"name": "a", "filterChains": [{"filters": [filter]}]});
        assert_eq!(
            broken::<Listener>(listener),
            "filterChains[0].filters[0].typedConfig.statPrefix: must have at least 1 character"
        );
    }
}
