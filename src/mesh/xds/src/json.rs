//! Converts Envoy's messages to JSON and back, including packed messages.
//!
//! The descriptors of Envoy's API are embedded. `examples/descriptors.rs` generates `descriptors/envoy.bin`.

mod diff;
mod normalize;
mod tolerant;

use std::sync::LazyLock;

use prost::{Message, Name};
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::Value;

pub use diff::{DiffOp, OpKind, diff, diff_at};

pub(crate) static DESCRIPTORS: &[u8] = include_bytes!("../descriptors/envoy.bin");

#[allow(clippy::expect_used, reason = "the embedded bytes are the same in every process; a test decodes them")]
static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(DESCRIPTORS).expect("the embedded descriptors are valid"));

/// Why a message cannot be converted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// The type is not part of Envoy's API.
    #[error("unknown message type {0}")]
    UnknownType(String),
    /// The bytes do not match the type, or contain a packed message of an unknown type.
    #[error("{0}")]
    Malformed(String),
}

/// All message types of Envoy's API.
pub fn descriptors() -> &'static DescriptorPool {
    &POOL
}

pub(crate) fn descriptor(full_name: &str) -> Result<MessageDescriptor, JsonError> {
    POOL.get_message_by_name(full_name).ok_or_else(|| JsonError::UnknownType(full_name.to_owned()))
}

/// The JSON of a message. Packed messages of unknown types are shown in base64.
///
/// # Errors
/// When the type of the message is unknown.
pub fn to_json<T: Message + Name>(message: &T) -> Result<Value, JsonError> {
    bytes_to_json(&T::full_name(), &message.encode_to_vec())
}

/// The JSON of an encoded message of the type `full_name`, such as `envoy.config.cluster.v3.Cluster`.
///
/// # Errors
/// When the type is unknown or the bytes do not match it.
pub fn bytes_to_json(full_name: &str, bytes: &[u8]) -> Result<Value, JsonError> {
    let malformed = |error: String| JsonError::Malformed(error);
    let mut dynamic = DynamicMessage::decode(descriptor(full_name)?, bytes).map_err(|e| malformed(e.to_string()))?;
    let show = |dynamic: &DynamicMessage| {
        dynamic.serialize_with_options(serde_json::value::Serializer, &SerializeOptions::new())
    };
    let mut json = match show(&dynamic) {
        Ok(json) => json,
        Err(_) => {
            tolerant::replace_unknown(&mut dynamic);
            let mut json = show(&dynamic).map_err(|e| malformed(e.to_string()))?;
            tolerant::restore_unknown(&mut json);
            json
        }
    };
    shorten_numbers(&mut json);
    Ok(json)
}

/// Writes floating-point numbers without a fraction as Go does: `20`, not `20.0`.
pub fn shorten_numbers(json: &mut Value) {
    match json {
        Value::Number(number) if number.is_f64() => {
            #[allow(clippy::cast_possible_truncation, reason = "within the range in which doubles are exact")]
            let whole = number.as_f64().filter(|n| n.fract() == 0.0 && n.abs() < 9.0e15).map(|n| n as i64);
            if let Some(whole) = whole {
                *json = Value::from(whole);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(shorten_numbers),
        Value::Object(fields) => fields.values_mut().for_each(shorten_numbers),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Reads a message from JSON. It accepts the spellings that Envoy or Kuma accept, such as snake_case and `3h`.
///
/// # Errors
/// When a field or `@type` is unknown, or a value has the wrong type.
pub fn from_json<T: Message + Name + Default>(json: &Value) -> Result<T, JsonError> {
    let malformed = |error: String| JsonError::Malformed(error);
    if let Some(url) = type_with_leading_dot(json) {
        return Err(malformed(format!("@type {url:.200}: expected the name of a message without a dot before it")));
    }
    let descriptor = descriptor(&T::full_name())?;
    let dynamic = DynamicMessage::deserialize(descriptor.clone(), json).or_else(|_| {
        let mut json = json.clone();
        normalize::message(&descriptor, &mut json).map_err(|e| malformed(e.to_string()))?;
        DynamicMessage::deserialize(descriptor, json).map_err(|e| malformed(e.to_string()))
    })?;
    dynamic.transcode_to().map_err(|e| malformed(e.to_string()))
}

/// Our library finds such a type and Envoy does not. Envoy keeps what it rejects, and then cannot dump its configuration.
fn type_with_leading_dot(json: &Value) -> Option<&str> {
    match json {
        Value::Object(fields) => {
            let own = fields.get("@type").and_then(Value::as_str).filter(|url| url.contains("/."));
            own.or_else(|| fields.values().find_map(type_with_leading_dot))
        }
        Value::Array(items) => items.iter().find_map(type_with_leading_dot),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envoy::cluster::Cluster;
    use crate::generators::envoy_builders::{http_options, static_cluster};
    use crate::protocol::Protocol;
    use crate::resource_set::{ClusterResource, Origin};

    fn cluster() -> Cluster {
        let message = static_cluster("a", 5, crate::envoy::socket_address("10.0.0.1", 80));
        let mut cluster = ClusterResource::new(Origin::Inbound, message);
        cluster.http_options = http_options(Protocol::Http);
        cluster.pack()
    }

    #[test]
    fn packed_messages_are_unfolded_and_read_back() {
        let json = to_json(&cluster()).expect("known types");
        let options = &json["typedExtensionProtocolOptions"]["envoy.extensions.upstreams.http.v3.HttpProtocolOptions"];
        assert_eq!(options["@type"], "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions");
        assert_eq!(json["connectTimeout"], "5s");
        assert_eq!(from_json::<Cluster>(&json), Ok(cluster()));
    }

    #[test]
    fn a_type_is_spelled_as_envoy_reads_it() {
        let text = to_json(&cluster()).expect("known types").to_string().replace(".com/envoy", ".com/.envoy");
        let refused = from_json::<Cluster>(&serde_json::from_str(&text).expect("JSON")).expect_err("a leading dot");
        assert!(refused.to_string().contains("without a dot"), "{refused}");
    }

    #[test]
    fn whole_numbers_have_no_fraction() {
        let half = crate::envoy::types::Percent { value: 0.5 };
        let whole = crate::envoy::types::Percent { value: 20.0 };
        let text = |percent| to_json(percent).expect("a known type").to_string();
        assert_eq!((text(&half), text(&whole)), (r#"{"value":0.5}"#.to_owned(), r#"{"value":20}"#.to_owned()));
    }

    #[test]
    fn packed_messages_of_unknown_types_are_shown_in_base64() {
        let mut cluster = cluster();
        let unknown = crate::envoy::Any { type_url: "type.googleapis.com/a.B".to_owned(), value: vec![1, 2, 3] };
        cluster.typed_extension_protocol_options.insert("x".to_owned(), unknown);
        let json = to_json(&cluster).expect("shown");
        let options = &json["typedExtensionProtocolOptions"];
        assert_eq!(options["x"], serde_json::json!({"@type": "type.googleapis.com/a.B", "value": "AQID"}));
        assert!(options[crate::resource_set::HTTP_OPTIONS]["explicitHttpConfig"].is_object());
    }

    #[test]
    fn json_of_another_shape_is_refused() {
        let unknown = serde_json::json!({"name": "a", "colour": "red"});
        assert!(matches!(from_json::<Cluster>(&unknown), Err(JsonError::Malformed(_))));
    }
}
