//! Closes calls to services with mTLS that are left out of a proxy. They have no listener, so the passthrough would send them in plain text.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use prost::Message as _;

use super::{EncodedResource, Layer, VersionedResource};
use crate::encode::listener_address;
use crate::envoy::UInt32Value;
use crate::envoy::core::{CidrRange, address::Address};
use crate::envoy::listener::{FilterChain, FilterChainMatch, Listener};
use crate::names::passthrough_outbound;
use crate::view::Namespace;

/// About the memory for one address in Envoy, in bytes.
const ADDRESS_BYTES: usize = 3 << 10;
/// So many addresses are closed. The owners with the fewest come first, so nobody opens those of others by having more.
const ADDRESSES_MAX: usize = 2048;

/// What is added to the passthrough listeners, for each IP version that has such addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClosedAddresses(Vec<Arc<ClosingChain>>);

#[derive(Debug, PartialEq, Eq)]
struct ClosingChain {
    listener: String,
    /// Each with the owner of its service.
    addresses: BTreeMap<IpAddr, Namespace>,
    /// A listener that has only this filter chain. In protobuf, appending it to another one adds the chain.
    encoded: Vec<u8>,
}

impl ClosedAddresses {
    /// For these addresses, each with the owner of its service.
    pub(crate) fn new(addresses: impl Iterator<Item = (Namespace, IpAddr)>) -> Self {
        let mut by_owner: BTreeMap<_, BTreeSet<IpAddr>> = BTreeMap::new();
        for (owner, address) in addresses {
            by_owner.entry(owner).or_default().insert(address);
        }
        let mut lists: Vec<_> = by_owner.into_iter().collect();
        lists.sort_by_key(|(_, list)| list.len());
        let all = lists.iter().flat_map(|(owner, list)| list.iter().map(|address| (*address, owner.clone())));
        let (v4, v6): (BTreeMap<_, _>, _) = all.take(ADDRESSES_MAX).partition(|(address, _)| address.is_ipv4());
        let families = [(4, v4), (6, v6)].into_iter().filter(|(_, addresses)| !addresses.is_empty());
        Self(families.map(|(version, addresses)| Arc::new(ClosingChain::new(version, addresses))).collect())
    }

    /// The same with the addresses of these listeners.
    pub(super) fn and<'a>(&self, listeners: impl Iterator<Item = (Namespace, &'a EncodedResource)>) -> Self {
        let own = self.0.iter().flat_map(|chain| &chain.addresses).map(|(address, owner)| (owner.clone(), *address));
        Self::new(own.chain(listeners.filter_map(|(owner, listener)| Some((owner, ip_of(listener)?)))))
    }

    /// These listeners, with the addresses closed in those of the passthrough.
    pub(crate) fn close_in(&self, listeners: Layer) -> Layer {
        if self.0.is_empty() {
            return listeners;
        }
        listeners.entries().iter().map(|listener| self.close(listener)).collect()
    }

    /// Changes only a listener of the passthrough.
    pub(super) fn close(&self, listener: &VersionedResource) -> VersionedResource {
        self.chain_of(listener).and_then(|chain| chain.add_to(&listener.resource)).unwrap_or_else(|| listener.clone())
    }

    /// Undoes [`Self::close`].
    pub(super) fn reopen(&self, listener: &VersionedResource) -> VersionedResource {
        self.chain_of(listener)
            .and_then(|chain| chain.remove_from(&listener.resource))
            .unwrap_or_else(|| listener.clone())
    }

    pub(super) fn has_address_of(&self, listener: &EncodedResource) -> bool {
        self.0.iter().any(|chain| ip_of(listener).is_some_and(|ip| chain.addresses.contains_key(&ip)))
    }

    pub(super) fn envoy_bytes(&self) -> usize {
        self.0.iter().map(|chain| chain.envoy_bytes()).sum()
    }

    fn chain_of(&self, listener: &VersionedResource) -> Option<&Arc<ClosingChain>> {
        self.0.iter().find(|chain| chain.listener == *listener.resource.name)
    }
}

impl ClosingChain {
    fn new(ip_version: u8, addresses: BTreeMap<IpAddr, Namespace>) -> Self {
        let range = |address: &IpAddr| CidrRange {
            address_prefix: address.to_string(),
            prefix_len: Some(UInt32Value { value: if address.is_ipv4() { 32 } else { 128 } }),
        };
        let matched = FilterChainMatch { prefix_ranges: addresses.keys().map(range).collect(), ..Default::default() };
        // Envoy closes a connection whose chain has no filters.
        let chain = FilterChain { filter_chain_match: Some(matched), ..Default::default() };
        let encoded = Listener { filter_chains: vec![chain], ..Default::default() }.encode_to_vec();
        Self { listener: passthrough_outbound(ip_version), addresses, encoded }
    }

    fn envoy_bytes(&self) -> usize {
        self.addresses.len() * ADDRESS_BYTES
    }

    /// `None` if the listener lets through only what a MeshPassthrough names.
    fn add_to(&self, open: &EncodedResource) -> Option<VersionedResource> {
        Listener::decode(&*open.body.bytes())
            .ok()?
            .filter_chains
            .iter()
            .find(|chain| chain.filter_chain_match.is_none())?;
        Some(open.with_body([&*open.body.bytes(), &*self.encoded].concat(), open.envoy_bytes + self.envoy_bytes()))
    }

    fn remove_from(&self, closed: &EncodedResource) -> Option<VersionedResource> {
        let body = closed.body.bytes().strip_suffix(&*self.encoded)?.to_vec();
        Some(closed.with_body(body, closed.envoy_bytes.saturating_sub(self.envoy_bytes())))
    }
}

fn ip_of(listener: &EncodedResource) -> Option<IpAddr> {
    let address = Listener::decode(listener_address(listener.body.start())).ok()?.address?.address?;
    if let Address::SocketAddress(socket) = address { socket.address.parse().ok() } else { None }
}
