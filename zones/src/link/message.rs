//! Converts between synced resources and the protobuf messages of the link.

use model::{Key, registry};
use serde_json::Value;
use wire::zone_link as proto;

use crate::flow::ResourceCopy;

/// The maximum size of a received resource in bytes. This is half of the largest transaction that a store accepts.
pub(crate) const RESOURCE_BYTES_MAX: usize = 3 * 1024 * 1024;
/// The maximum size of a sent resource in bytes. A larger resource could exceed the link's message size limit, which closes the
/// connection. The resource would be sent again after each reconnect, so the link would never recover.
const SENT_BYTES_MAX: usize = 2 * RESOURCE_BYTES_MAX;
/// The placeholder that is sent instead of the spec of a resource larger than `SENT_BYTES_MAX`. The placeholder is invalid JSON,
/// so receivers of all versions reject the resource.
const NOT_SENT: &str = "too long";

/// The maximum memory for the parsed JSON of a spec or status, in bytes.
const PARSED_BYTES_MAX: usize = 32 << 20;

/// Why a received resource cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnreadableResource {
    /// The kind is unknown, because the sender runs a different release.
    #[error("type {0:?} is unknown to the receiving control plane")]
    UnknownType(String),
    /// The message lacks the ID of the resource.
    #[error("the resource has no ID")]
    WithoutId,
    /// The content does not match the schema of the kind.
    #[error("{0}")]
    Malformed(String),
    /// The resource is too large; the value is its size in bytes.
    #[error("it has {0} bytes, but a copy has at most {RESOURCE_BYTES_MAX}")]
    TooLong(usize),
    /// The resource is so large that the sender sent only its name.
    #[error("it has more than {SENT_BYTES_MAX} bytes, but a copy has at most {RESOURCE_BYTES_MAX}")]
    NotSent,
}

/// The ID of a received resource, with its parsed copy or the reason why it cannot be read.
pub(crate) struct ReceivedResource {
    pub(crate) id: proto::ResourceId,
    pub(crate) copy: Result<ResourceCopy, UnreadableResource>,
}

pub(crate) fn id(key: &Key) -> proto::ResourceId {
    proto::ResourceId { r#type: key.kind.name.to_owned(), mesh: key.mesh.to_string(), name: key.name.to_string() }
}

pub(super) fn read_id(id: &proto::ResourceId) -> Result<Key, UnreadableResource> {
    let kind = registry::by_name(&id.r#type).ok_or_else(|| UnreadableResource::UnknownType(id.r#type.clone()))?;
    Ok(Key::new(kind, &id.mesh, &id.name))
}

pub(super) fn resource(copy: &ResourceCopy) -> proto::Resource {
    if size(copy) > SENT_BYTES_MAX {
        return proto::Resource { id: Some(id(&copy.key)), spec: NOT_SENT.to_owned(), ..proto::Resource::default() };
    }
    proto::Resource {
        id: Some(id(&copy.key)),
        labels: copy.labels.clone().into_iter().collect(),
        spec: copy.spec.json().to_owned(),
        status: copy.status.as_ref().map(|status| status.json().to_owned()),
    }
}

/// The overhead in bytes that [`size`] adds for each resource.
const OVERHEAD_BYTES: usize = 256;
/// The overhead in bytes that [`size`] adds for each label.
const LABEL_OVERHEAD_BYTES: usize = 16;

/// Estimates the bytes that a resource uses in a message or a transaction.
pub(super) fn size(ResourceCopy { key, labels, spec, status }: &ResourceCopy) -> usize {
    let labels: usize = labels.iter().map(|(label, value)| label.len() + value.len() + LABEL_OVERHEAD_BYTES).sum();
    let texts = spec.json().len() + status.as_ref().map_or(0, |status| status.json().len());
    key.mesh.len() + key.name.len() + labels + texts + OVERHEAD_BYTES
}

/// Estimates the bytes that a deletion uses in a message.
pub(super) fn size_of_id(id: &proto::ResourceId) -> usize {
    id.mesh.len() + id.name.len() + OVERHEAD_BYTES
}

/// Parses a resource into the type of its kind. The result is not validated yet.
pub(super) fn read(resource: proto::Resource) -> ReceivedResource {
    ReceivedResource { id: resource.id.clone().unwrap_or_default(), copy: read_resource(resource) }
}

/// Parses the JSON of a spec or a status. Fails if the parsed value would need too much memory.
pub(crate) fn read_json(text: &[u8]) -> Result<Value, UnreadableResource> {
    if model::parsed_json_len(text) > PARSED_BYTES_MAX {
        return Err(UnreadableResource::Malformed("it has too many fields and items".to_owned()));
    }
    serde_json::from_slice(text).map_err(|error| UnreadableResource::Malformed(error.to_string()))
}

fn read_resource(resource: proto::Resource) -> Result<ResourceCopy, UnreadableResource> {
    let key = read_id(resource.id.as_ref().ok_or(UnreadableResource::WithoutId)?)?;
    let malformed = |error: &dyn std::fmt::Display| UnreadableResource::Malformed(error.to_string());
    let json = |text: &str| read_json(text.as_bytes());
    if resource.spec == NOT_SENT {
        return Err(UnreadableResource::NotSent);
    }
    let codec = &key.kind.codec;
    let spec = (codec.decode)(json(&resource.spec)?).map_err(|error| malformed(&error))?;
    let status = resource.status.map(|status| (codec.decode_status)(json(&status)?).map_err(|error| malformed(&error)));
    Ok(ResourceCopy { labels: resource.labels.into_iter().collect(), spec, status: status.transpose()?, key })
}
