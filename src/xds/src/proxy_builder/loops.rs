//! Leaves out endpoints that are outbound listeners of the proxy itself.
//!
//! Other proxies and zones choose their addresses. With `127.0.0.1` and the port of a caller's outbound, one connection would
//! make the caller's Envoy connect to itself until it has no files left.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use model::Kri;
use model::kinds::target_ref::BackendRef;

use super::context::ProxyContext;
use crate::envoy::canonical_ip;
use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::generators::outbound::{self, DestinationPort, Endpoint};
use crate::policies::destinations::Destinations;
use crate::view::MeshView;

/// The mesh without the endpoints at which one proxy listens itself.
pub(super) struct WithoutLoops<'a> {
    view: &'a MeshView,
    /// The addresses of its outbound listeners, by port.
    listeners: BTreeMap<u16, Vec<IpAddr>>,
}

impl ProxyContext<'_> {
    pub(super) fn without_loops(&self) -> WithoutLoops<'_> {
        let mut listeners: BTreeMap<_, Vec<_>> = BTreeMap::new();
        // The listeners of a transparent proxy have no sockets.
        for listener in self.outbounds.list.iter().filter(|_| self.outbound_traits.bind_to_port) {
            listeners.entry(listener.port).or_default().extend(canonical_ip(&listener.address));
        }
        listeners.values_mut().for_each(|addresses| addresses.sort_unstable());
        WithoutLoops { view: self.view, listeners }
    }
}

impl WithoutLoops<'_> {
    /// The endpoints of a destination that the proxy does not get.
    pub(super) fn left_out(&self, destination: &Kri) -> Vec<&Endpoint> {
        if self.listeners.is_empty() {
            return Vec::new();
        }
        self.endpoints(destination).iter().filter(|endpoint| self.is_loop(endpoint)).collect()
    }

    fn endpoints(&self, destination: &Kri) -> &[Endpoint] {
        self.view.port(destination).map_or(&[], |port| &port.endpoints.endpoints)
    }

    fn is_loop(&self, endpoint: &Endpoint) -> bool {
        let Some(addresses) = self.listeners.get(&endpoint.port) else { return false };
        let Some(address) = canonical_ip(&endpoint.address) else { return false };
        let (any, localhost): (IpAddr, IpAddr) = match address {
            IpAddr::V4(_) => (Ipv4Addr::UNSPECIFIED.into(), Ipv4Addr::LOCALHOST.into()),
            IpAddr::V6(_) => (Ipv6Addr::UNSPECIFIED.into(), Ipv6Addr::LOCALHOST.into()),
        };
        // The kernel connects to localhost instead of the unspecified address.
        let address = if address == any { localhost } else { address };
        let listens_at = |address| addresses.binary_search(&address).is_ok();
        listens_at(address) || address.is_loopback() && listens_at(any)
    }
}

impl Destinations for WithoutLoops<'_> {
    fn port(&self, kri: &Kri) -> Option<DestinationPort> {
        Destinations::port(self.view, kri)
    }

    fn resolve(&self, namespace: &str, called: &Kri, backend: &BackendRef) -> Option<Kri> {
        Destinations::resolve(self.view, namespace, called, backend)
    }

    fn load_assignment(&self, cluster: &str, destination: &Kri) -> Arc<ClusterLoadAssignment> {
        let others = self.endpoints(destination).iter().filter(|endpoint| !self.is_loop(endpoint));
        Arc::new(outbound::load_assignment(cluster, &others.cloned().collect::<Vec<_>>()))
    }
}
