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

use model::address::is_ipv6;
use model::registry::{MESH_DRAIN, MESH_LOAD_BALANCING_STRATEGY};
use model::{Fault, FaultReason, Kri};
use policy::Rules;

use super::{EndpointSource, Selection};
use crate::envoy::canonical_ip;
use crate::generators::outbound::{Endpoint, OutboundListener};
use crate::policies::locality::CallerLocation;
use crate::policies::mesh_load_balancing_strategy::replaces_hints;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::resource_set::Origin;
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
    /// The scope of a proxy that is reached at these addresses.
    pub(super) fn new<'a>(settings: &ViewSettings, own: impl IntoIterator<Item = &'a str>) -> Self {
        if settings.allows_local_endpoints {
            Self::Any
        } else if own.into_iter().all(|address| canonical_ip(address).is_some_and(|ip| ip.is_loopback())) {
            Self::RemoteAndLoopback
        } else {
            Self::Remote
        }
    }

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
    location: CallerLocation<'a>,
    /// The MeshLoadBalancingStrategies of the proxy.
    balancing: Option<&'a Rules>,
    drains: Option<&'a Rules>,
}

impl EndpointSource for UsableEndpoints<'_> {
    const ORIGIN: Origin = Origin::Outbound;

    /// Reports the destination if it loses endpoints because they are not on other machines.
    fn select(&self, port: &Kri) -> Option<Selection<'_>> {
        const WHY: &str = "callers connect to no link-local address, to none in ipam.*.cidr, and to loopback only if they are on \
            loopback themselves: give its Dataplanes, or the MeshZoneAddress of its zone, other addresses";
        let follows_hints = || {
            // The hints of Kubernetes would keep the callers in a drained availability zone on its instances.
            self.balancing.and_then(|rules| rules.to.for_destination(port)).is_none_or(|rule| !replaces_hints(rule))
                && self.view.list_drains(self.drains, port).iter().all(|drain| drain.labels.is_empty())
        };
        let all = self.view.port(port)?.for_caller(self.location, follows_hints);
        if self.listeners.is_empty() && self.has_identity && all.are_remote && (self.takes_ipv6 || !all.has_ipv6) {
            return Some(Selection { all, unusable: Vec::new(), problem: None });
        }
        let unusable = (0..all.endpoints.len()).filter(|at| !self.is_usable(&all.endpoints[*at], all.are_remote));
        let loses_one = !all.are_remote && !all.endpoints.iter().all(|endpoint| self.is_in_scope(endpoint));
        let service = self.view.destination(port).filter(|_| loses_one);
        let problem = service.map(|service| Fault::new(&service.key, FaultReason::UnusableEndpoint, WHY.to_owned()));
        Some(Selection { all, unusable: unusable.collect(), problem })
    }
}

impl<'a> UsableEndpoints<'a> {
    /// Hash of the inputs of [`Self::new`].
    pub(super) fn hash_inputs(proxy: &ProxyContext<'_>) -> InputsHash {
        let listeners =
            proxy.outbound_traits.bind_to_port.then(|| (proxy.outbounds.hash, list_addresses_with_outbounds(proxy)));
        digest((listeners, proxy.identity.is_some(), takes_ipv6_endpoints(proxy), choose_scope(proxy)))
    }

    pub(super) fn new(proxy: &'a ProxyContext<'_>, location: CallerLocation<'a>) -> Self {
        let mut listeners: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let own = list_addresses_with_outbounds(proxy);
        for listener in list_bound_outbounds(proxy) {
            let addresses = listeners.entry(listener.port).or_default();
            addresses.extend(canonical_ip(&listener.address));
            if is_unspecified(&listener.address) {
                addresses.extend(&own);
            }
        }
        listeners.values_mut().for_each(|addresses| addresses.sort_unstable());
        Self {
            view: proxy.view,
            listeners,
            has_identity: proxy.identity.is_some(),
            takes_ipv6: takes_ipv6_endpoints(proxy),
            scope: choose_scope(proxy),
            location,
            balancing: proxy.rules.get(&MESH_LOAD_BALANCING_STRATEGY),
            drains: proxy.rules.get(&MESH_DRAIN),
        }
    }

    /// `is_remote` saves parsing its address.
    fn is_usable(&self, endpoint: &Endpoint, is_remote: bool) -> bool {
        let has_usable_family = self.takes_ipv6 || !is_ipv6(&endpoint.address);
        let may_connect =
            (self.has_identity || endpoint.remote_zone().is_none()) && (is_remote || self.is_in_scope(endpoint));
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

/// The known addresses of the proxy's machine if an outbound listens at all of them; otherwise none.
fn list_addresses_with_outbounds(proxy: &ProxyContext<'_>) -> Vec<IpAddr> {
    if !list_bound_outbounds(proxy).any(|listener| is_unspecified(&listener.address)) {
        return Vec::new();
    }
    proxy.view.own_addresses(proxy.entry).into_iter().filter_map(canonical_ip).collect()
}

/// `kuma-dp` does not count `::1` as an IPv6 address of its machine.
fn takes_ipv6_endpoints(proxy: &ProxyContext<'_>) -> bool {
    proxy.inputs.metadata.ipv6_enabled || is_ipv6(proxy.entry.spec.address())
}

fn choose_scope(proxy: &ProxyContext<'_>) -> AddressScope {
    AddressScope::new(proxy.view.settings(), [proxy.entry.spec.address()])
}

/// The listeners of a transparent proxy have no sockets.
fn list_bound_outbounds<'a>(proxy: &'a ProxyContext<'_>) -> impl Iterator<Item = &'a OutboundListener> {
    proxy.outbound_traits.bind_to_port.then(|| proxy.outbounds.list.iter()).into_iter().flatten()
}

fn is_unspecified(address: &str) -> bool {
    canonical_ip(address).is_some_and(|address| address.is_unspecified())
}
