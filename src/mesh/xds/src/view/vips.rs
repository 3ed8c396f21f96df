//! The virtual addresses of the destinations of a mesh.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::Unapplied;
use model::labels::IS_HEADLESS_SERVICE;

use super::destinations::{Destination, Details, Port};
use super::{DataplaneEntry, MeshView};
use crate::generators::outbound::OutboundListener;
use crate::proxy_config::digest::{InputsHash, digest};

/// The outbounds of a proxy. Proxies share equal ones.
#[derive(Clone, Debug, Default)]
pub struct Outbounds {
    /// In the order of [`MeshView::destinations`].
    pub list: Arc<Vec<OutboundListener>>,
    /// Those without a listener, because their address is the proxy's own or has one already. Their DNS names resolve.
    pub names_only: Arc<Vec<OutboundListener>>,
    /// Why outbounds are left out.
    pub unapplied: Vec<Unapplied>,
    /// A hash of the other fields.
    pub hash: InputsHash,
}

impl Outbounds {
    pub(crate) fn new(
        list: Vec<OutboundListener>,
        names_only: Vec<OutboundListener>,
        unapplied: Vec<Unapplied>,
    ) -> Self {
        let hash = digest((&list, &names_only, &unapplied));
        Self { list: Arc::new(list), names_only: Arc::new(names_only), unapplied, hash }
    }

    /// The same without listeners at these addresses.
    pub(crate) fn without(&self, addresses: &BTreeSet<&str>) -> Self {
        let is_left_out = |outbound: &OutboundListener| addresses.contains(outbound.address.as_str());
        if !self.list.iter().any(is_left_out) {
            return self.clone();
        }
        let (mut names_only, list): (Vec<_>, _) = self.list.iter().cloned().partition(is_left_out);
        names_only.extend_from_slice(&self.names_only);
        Self::new(list, names_only, self.unapplied.clone())
    }
}

/// All destination ports with their virtual addresses.
#[derive(Debug)]
pub(crate) struct Vips {
    all: Outbounds,
    addresses: BTreeSet<String>,
}

impl Vips {
    fn of(view: &MeshView) -> Self {
        let all = view.one_for_each_address(view.destinations().flat_map(|d| vip_outbounds(d, &d.ports)).collect());
        let addresses = all.list.iter().map(|outbound| outbound.address.clone()).collect();
        Self { all, addresses }
    }
}

/// These ports of a destination, each with every virtual address.
pub(crate) fn vip_outbounds(destination: &Destination, ports: &[Port]) -> impl Iterator<Item = OutboundListener> {
    ports.iter().flat_map(|port| {
        destination.vips.iter().enumerate().map(|(index, vip)| OutboundListener {
            is_additional: index > 0,
            ..OutboundListener::new(vip, port.number, destination.port_kri(port))
        })
    })
}

pub(super) fn is_headless(service: &Destination) -> bool {
    service.labels.get(IS_HEADLESS_SERVICE).is_some_and(|label| label == "true")
}

impl MeshView {
    /// A headless service has its addresses only while the Dataplane of its Pod confirms them. The address of a former Pod may
    /// belong to somebody else already, whose calls must not be taken.
    pub(super) fn with_confirmed_addresses(&self, mut service: Destination) -> Destination {
        let Details::Service { selector, .. } = &service.details else { return service };
        let Some(pod) = selector.dataplane_ref.as_ref().filter(|_| service.is_local && is_headless(&service)) else {
            return service;
        };
        let address = self.dataplanes.get(&pod.name).and_then(|entry| entry.spec.address().parse::<IpAddr>().ok());
        let is_confirmed = address.is_some_and(|address| {
            // A Dataplane has only the first address of a dual-stack Pod.
            let vips = service.vips.iter().filter_map(|vip| vip.parse::<IpAddr>().ok());
            let mut of_family = vips.filter(|vip| vip.is_ipv4() == address.is_ipv4()).peekable();
            of_family.peek().is_none() || of_family.any(|vip| vip == address)
        });
        if !is_confirmed {
            service.vips.clear();
        }
        service
    }

    /// Envoy refuses a second listener for an address, and several headless Services can lead to the same port of a Pod.
    /// The first one counts, but a cluster IP comes before the address of a Pod. Kubernetes gives a cluster IP to one Service at
    /// a time, so the older of two has released it.
    pub(crate) fn one_for_each_address(&self, list: Vec<OutboundListener>) -> Outbounds {
        let rank = |index: usize| {
            self.destination(&list[index].destination).filter(|d| !is_headless(d)).map(|d| d.creation_time)
        };
        let mut owners = BTreeMap::new();
        for (index, outbound) in list.iter().enumerate() {
            let owner = owners.entry((&outbound.address, outbound.port)).or_insert(index);
            if *owner != index && rank(index) > rank(*owner) {
                *owner = index;
            }
        }
        let kept: BTreeSet<_> = owners.into_values().collect();
        let (mut listeners, mut names_only) = (Vec::new(), Vec::new());
        for (index, outbound) in list.into_iter().enumerate() {
            if kept.contains(&index) { listeners.push(outbound) } else { names_only.push(outbound) }
        }
        Outbounds::new(listeners, names_only, Vec::new())
    }

    /// The known addresses of a proxy's machine. Headless services have them too, also the second one of a dual-stack Pod.
    /// An outbound there would take inbound connections of anonymous clients, and give them the identity of the proxy.
    pub(crate) fn own_addresses<'a>(&'a self, entry: &'a DataplaneEntry) -> BTreeSet<&'a str> {
        let Some(networking) = &entry.spec.networking else { return BTreeSet::new() };
        let of_inbounds = networking.inbound.iter().map(|inbound| networking.inbound_address(inbound));
        let headless = self.destinations.of_dataplane(entry.name()).filter(|service| is_headless(service));
        let of_services = headless.flat_map(|service| &service.vips).map(String::as_str);
        of_inbounds.chain([entry.spec.address()]).chain(of_services).collect()
    }

    /// The outbounds of a proxy that can call every destination, without those at its own addresses.
    pub(crate) fn vip_outbounds_without(&self, own: &BTreeSet<&str>) -> Outbounds {
        let vips = self.vips.get_or_init(|| Vips::of(self));
        if !own.iter().any(|address| vips.addresses.contains(*address)) {
            return vips.all.clone();
        }
        vips.all.without(own)
    }
}
