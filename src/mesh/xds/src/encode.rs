//! Encodes messages canonically: equal content gives equal bytes and an equal hash, in every process.

mod canonical;
mod tables;
mod template;

use std::ops::Range;
use std::sync::Arc;

use prost::{Message, Name};

pub use canonical::canonicalize;
pub use template::{OwnFields, Template};

use crate::envoy::listener::{FilterChain, Listener};
use crate::proxy_config::{ContentHash, EncodedResource, ResourceType};

/// Encodes one resource.
pub fn encode<T: Message + Name>(ty: ResourceType, name: &str, message: &T) -> EncodedResource {
    let mut body = message.encode_to_vec();
    canonicalize(&T::full_name(), &mut body);
    EncodedResource { ty, name: Arc::from(name), hash: hash(ty, &body), body: body.into() }
}

/// Number of the field `address` of a listener.
const LISTENER_ADDRESS: u32 = 2;
/// Numbers of its fields `filter_chains`, `default_filter_chain` and `filter_chain_matcher`.
const LISTENER_CHAINS: [u32; 3] = [3, 25, 32];

/// An encoded listener with one empty filter chain instead of its own. These can be large, so they are not decoded.
pub(crate) fn without_filters(listener: &[u8]) -> Vec<u8> {
    let others = canonical::fields(listener).filter(|field| !LISTENER_CHAINS.contains(&field.number));
    let others: Vec<_> = others.map(|field| &listener[field.start..field.end]).collect();
    let empty_chain = Listener { filter_chains: vec![FilterChain::default()], ..Listener::default() };
    template::in_order(&others.concat(), &empty_chain.encode_to_vec())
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

/// Where the routes of an encoded listener are: its largest virtual host. Without HTTP it is some other field, or `None`.
pub(crate) fn listener_routes(body: &[u8]) -> Option<Range<usize>> {
    /// `filter_chains`, `filters`, `typed_config`, `value`, `route_config`, `virtual_hosts`.
    const PATH: [u32; 6] = [3, 3, 4, 2, 4, 2];
    PATH.into_iter().try_fold(0..body.len(), |outer, number| {
        let named = canonical::fields(&body[outer.clone()]).filter(|field| field.number == number);
        named.map(|field| outer.start + field.payload..outer.start + field.end).max_by_key(Range::len)
    })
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
