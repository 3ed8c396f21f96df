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

impl ProxyContext<'_> {
    /// `directAccessServices` of a transparent proxy.
    pub(super) fn direct_access_services(&self) -> &[String] {
        let redirection = self.entry.spec.networking.as_ref().and_then(|n| n.transparent_proxying.as_ref());
        redirection.filter(|_| self.is_transparent).map(|r| r.direct_access_services.as_slice()).unwrap_or_default()
    }

    /// Hash of the inputs of [`Self::direct_access`]; `None` without direct access.
    pub(super) fn direct_access_key(&self) -> Option<InputsHash> {
        let services = Some(self.direct_access_services()).filter(|services| !services.is_empty())?;
        let peers = self.peers(services).into_iter().filter(direct_access::selector(services));
        Some(digest((self.outbounds.hash, peers.map(|peer| (peer.address, peer.port)).collect::<Vec<_>>())))
    }

    pub(super) fn direct_access(&self) -> ResourceSet {
        let services = self.direct_access_services();
        if services.is_empty() {
            return ResourceSet::new();
        }
        let taken = self.outbounds.list.iter().map(|outbound| (outbound.address.as_str(), outbound.port)).collect();
        direct_access::generate(services, self.peers(services), &taken)
    }

    /// The inbounds of other proxies that may get a listener.
    fn peers(&self, services: &[String]) -> Vec<PeerInbound<'_>> {
        // Peers choose their addresses. A listener for an address of this proxy would let plain text in.
        let own: Vec<_> = self.view.own_addresses(self.entry).into_iter().filter_map(canonical_ip).collect();
        // Clouds serve the credentials of a machine at an address that a MeshPassthrough may forbid.
        let is_elsewhere = |ip: IpAddr| is_remote(ip) && !own.contains(&ip);
        // The listener for an IPv4 address that is written as IPv6 would get no connection, and displace the one that does.
        let is_usable = |ip: IpAddr| ip == ip.to_canonical() && is_elsewhere(ip);
        let others = self.view.dataplanes().filter(|other| *other.name() != self.inputs.dataplane);
        let wanted: BTreeSet<_> = services.iter().map(String::as_str).collect();
        let inbounds = others.flat_map(|other| {
            peer_inbounds(&other.spec, other.direct_access_names().find(|name| wanted.contains(name)))
        });
        inbounds.filter(|peer| peer.address.parse().is_ok_and(is_usable)).collect()
    }
}
