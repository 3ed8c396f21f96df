//! Encodes messages canonically: equal content gives equal bytes and an equal hash, in every process.

mod grants;
mod template;

use std::sync::Arc;

use bytes::Bytes;
use prost::{Message, Name};

pub(crate) use self::grants::{encode_grants, extend_grants};
use crate::envoy::cluster::Cluster;
use crate::envoy::listener::Listener;
use crate::proxy_config::{ContentHash, EncodedResource, ResourceType};
use crate::wire_format::canonical::canonicalize;

/// Encodes one resource. A listener, and a part of one, may have placeholders for the values of proxies.
pub fn encode<T: Message + Name>(ty: ResourceType, name: &str, message: &T) -> EncodedResource {
    let bytes = canonical(message);
    let hash = ContentHash::for_resource(ty, &bytes);
    let body = if ty.is_part_of_listeners() { template::compile(&T::full_name(), bytes) } else { bytes.into() };
    EncodedResource { ty, name: Arc::from(name), hash, body }
}

/// The bytes of a message.
pub(crate) fn canonical<T: Message + Name>(message: &T) -> Vec<u8> {
    let mut bytes = message.encode_to_vec();
    canonicalize(&T::full_name(), &mut bytes);
    bytes
}

/// The encoded top-level fields that one proxy adds to a shared resource.
#[derive(Clone, Debug)]
pub(crate) struct OwnFields {
    bytes: Bytes,
    hash: ContentHash,
}

impl OwnFields {
    /// They must include the address.
    pub(crate) fn from_listener(own: &Listener) -> Self {
        Self::new(ResourceType::Listener, canonical(own))
    }

    pub(crate) fn from_cluster(own: &Cluster) -> Self {
        Self::new(ResourceType::Cluster, canonical(own))
    }

    fn new(ty: ResourceType, bytes: Vec<u8>) -> Self {
        Self { hash: ContentHash::for_resource(ty, &bytes), bytes: bytes.into() }
    }

    /// The resource with these fields, which it must not have yet.
    pub(crate) fn complete(&self, shared: &EncodedResource) -> EncodedResource {
        let hash = self.hash.with_content(shared.hash);
        let body = shared.body.with_fields(self.bytes.clone());
        EncodedResource { ty: shared.ty, name: Arc::clone(&shared.name), hash, body }
    }
}

#[cfg(test)]
mod tests;
