//! Encodes messages canonically: equal content gives equal bytes and an equal hash, in every process.

mod canonical;
pub(crate) mod envoy_size;
mod tables;
mod template;

use std::sync::Arc;

use prost::{Message, Name};

pub use canonical::canonicalize;
pub use template::{OwnFields, Template};

use crate::proxy_config::{ContentHash, EncodedResource, ResourceType};

/// Encodes one resource.
pub fn encode<T: Message + Name>(ty: ResourceType, name: &str, message: &T) -> EncodedResource {
    let mut body = message.encode_to_vec();
    let full_name = T::full_name();
    canonicalize(&full_name, &mut body);
    let envoy_bytes = envoy_size::of_resource(ty, &full_name, &body);
    EncodedResource { ty, name: Arc::from(name), hash: hash(ty, &body), body: body.into(), envoy_bytes }
}

/// Number of the field `address` of a listener.
const LISTENER_ADDRESS: u32 = 2;

/// The encoded address of an encoded listener.
pub(crate) fn listener_address(body: &[u8]) -> &[u8] {
    canonical::outermost(body, LISTENER_ADDRESS)
}

/// The hash of a resource in its canonical encoding.
pub(crate) fn hash(ty: ResourceType, body: &[u8]) -> ContentHash {
    match ty {
        ResourceType::Listener => ContentHash::of_listener(body, listener_address(body)),
        _ => ContentHash::of(body),
    }
}

#[cfg(test)]
mod tests;
