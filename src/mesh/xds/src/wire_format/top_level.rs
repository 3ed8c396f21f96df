//! Reads and removes top-level fields of encoded listeners and clusters.

use prost::Message;

use super::canonical;
use crate::envoy::listener::{FilterChain, Listener};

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

/// Numbers of the fields `filter_chains`, `default_filter_chain` and `filter_chain_matcher` of a listener.
const LISTENER_CHAINS: [u32; 3] = [3, 25, 32];

/// An encoded listener with one empty filter chain instead of its own. These can be large, so they are not decoded.
pub(crate) fn without_filters(listener: &[u8]) -> Vec<u8> {
    let (_, others) = partition_fields(listener, |number| LISTENER_CHAINS.contains(&number));
    let empty_chain = Listener { filter_chains: vec![FilterChain::default()], ..Listener::default() };
    [others, empty_chain.encode_to_vec()].concat()
}

/// The encoded address of an encoded listener.
pub(crate) fn listener_address(body: &[u8]) -> &[u8] {
    canonical::outermost(body, LISTENER_ADDRESS)
}

/// Whether an encoded cluster has health checks.
pub(crate) fn has_health_checks(cluster: &[u8]) -> bool {
    const HEALTH_CHECKS: u32 = 8;
    !canonical::outermost(cluster, HEALTH_CHECKS).is_empty()
}

/// Whether an encoded cluster chooses endpoints or transport sockets by the labels of endpoints.
pub(crate) fn selects_by_labels(cluster: &[u8]) -> bool {
    /// `lb_subset_config`, `load_balancing_policy`, `transport_socket_matches`, `transport_socket_matcher`.
    const FIELDS: [u32; 4] = [22, 41, 43, 59];
    canonical::fields(cluster).any(|field| FIELDS.contains(&field.number))
}
