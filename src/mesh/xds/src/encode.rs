//! Encodes messages canonically: equal content gives equal bytes and an equal hash, in every process.

mod canonical;
mod tables;
mod template;

use std::sync::Arc;

use bytes::Bytes;
use prost::{Message, Name};

pub use canonical::canonicalize;

use crate::envoy::cluster::Cluster;
use crate::envoy::listener::{FilterChain, Listener};
use crate::proxy_config::{ContentHash, EncodedResource, ResourceType};

/// Encodes one resource. A listener, and a part of one, may have placeholders for the values of proxies.
pub fn encode<T: Message + Name>(ty: ResourceType, name: &str, message: &T) -> EncodedResource {
    let bytes = canonical(message);
    let hash = hash(ty, &bytes);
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
        Self { hash: hash(ty, &bytes), bytes: bytes.into() }
    }

    /// The resource with these fields, which it must not have yet.
    pub(crate) fn complete(&self, shared: &EncodedResource) -> EncodedResource {
        let hash = self.hash.with_content(shared.hash);
        let body = shared.body.with_fields(self.bytes.clone());
        EncodedResource { ty: shared.ty, name: Arc::clone(&shared.name), hash, body }
    }
}

/// Splits an encoded message into the top-level fields with the wanted numbers, and the others.
pub(crate) fn partition_fields(message: &[u8], is_wanted: impl Fn(u32) -> bool) -> (Vec<u8>, Vec<u8>) {
    let mut wanted = Vec::new();
    let mut others = Vec::new();
    for field in canonical::fields(message) {
        let side = if is_wanted(field.number) { &mut wanted } else { &mut others };
        side.extend_from_slice(&message[field.start..field.end]);
    }
    (wanted, others)
}

/// Number of the field `address` of a listener.
const LISTENER_ADDRESS: u32 = 2;
/// Numbers of its fields `filter_chains`, `default_filter_chain` and `filter_chain_matcher`.
const LISTENER_CHAINS: [u32; 3] = [3, 25, 32];

/// An encoded listener with one empty filter chain instead of its own. These can be large, so they are not decoded.
pub(crate) fn without_filters(listener: &[u8]) -> Vec<u8> {
    let (_, others) = partition_fields(listener, |number| LISTENER_CHAINS.contains(&number));
    let empty_chain = Listener { filter_chains: vec![FilterChain::default()], ..Listener::default() };
    [others, empty_chain.encode_to_vec()].concat()
}

/// The encoded address of an encoded listener.
fn listener_address(body: &[u8]) -> &[u8] {
    canonical::outermost(body, LISTENER_ADDRESS)
}

/// Whether an encoded cluster has health checks.
pub(crate) fn has_health_checks(cluster: &[u8]) -> bool {
    const HEALTH_CHECKS: u32 = 8;
    !canonical::outermost(cluster, HEALTH_CHECKS).is_empty()
}

/// Whether an encoded cluster chooses endpoints or transport sockets by the labels of endpoints.
pub fn selects_by_labels(cluster: &[u8]) -> bool {
    /// `lb_subset_config`, `load_balancing_policy`, `transport_socket_matches`, `transport_socket_matcher`.
    const FIELDS: [u32; 4] = [22, 41, 43, 59];
    canonical::fields(cluster).any(|field| FIELDS.contains(&field.number))
}

/// The hash of a resource in its canonical encoding.
pub(crate) fn hash(ty: ResourceType, body: &[u8]) -> ContentHash {
    match ty {
        ResourceType::Listener => ContentHash::for_listener(body, listener_address(body)),
        _ => ContentHash::from_content(body),
    }
}

#[cfg(test)]
mod tests;
