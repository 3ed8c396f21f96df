//! The encoded resources that proxies share for one outbound, or for the routes and listeners of a gateway.

use model::Kri;

use super::assemble::EncodedPart;
use crate::proxy_config::digest::InputsHash;

/// The resources of one outbound.
#[derive(Debug)]
pub(crate) struct OutboundResources {
    pub(super) encoded: EncodedPart,
    pub(super) address: String,
    /// Other destinations that its routes lead to, and the hash of the rules with which their clusters were made.
    pub(super) backends: Vec<(Kri, InputsHash)>,
}

impl OutboundResources {
    /// For clusters without a listener, and for the listeners of a gateway.
    pub(super) fn without_address(encoded: EncodedPart) -> Self {
        Self { encoded, address: String::new(), backends: Vec::new() }
    }
}
