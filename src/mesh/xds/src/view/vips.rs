//! The virtual addresses of the destinations of a mesh.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::Fault;
use model::labels::IS_HEADLESS_SERVICE;

use super::MeshView;
use super::destinations::{Destination, Destinations, Details, Port};
use super::endpoints::ServiceInstances;
use crate::generators::outbound::OutboundListener;
use crate::proxy_config::digest::{InputsHash, digest};

/// The outbounds of a proxy. Proxies share equal ones.
#[derive(Clone, Debug, Default)]
pub struct Outbounds {
    /// In the order of [`MeshView::destinations`].
    pub list: Arc<Vec<OutboundListener>>,
    /// The outbounds without a listener, because their address has one already. Their DNS names resolve.
    pub names_only: Arc<Vec<OutboundListener>>,
    /// Why outbounds are left out.
    pub unapplied: Vec<Fault>,
    /// A hash of the fields above.
    pub hash: InputsHash,
    /// A hash of the DNS names of their destinations, for outbounds at virtual addresses.
    pub hostnames: InputsHash,
}

impl Outbounds {
    pub(crate) fn new(list: Vec<OutboundListener>, names_only: Vec<OutboundListener>, unapplied: Vec<Fault>) -> Self {
        let hash = digest((&list, &names_only, &unapplied));
        Self { list: Arc::new(list), names_only: Arc::new(names_only), unapplied, hash, hostnames: 0 }
    }

    /// Envoy refuses a second listener for an address, and several headless Services can lead to the same port of a Pod.
    /// The first one counts, but a cluster IP comes before the address of a Pod. Kubernetes gives a cluster IP to one Service at
    /// a time, so the older of two has released it.
    pub(super) fn one_for_each_address(all: &Destinations, list: Vec<OutboundListener>) -> Self {
        let rank =
            |index: usize| all.by_kri(&list[index].destination).filter(|d| !is_headless(d)).map(|d| d.creation_time);
        let mut owners = BTreeMap::new();
        for (index, outbound) in list.iter().enumerate() {
            let owner = owners.entry((&outbound.address, outbound.port)).or_insert(index);
            if *owner != index && rank(index) > rank(*owner) {
                *owner = index;
            }
        }
        let kept: BTreeSet<_> = owners.into_values().collect();
        let destinations = list.iter().filter_map(|outbound| all.by_kri(&outbound.destination));
        let hostnames =
            digest(destinations.map(|it| (it.vips.first(), &it.hostnames, it.is_hidden_from_dns)).collect::<Vec<_>>());
        let mut listeners = Vec::new();
        let mut names_only = Vec::new();
        for (index, outbound) in list.into_iter().enumerate() {
            if kept.contains(&index) { listeners.push(outbound) } else { names_only.push(outbound) }
        }
        Self { hostnames, ..Self::new(listeners, names_only, Vec::new()) }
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

/// All of a destination that decides about the outbounds and the DNS names of proxies.
pub(super) fn addressing(destination: &Destination) -> impl PartialEq {
    let Destination { key, kri, labels, is_local, ports, vips, creation_time, hostnames, is_hidden_from_dns, details } =
        destination;
    let pod = match details {
        Details::Service { selector, .. } => selector.dataplane_ref.as_ref(),
        Details::External(_) | Details::MultiZone(_) => None,
    };
    (key, kri, labels, is_local, ports, vips, creation_time, hostnames, is_hidden_from_dns, pod)
}

pub(super) fn is_headless(service: &Destination) -> bool {
    service.labels.get(IS_HEADLESS_SERVICE).is_some_and(|label| label == "true")
}

/// A headless service has its addresses only while the Dataplane of its Pod confirms them. The address of a former Pod may
/// belong to somebody else already, whose calls must not be taken.
pub(super) fn with_confirmed_addresses(view: &MeshView, mut service: Destination) -> Destination {
    let Details::Service { selector, .. } = &service.details else { return service };
    let Some(pod) = selector.dataplane_ref.as_ref().filter(|_| service.is_local && is_headless(&service)) else {
        return service;
    };
    let address = view.dataplanes.get(&pod.name).and_then(|entry| entry.spec.address().parse::<IpAddr>().ok());
    let is_confirmed = address.is_some_and(|address| {
        // A Dataplane has only the first address of a dual-stack Pod.
        let vips = service.vips.iter().filter_map(|vip| vip.parse::<IpAddr>().ok());
        let mut of_family = vips.filter(|vip| vip.is_ipv4() == address.is_ipv4()).peekable();
        of_family.peek().is_none() || of_family.any(|vip| vip == address)
    });
    // A Pod without a sidecar is reached through the passthrough. A listener without endpoints prevents that.
    let is_blocked = address.is_none() && ServiceInstances::new(view, &service).plaintext_forbidden_by().is_some();
    if !is_confirmed && !is_blocked {
        service.vips.clear();
    }
    service
}
