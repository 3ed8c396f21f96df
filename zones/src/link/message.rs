//! Resources as messages.

use model::{Key, registry};
use serde_json::Value;
use wire::zone_link as proto;

use crate::flow::ResourceCopy;

/// The longest resource, in bytes: a transaction of a store takes no more than twice as much.
pub(crate) const RESOURCE_BYTES_MAX: usize = 3 * 1024 * 1024;
/// A longer one is not sent: its message could be too long for the link, and would end each new connection.
const SENT_BYTES_MAX: usize = 2 * RESOURCE_BYTES_MAX;
/// What is sent in place of its spec. This is no JSON, so receivers of all versions refuse the resource.
const NOT_SENT: &str = "too long";

/// The most memory for its parsed JSON, in bytes.
const PARSED_BYTES_MAX: usize = 32 << 20;

/// A message that names no resource of this release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnreadableResource {
    /// The peer is newer, or older.
    #[error("type {0:?} is not known here")]
    UnknownType(String),
    /// A field that must be there is not.
    #[error("a resource without an id")]
    WithoutId,
    /// Not what the type demands.
    #[error("{0}")]
    Malformed(String),
    /// It has so many bytes.
    #[error("it has {0} bytes, a copy has at most {RESOURCE_BYTES_MAX}")]
    TooLong(usize),
    /// It is so long that only its name was sent.
    #[error("it has more than {SENT_BYTES_MAX} bytes, a copy has at most {RESOURCE_BYTES_MAX}")]
    NotSent,
}

/// A resource as it came, or why it cannot be read.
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

/// What is added to the length of texts, for everything around them: for a resource, and for a label.
const OVERHEAD_BYTES: usize = 256;
const LABEL_OVERHEAD_BYTES: usize = 16;

/// About how many bytes a resource takes in a message or a transaction.
pub(super) fn size(ResourceCopy { key, labels, spec, status }: &ResourceCopy) -> usize {
    let labels: usize = labels.iter().map(|(label, value)| label.len() + value.len() + LABEL_OVERHEAD_BYTES).sum();
    let texts = spec.json().len() + status.as_ref().map_or(0, |status| status.json().len());
    key.mesh.len() + key.name.len() + labels + texts + OVERHEAD_BYTES
}

/// About how many bytes a message with this deletion has.
pub(super) fn size_of_id(id: &proto::ResourceId) -> usize {
    id.mesh.len() + id.name.len() + OVERHEAD_BYTES
}

/// Reads a resource. It has the shape of its type, but its rules are not checked yet.
pub(super) fn read(resource: proto::Resource) -> ReceivedResource {
    ReceivedResource { id: resource.id.clone().unwrap_or_default(), copy: read_resource(resource) }
}

/// Reads a spec or a status, unless that needs too much memory.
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
