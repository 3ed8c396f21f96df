//! Leaves out endpoints that a proxy must not connect to. Other proxies and zones choose their addresses.
//!
//! - Its own outbound listeners. With `127.0.0.1` and the port of a caller's outbound, one connection would make the caller's
//!   Envoy connect to itself until it has no files left.
//! - Other zones, if it has no identity. Their ingresses take only mTLS, and without TLS a zone could send requests of its
//!   choice to any address that the caller reaches.
//! - Loopback, link-local and virtual addresses. Whoever calls through a gateway would reach what only its machine may reach, such
//!   as the credentials of a cloud. mTLS makes no exception: while a cluster changes to it, Envoy gives the new endpoints to the
//!   former one too.
//! - IPv6 addresses, if its machine has none. If the kernel has no IPv6, Envoy rejects all endpoints of a service for one of them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use model::address::is_ipv6;
use model::kinds::target_ref::BackendRef;
use model::{Kri, Unapplied, UnappliedReason};

use super::context::ProxyContext;
use crate::envoy::canonical_ip;
use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::generators::outbound::{self, DestinationPort, Endpoint, OTHER_ZONE_PRIORITY, OutboundListener};
use crate::policies::destinations::Destinations;
use crate::view::{MeshView, ViewSettings};

/// Where a proxy may send bytes that others choose.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) enum AddressScope {
    /// Other machines.
    Remote,
    /// For a proxy on loopback, as in a mesh on one machine.
    RemoteAndLoopback,
    /// With `policies.allowLocalEndpoints`.
    Any,
}

impl AddressScope {
    pub(super) fn contains(self, address: IpAddr, settings: &ViewSettings) -> bool {
        match self {
            Self::Remote => settings.is_remote(address),
            Self::RemoteAndLoopback => {
                settings.is_remote(address) || address.is_loopback() && !settings.is_virtual(address)
            }
            Self::Any => true,
        }
    }
}

/// The mesh with the endpoints that one proxy may connect to.
pub(super) struct UsableEndpoints<'a> {
    view: &'a MeshView,
    /// The addresses of its outbound listeners, by port.
    listeners: BTreeMap<u16, Vec<IpAddr>>,
    has_identity: bool,
    takes_ipv6: bool,
    scope: AddressScope,
}

impl ProxyContext<'_> {
    /// The known addresses of the proxy's machine if an outbound listens at all of them; otherwise none.
    pub(super) fn addresses_with_outbounds(&self) -> Vec<IpAddr> {
        if !self.bound_outbounds().any(|listener| is_unspecified(&listener.address)) {
            return Vec::new();
        }
        self.view.own_addresses(self.entry).into_iter().filter_map(canonical_ip).collect()
    }

    /// `kuma-dp` does not count `::1` as an IPv6 address of its machine.
    pub(super) fn takes_ipv6_endpoints(&self) -> bool {
        self.inputs.metadata.ipv6_enabled || is_ipv6(self.entry.spec.address())
    }

    /// That of a proxy that is reached at these addresses.
    pub(super) fn address_scope<'a>(&self, own: impl IntoIterator<Item = &'a str>) -> AddressScope {
        if self.view.settings().allows_local_endpoints {
            AddressScope::Any
        } else if own.into_iter().all(|address| canonical_ip(address).is_some_and(|ip| ip.is_loopback())) {
            AddressScope::RemoteAndLoopback
        } else {
            AddressScope::Remote
        }
    }

    pub(super) fn outbound_scope(&self) -> AddressScope {
        self.address_scope([self.entry.spec.address()])
    }

    /// The listeners of a transparent proxy have no sockets.
    fn bound_outbounds(&self) -> impl Iterator<Item = &OutboundListener> {
        self.outbound_traits.bind_to_port.then(|| self.outbounds.list.iter()).into_iter().flatten()
    }

    pub(super) fn usable_endpoints(&self) -> UsableEndpoints<'_> {
        let mut listeners: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let own = self.addresses_with_outbounds();
        for listener in self.bound_outbounds() {
            let addresses = listeners.entry(listener.port).or_default();
            addresses.extend(canonical_ip(&listener.address));
            if is_unspecified(&listener.address) {
                addresses.extend(&own);
            }
        }
        listeners.values_mut().for_each(|addresses| addresses.sort_unstable());
        UsableEndpoints {
            view: self.view,
            listeners,
            has_identity: self.identity.is_some(),
            takes_ipv6: self.takes_ipv6_endpoints(),
            scope: self.outbound_scope(),
        }
    }
}

impl UsableEndpoints<'_> {
    /// Reports the destination if it loses endpoints because they are not on other machines.
    pub(super) fn problem(&self, destination: &Kri) -> Option<Unapplied> {
        const WHY: &str = "callers connect to no link-local address, to none in ipam.*.cidr, and to loopback only if they are on \
            loopback themselves: give its Dataplanes, or the MeshZoneAddress of its zone, other addresses";
        let endpoints = &self.view.port(destination)?.endpoints;
        let loses_one = !endpoints.are_remote && !endpoints.endpoints.iter().all(|endpoint| self.is_in_scope(endpoint));
        let service = self.view.destination(destination).filter(|_| loses_one)?;
        Some(Unapplied { key: service.key.clone(), reason: UnappliedReason::UnusableEndpoint, message: WHY.to_owned() })
    }

    /// The endpoints of a destination that the proxy does not get.
    pub(super) fn unusable(&self, destination: &Kri) -> Vec<&Endpoint> {
        let Some(set) = self.view.port(destination).map(|port| &port.endpoints) else { return Vec::new() };
        if self.listeners.is_empty() && self.has_identity && set.are_remote && (self.takes_ipv6 || !set.has_ipv6) {
            return Vec::new();
        }
        set.endpoints.iter().filter(|endpoint| !self.is_usable(endpoint, set.are_remote)).collect()
    }

    fn endpoints(&self, destination: &Kri) -> &[Endpoint] {
        self.view.port(destination).map_or(&[], |port| &port.endpoints.endpoints)
    }

    /// `is_remote` saves parsing its address.
    fn is_usable(&self, endpoint: &Endpoint, is_remote: bool) -> bool {
        let has_usable_family = self.takes_ipv6 || !is_ipv6(&endpoint.address);
        let may_connect =
            (self.has_identity || !is_in_other_zone(endpoint)) && (is_remote || self.is_in_scope(endpoint));
        may_connect && has_usable_family && !self.is_loop(endpoint)
    }

    fn is_in_scope(&self, endpoint: &Endpoint) -> bool {
        canonical_ip(&endpoint.address).is_some_and(|ip| self.scope.contains(ip, self.view.settings()))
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

impl Destinations for UsableEndpoints<'_> {
    fn port(&self, kri: &Kri) -> Option<DestinationPort> {
        Destinations::port(self.view, kri)
    }

    fn resolve(&self, namespace: &str, called: &Kri, backend: &BackendRef) -> Option<Kri> {
        Destinations::resolve(self.view, namespace, called, backend)
    }

    fn load_assignment(&self, cluster: &str, destination: &Kri) -> Arc<ClusterLoadAssignment> {
        if self.unusable(destination).is_empty() {
            return Destinations::load_assignment(self.view, cluster, destination);
        }
        let usable = self.endpoints(destination).iter().filter(|endpoint| self.is_usable(endpoint, false));
        Arc::new(outbound::load_assignment(cluster, &usable.cloned().collect::<Vec<_>>()))
    }
}

fn is_in_other_zone(endpoint: &Endpoint) -> bool {
    endpoint.locality.as_ref().is_some_and(|locality| locality.priority == OTHER_ZONE_PRIORITY)
}

fn is_unspecified(address: &str) -> bool {
    canonical_ip(address).is_some_and(|address| address.is_unspecified())
}
