//! Encodes messages canonically: equal content gives equal bytes and an equal hash, in every process.

mod canonical;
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
    canonicalize(&T::full_name(), &mut body);
    EncodedResource { ty, name: Arc::from(name), hash: hash(ty, &body), body: body.into() }
}

/// Number of the field `address` of a listener.
const LISTENER_ADDRESS: u32 = 2;

/// The hash of a resource in its canonical encoding.
fn hash(ty: ResourceType, body: &[u8]) -> ContentHash {
    match ty {
        ResourceType::Listener => ContentHash::of_listener(body, canonical::outermost(body, LISTENER_ADDRESS)),
        _ => ContentHash::of(body),
    }
}

#[cfg(test)]
mod tests;
