//! Closes calls to services with mTLS that are left out of a proxy. They have no listener, so the passthrough would send them in plain text.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use prost::Message as _;

use crate::encode;
use crate::envoy::UInt32Value;
use crate::envoy::core::CidrRange;
use crate::envoy::listener::{FilterChain, FilterChainMatch, Listener};
use crate::generators::outbound::OutboundListener;
use crate::names::passthrough_outbound;
use crate::proxy_config::{EncodedResource, Layer, VersionedResource};
use crate::view::MeshView;

/// About the memory for one address in Envoy, in bytes.
const ADDRESS_BYTES: usize = 3 << 10;
/// So many addresses are closed. The owners with the fewest come first, so nobody opens those of others by having more.
const ADDRESSES_MAX: usize = 2048;

/// What is added to the passthrough listeners, by their names.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClosedAddresses(BTreeMap<String, ClosingChain>);

#[derive(Clone, Debug)]
struct ClosingChain {
    /// A listener that has only this filter chain. In protobuf, appending it to another one adds the chain.
    encoded: Arc<[u8]>,
    envoy_bytes: usize,
}

impl ClosedAddresses {
    pub(super) fn of<'a>(view: &MeshView, left_out: impl Iterator<Item = &'a OutboundListener>) -> Self {
        let mut by_owner: BTreeMap<_, BTreeSet<IpAddr>> = BTreeMap::new();
        for OutboundListener { destination, address, .. } in left_out {
            if view.port(destination).is_some_and(|port| port.port.spiffe_ids.is_some()) {
                by_owner.entry(view.settings().owner_of(destination)).or_default().extend(address.parse::<IpAddr>());
            }
        }
        let mut lists: Vec<_> = by_owner.into_values().collect();
        lists.sort_by_key(BTreeSet::len);
        let (v4, v6): (BTreeSet<_>, _) = lists.into_iter().flatten().take(ADDRESSES_MAX).partition(IpAddr::is_ipv4);
        let families = [(4, v4), (6, v6)].into_iter().filter(|(_, addresses)| !addresses.is_empty());
        Self(
            families
                .map(|(version, addresses)| (passthrough_outbound(version), ClosingChain::of(&addresses)))
                .collect(),
        )
    }

    /// These listeners, with the addresses closed in those of the passthrough.
    pub(crate) fn close_in(&self, listeners: Layer) -> Layer {
        if self.0.is_empty() {
            return listeners;
        }
        let closed = |open: &VersionedResource| self.0.get(&*open.resource.name)?.add_to(&open.resource);
        listeners.entries().iter().map(|listener| closed(listener).unwrap_or_else(|| listener.clone())).collect()
    }
}

impl ClosingChain {
    fn of(addresses: &BTreeSet<IpAddr>) -> Self {
        let range = |address: &IpAddr| CidrRange {
            address_prefix: address.to_string(),
            prefix_len: Some(UInt32Value { value: if address.is_ipv4() { 32 } else { 128 } }),
        };
        let matched = FilterChainMatch { prefix_ranges: addresses.iter().map(range).collect(), ..Default::default() };
        // Envoy closes a connection whose chain has no filters.
        let chain = FilterChain { filter_chain_match: Some(matched), ..Default::default() };
        let encoded = Listener { filter_chains: vec![chain], ..Default::default() }.encode_to_vec().into();
        Self { encoded, envoy_bytes: addresses.len() * ADDRESS_BYTES }
    }

    /// `None` if the listener lets through only what a MeshPassthrough names.
    fn add_to(&self, open: &EncodedResource) -> Option<VersionedResource> {
        Listener::decode(&*open.body).ok()?.filter_chains.iter().find(|chain| chain.filter_chain_match.is_none())?;
        let body = [&*open.body, &*self.encoded].concat();
        let (hash, envoy_bytes) = (encode::hash(open.ty, &body), open.envoy_bytes + self.envoy_bytes);
        let closed =
            EncodedResource { ty: open.ty, name: Arc::clone(&open.name), hash, body: body.into(), envoy_bytes };
        Some(VersionedResource { resource: Arc::new(closed), version: hash })
    }
}
