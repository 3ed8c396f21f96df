//! Converts Envoy's protobuf requests into the session's `DeltaRequest`s, and protobuf `Struct`s into JSON.

use std::sync::Arc;

use envoy_types::pb::google::protobuf::{Struct, Value, value::Kind};
use prost::Message;
use wire::{BadMessage, decode_within};
use xds::bootstrap::MetadataError;
use xds::session::{DeltaRequest, Nonce};
use xds::{ContentHash, ResourceType};

/// Maximum size of node metadata, in bytes: the largest inline Dataplane plus 64 KiB. The metadata is stored in the insight.
const METADATA_LEN_MAX: usize = 320 << 10;
/// Maximum memory that the metadata may need as parsed JSON, in bytes.
const METADATA_PARSED_MAX: usize = 512 << 10;
/// Limits the number of metadata fields during decoding, by counting the decoder's reads from its input buffer. Metadata that
/// needs more reads would exceed [`METADATA_PARSED_MAX`] anyway.
const METADATA_READS_MAX: usize = METADATA_PARSED_MAX / 8;

/// The fields of `DeltaDiscoveryRequest` that the control plane uses. Other fields are skipped to save memory: in a
/// repeated message field, such as the extensions of a node, two bytes on the wire can decode into hundreds of bytes.
#[derive(Message)]
pub(crate) struct WireRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) node: Option<WireNode>,
    #[prost(string, tag = "2")]
    type_url: String,
    #[prost(string, repeated, tag = "3")]
    resource_names_subscribe: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    resource_names_unsubscribe: Vec<String>,
    /// A protobuf map field, decoded in its wire form as a list of entries. This way the entries are sorted only once, when
    /// [`delta_request`] builds the map.
    #[prost(message, repeated, tag = "5")]
    initial_resource_versions: Vec<WireVersion>,
    #[prost(string, tag = "6")]
    response_nonce: String,
    #[prost(message, optional, tag = "7")]
    error_detail: Option<WireStatus>,
    /// An extension to Envoy's message: the progress report that an ingress replica sends, as JSON.
    #[prost(bytes = "vec", tag = "1000")]
    pub(crate) replica_report: Vec<u8>,
    /// An extension to Envoy's message: a report of call statistics, see [`call_stats::ReportEnvelope`]. The report is
    /// decoded only after the proxy was admitted.
    #[prost(bytes = "vec", optional, tag = "1001")]
    pub(crate) call_report: Option<Vec<u8>>,
}

#[derive(Message)]
struct WireVersion {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    version: String,
}

/// The fields of Envoy's `Node` that the control plane uses.
#[derive(Clone, Message)]
pub(crate) struct WireNode {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    /// An encoded `Struct`.
    #[prost(bytes = "vec", optional, tag = "3")]
    metadata: Option<Vec<u8>>,
}

/// The field of `google.rpc.Status` that the control plane uses.
#[derive(Message)]
struct WireStatus {
    #[prost(string, tag = "2")]
    message: String,
}

impl WireRequest {
    pub(crate) fn for_replica(node: Option<WireNode>, replica_report: Vec<u8>) -> Self {
        Self { node, replica_report, ..Self::default() }
    }

    /// Whether the proxy has resources from an earlier stream.
    pub(crate) fn has_initial_versions(&self) -> bool {
        !self.initial_resource_versions.is_empty()
    }

    /// The node metadata as JSON.
    ///
    /// # Errors
    /// The metadata is too large, or is not a protobuf `Struct`.
    pub(crate) fn metadata(&self) -> Result<Option<serde_json::Map<String, serde_json::Value>>, MetadataError> {
        self.node.as_ref().map_or(Ok(None), WireNode::json)
    }
}

impl WireNode {
    /// The node metadata as JSON.
    ///
    /// # Errors
    /// The metadata is too large, or is not a protobuf `Struct`.
    pub(crate) fn json(&self) -> Result<Option<serde_json::Map<String, serde_json::Value>>, MetadataError> {
        let Some(encoded) = self.metadata.as_deref() else { return Ok(None) };
        let invalid = |why| MetadataError::Shape { field: "as a whole", why };
        let too_many =
            || invalid(format!("expected fewer fields and items: they need more than {METADATA_PARSED_MAX} bytes"));
        if encoded.len() > METADATA_LEN_MAX {
            return Err(invalid(format!("expected at most {METADATA_LEN_MAX} bytes, got {}", encoded.len())));
        }
        let decoded = decode_within(Struct::default(), encoded, METADATA_READS_MAX).map_err(|error| match error {
            BadMessage::TooManyFields => too_many(),
            BadMessage::Malformed(error) => invalid(error.to_string()),
        })?;
        let metadata = json_object(&decoded);
        let text = serde_json::to_vec(&metadata).map_err(|error| invalid(error.to_string()))?;
        if model::parsed_json_len(&text) > METADATA_PARSED_MAX {
            return Err(too_many());
        }
        Ok(Some(metadata))
    }
}

/// Converts a decoded request into a `DeltaRequest`; `None` if the control plane does not serve the requested resource type.
pub(crate) fn delta_request(request: WireRequest) -> Option<DeltaRequest> {
    let ty = ResourceType::from_type_url(&request.type_url)?;
    let versions = request.initial_resource_versions.into_iter();
    Some(DeltaRequest {
        ty,
        subscribe: request.resource_names_subscribe.into_iter().map(Arc::from).collect(),
        unsubscribe: request.resource_names_unsubscribe.into_iter().map(Arc::from).collect(),
        initial_versions: versions.map(|entry| (entry.name.into(), parse_version(&entry.version))).collect(),
        nonce: (!request.response_nonce.is_empty())
            .then(|| Nonce::parse(&request.response_nonce).unwrap_or(Nonce(u64::MAX))),
        error: request.error_detail.map(|status| status.message),
    })
}

/// Parses a resource version into its hash; `None` if the version does not have this control plane's format.
fn parse_version(version: &str) -> Option<ContentHash> {
    let is_ours = version.len() == 16 && version.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
    is_ours.then(|| u64::from_str_radix(version, 16).ok().map(ContentHash)).flatten()
}

/// Maximum nesting depth of node metadata.
const DEPTH_MAX: usize = 32;

/// Converts a protobuf `Struct` into a JSON object. Values nested deeper than `DEPTH_MAX` become `null`.
fn json_object(message: &Struct) -> serde_json::Map<String, serde_json::Value> {
    object(message, DEPTH_MAX)
}

fn object(message: &Struct, depth: usize) -> serde_json::Map<String, serde_json::Value> {
    message.fields.iter().map(|(name, field)| (name.clone(), json_value(field, depth))).collect()
}

fn json_value(field: &Value, depth: usize) -> serde_json::Value {
    let Some(depth) = depth.checked_sub(1) else { return serde_json::Value::Null };
    match &field.kind {
        None | Some(Kind::NullValue(_)) => serde_json::Value::Null,
        Some(Kind::BoolValue(value)) => (*value).into(),
        Some(Kind::NumberValue(value)) => json_number(*value),
        Some(Kind::StringValue(value)) => value.clone().into(),
        Some(Kind::ListValue(list)) => list.values.iter().map(|value| json_value(value, depth)).collect(),
        Some(Kind::StructValue(inner)) => object(inner, depth).into(),
    }
}

/// Converts a number to JSON. Whole numbers become integers, as in protobuf's JSON mapping.
fn json_number(value: f64) -> serde_json::Value {
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    if value.fract() == 0.0 && value.abs() <= EXACT_MAX {
        (value as i64).into()
    } else {
        serde_json::Number::from_f64(value).map_or(serde_json::Value::Null, serde_json::Value::Number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_versions_are_recognised() {
        let hash = ContentHash(0x00ab_cdef_0123_4567);
        assert_eq!(parse_version(&hash.to_string()), Some(hash));
        for foreign in ["", "1", "00ABCDEF01234567", "+0abcdef01234567", "00abcdef0123456789"] {
            assert_eq!(parse_version(foreign), None, "{foreign}");
        }
    }

    #[test]
    fn nonce_that_is_no_number_answers_nothing_that_was_sent() {
        let request = WireRequest {
            type_url: ResourceType::Cluster.type_url().to_owned(),
            response_nonce: "mine".to_owned(),
            ..WireRequest::default()
        };
        assert_eq!(delta_request(request).unwrap().nonce, Some(Nonce(u64::MAX)));
    }

    #[test]
    fn type_that_is_not_served_has_no_request() {
        assert_eq!(delta_request(WireRequest::default()), None);
    }

    #[test]
    fn short_metadata_that_needs_much_memory_is_refused() {
        for (count, is_taken) in [(100, true), (2000, false)] {
            let object = |name: u32| (name.to_string(), Value { kind: Some(Kind::StructValue(Struct::default())) });
            let metadata = Some(Struct { fields: (0..count).map(object).collect() }.encode_to_vec());
            let request =
                WireRequest { node: Some(WireNode { id: String::new(), metadata }), ..WireRequest::default() };
            assert_eq!(request.metadata().is_ok(), is_taken);
        }
    }
}
