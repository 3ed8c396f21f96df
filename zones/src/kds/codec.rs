//! Encodes and decodes resources for KDS. Depending on the kind, a spec is sent as protobuf or as JSON.

use std::sync::LazyLock;

use envoy_types::pb::google::protobuf::Any;
use model::registry::{CONFIG, DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET, MESH, SECRET};
use model::{DefinedBy, Form, Key, Kind, Spec};
use prost::Message;
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage, MessageDescriptor};
use serde_json::Value;
use sha2::{Digest, Sha256};
use wire::kds::kuma_resource::Meta;
use wire::kds::{KumaResource, Resource as DiscoveryResource};

use crate::flow::ResourceCopy;
use crate::link::{RESOURCE_BYTES_MAX, ReceivedResource, UnreadableResource, id, read_json};

/// The prefix of a protobuf type URL, which is followed by the name of the message.
const DOMAIN: &str = "type.googleapis.com/";
const KUMA_RESOURCE: &str = "type.googleapis.com/kuma.mesh.v1alpha1.KumaResource";

/// Limits the work of decoding a DataplaneInsight, measured in buffer reads. Each protobuf field takes two or three reads, so the
/// limit allows a few thousand metadata values. The limit is low because nested values are slow to convert.
const INSIGHT_READS_MAX: usize = 1 << 14;

/// Kinds with specs in protobuf, and the names of their messages.
const MESSAGES: [(Kind, &str); 6] = [
    (CONFIG, "kuma.system.v1alpha1.Config"),
    (DATAPLANE, "kuma.mesh.v1alpha1.Dataplane"),
    (DATAPLANE_INSIGHT, "kuma.mesh.v1alpha1.DataplaneInsight"),
    (GLOBAL_SECRET, "kuma.system.v1alpha1.Secret"),
    (MESH, "kuma.mesh.v1alpha1.Mesh"),
    (SECRET, "kuma.system.v1alpha1.Secret"),
];

#[allow(clippy::expect_used, reason = "the embedded bytes are the same in every process; tests read them")]
static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(wire::kds::RESOURCES).expect("the embedded descriptors are valid"));

/// Why a resource cannot be encoded or decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum CodecError {
    /// KDS does not carry this kind, because each control plane computes such resources locally.
    #[error("{0} is not exchanged")]
    NotExchanged(Kind),
    /// An `Any` message has an unexpected type.
    #[error("expected {expected}, got {found:?}")]
    OtherType {
        /// URL of the expected type.
        expected: String,
        /// URL in the message.
        found: String,
    },
    /// The bytes or the JSON do not match the type.
    #[error("{0}")]
    Malformed(String),
}

fn malformed(error: impl std::fmt::Display) -> CodecError {
    CodecError::Malformed(error.to_string())
}

/// Whether KDS can carry resources of this kind. Only kinds that also exist in Kuma qualify.
pub(super) fn is_exchanged(kind: Kind) -> bool {
    kind.defined_by == DefinedBy::Kuma && (kind.form == Form::Spec || message(kind).is_some())
}

/// The descriptor of the protobuf message for this kind's spec; `None` if the kind has none.
fn message(kind: Kind) -> Option<MessageDescriptor> {
    let (_, name) = MESSAGES.iter().find(|(of, _)| *of == kind)?;
    POOL.get_message_by_name(name)
}

/// Encodes a copy as a resource of a KDS response.
pub(super) fn encode(copy: &ResourceCopy) -> Result<DiscoveryResource, CodecError> {
    let ResourceCopy { key, labels, spec, status } = copy;
    let meta = Meta {
        name: key.name.to_string(),
        mesh: key.mesh.to_string(),
        version: String::new(),
        labels: labels.clone().into_iter().collect(),
    };
    let resource =
        KumaResource { meta: Some(meta), spec: Some(encode_spec(key.kind, spec)?), status: status.as_ref().map(json) };
    Ok(DiscoveryResource {
        name: name(key),
        version: version(copy),
        resource: Some(Any { type_url: KUMA_RESOURCE.to_owned(), value: resource.encode_to_vec() }),
    })
}

fn encode_spec(kind: Kind, spec: &Spec) -> Result<Any, CodecError> {
    if kind.form == Form::Spec {
        return Ok(json(spec));
    }
    let message = message(kind).ok_or(CodecError::NotExchanged(kind))?;
    let type_url = format!("{DOMAIN}{}", message.full_name());
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let mut text = serde_json::Deserializer::from_str(spec.json());
    let message = DynamicMessage::deserialize_with_options(message, &mut text, &options).map_err(malformed)?;
    Ok(Any { type_url, value: message.encode_to_vec() })
}

fn json(spec: &Spec) -> Any {
    Any { type_url: String::new(), value: spec.json().as_bytes().to_vec() }
}

/// Computes the version of a resource as a hash of its content. The encoded bytes cannot be hashed instead, because protobuf
/// maps have no fixed order.
fn version(copy: &ResourceCopy) -> String {
    let mut hash = Sha256::new();
    let mut add = |text: &str| {
        hash.update(text.len().to_be_bytes());
        hash.update(text);
    };
    add(&copy.key.mesh);
    add(&copy.key.name);
    add(copy.spec.json());
    add(copy.status.as_ref().map_or("", Spec::json));
    for (label, value) in &copy.labels {
        add(label);
        add(value);
    }
    format!("{:x}", hash.finalize())
}

/// Decodes a resource. If only the spec or status is invalid or too large, the result is `Ok`, and contains the resource's ID
/// together with the error.
pub(super) fn decode(kind: Kind, resource: &[u8]) -> Result<ReceivedResource, CodecError> {
    let resource = DiscoveryResource::decode(resource).map_err(malformed)?;
    let packed = resource.resource.unwrap_or_default();
    if packed.value.len() > RESOURCE_BYTES_MAX {
        let id = id(&key(kind, &resource.name));
        return Ok(ReceivedResource { id, copy: Err(UnreadableResource::TooLong(packed.value.len())) });
    }
    if packed.type_url != KUMA_RESOURCE {
        return Err(CodecError::OtherType { expected: KUMA_RESOURCE.to_owned(), found: packed.type_url });
    }
    let KumaResource { meta, spec, status } =
        wire::decode_bounded(KumaResource::default(), &packed.value).map_err(malformed)?;
    let Meta { name, mesh, labels, .. } = meta.unwrap_or_default();
    let key = Key::new(kind, &mesh, &name);
    let read = || -> Result<ResourceCopy, CodecError> {
        let spec = (kind.codec.decode)(decode_spec(kind, &spec.unwrap_or_default())?).map_err(malformed)?;
        let status = status.filter(|_| kind.has_status).map(|status| {
            let status = read_json(&status.value).map_err(malformed)?;
            (kind.codec.decode_status)(status).map_err(malformed)
        });
        Ok(ResourceCopy { key: key.clone(), labels: labels.into_iter().collect(), spec, status: status.transpose()? })
    };
    let copy = read().map_err(|error| UnreadableResource::Malformed(error.to_string()));
    Ok(ReceivedResource { id: id(&key), copy })
}

fn decode_spec(kind: Kind, spec: &Any) -> Result<Value, CodecError> {
    if kind.form == Form::Spec {
        return read_json(&spec.value).map_err(malformed);
    }
    let message = message(kind).ok_or(CodecError::NotExchanged(kind))?;
    let expected = format!("{DOMAIN}{}", message.full_name());
    if spec.type_url != expected {
        return Err(CodecError::OtherType { expected, found: spec.type_url.clone() });
    }
    let message = if kind == DATAPLANE_INSIGHT {
        wire::decode_within(DynamicMessage::new(message), &spec.value, INSIGHT_READS_MAX)
    } else {
        wire::decode_bounded(DynamicMessage::new(message), &spec.value)
    };
    let mut json = serde_json::to_value(message.map_err(malformed)?).map_err(malformed)?;
    xds::json::shorten_numbers(&mut json);
    Ok(json)
}

/// The name of a resource on the stream: unique within its kind.
pub(super) fn name(key: &Key) -> String {
    format!("{}.{}", key.name, key.mesh)
}

/// Parses a name that [`name`] has produced.
pub(super) fn key(kind: Kind, name: &str) -> Key {
    let (name, mesh) = name.rsplit_once('.').unwrap_or((name, ""));
    Key::new(kind, mesh, name)
}
