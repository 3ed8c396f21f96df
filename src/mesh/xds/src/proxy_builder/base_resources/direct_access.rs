//! Chooses the inbounds of other proxies for which `directAccessServices` makes listeners.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::address::is_remote;

use crate::envoy::canonical_ip;
use crate::generators::dataplane::peer_inbounds;
use crate::generators::direct_access::{self, PeerInbound};
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::resource_set::ResourceSet;
use crate::view::{DataplaneEntry, MeshView, Outbounds};

/// The `directAccessServices` of a transparent proxy.
pub(super) struct DirectAccess<'a> {
    view: &'a MeshView,
    entry: &'a DataplaneEntry,
    services: &'a [String],
    outbounds: &'a Outbounds,
}

impl<'a> DirectAccess<'a> {
    /// `None` if the proxy names no service, or is not transparent.
    pub(super) fn for_proxy(proxy: &'a ProxyContext<'_>) -> Option<Self> {
        let services = &proxy.entry.spec.networking.as_ref()?.transparent_proxying.as_ref()?.direct_access_services;
        let is_used = proxy.is_transparent && !services.is_empty();
        is_used.then_some(Self { view: proxy.view, entry: proxy.entry, services, outbounds: &proxy.outbounds })
    }

    /// A hash of the inputs of [`Self::generate`].
    pub(super) fn hash_inputs(&self) -> InputsHash {
        let peers = self.list_peers().into_iter().filter(direct_access::selector(self.services));
        digest((self.outbounds.hash, peers.map(|peer| (peer.address, peer.port)).collect::<Vec<_>>()))
    }

    pub(super) fn generate(&self) -> ResourceSet {
        let taken = self.outbounds.list.iter().map(|outbound| (outbound.address.as_str(), outbound.port)).collect();
        direct_access::generate(self.services, self.list_peers(), &taken)
    }

    /// The inbounds of other proxies that may get a listener.
    fn list_peers(&self) -> Vec<PeerInbound<'_>> {
        // Peers choose their addresses. A listener for an address of this proxy would let plain text in.
        let own: Vec<_> = self.view.own_addresses(self.entry).into_iter().filter_map(canonical_ip).collect();
        // Clouds serve the credentials of a machine at an address that a MeshPassthrough may forbid.
        let is_elsewhere = |ip: IpAddr| is_remote(ip) && !own.contains(&ip);
        // The listener for an IPv4 address that is written as IPv6 would get no connection, and displace the one that does.
        let is_usable = |ip: IpAddr| ip == ip.to_canonical() && is_elsewhere(ip);
        let others = self.view.dataplanes().filter(|other| other.name() != self.entry.name());
        let wanted: BTreeSet<_> = self.services.iter().map(String::as_str).collect();
        let inbounds = others.flat_map(|other| {
            peer_inbounds(&other.spec, other.direct_access_names().find(|name| wanted.contains(name)))
        });
        inbounds.filter(|peer| peer.address.parse().is_ok_and(is_usable)).collect()
    }
}
