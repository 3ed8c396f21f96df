//! The virtual addresses of the destinations of a mesh.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::labels::IS_HEADLESS_SERVICE;

use super::MeshView;
use super::destinations::{Destination, Port};
use crate::generators::outbound::OutboundListener;
use crate::proxy_config::digest::{InputsHash, digest};

/// The outbounds of a proxy. Proxies share equal ones.
#[derive(Clone, Debug, Default)]
pub struct Outbounds {
    /// In the order of [`MeshView::destinations`].
    pub list: Arc<Vec<OutboundListener>>,
    /// A hash of the outbounds.
    pub hash: InputsHash,
}

impl Outbounds {
    pub fn new(list: Vec<OutboundListener>) -> Self {
        let places = list.iter().map(|outbound| (&outbound.address, outbound.port, &outbound.destination));
        Self { hash: digest(places.collect::<Vec<_>>()), list: Arc::new(list) }
    }
}

/// All destination ports with their virtual addresses.
#[derive(Debug)]
pub(crate) struct Vips {
    outbounds: Outbounds,
    addresses: BTreeSet<(String, u16)>,
}

impl Vips {
    fn of(view: &MeshView) -> Self {
        let list = view.one_for_each_address(view.destinations().flat_map(|d| vip_outbounds(d, &d.ports)).collect());
        let addresses = list.iter().map(|outbound| (outbound.address.clone(), outbound.port)).collect();
        Self { outbounds: Outbounds::new(list), addresses }
    }
}

/// These ports of a destination, each with every virtual address.
pub(crate) fn vip_outbounds(destination: &Destination, ports: &[Port]) -> impl Iterator<Item = OutboundListener> {
    ports.iter().flat_map(|port| {
        destination.vips.iter().map(|vip| OutboundListener {
            address: vip.clone(),
            port: port.number,
            destination: destination.port_kri(port),
        })
    })
}

impl MeshView {
    /// Envoy refuses a second listener for an address, and several headless Services can lead to the same port of a Pod.
    /// The first one counts, but a cluster IP comes before the address of a Pod.
    pub(crate) fn one_for_each_address(&self, list: Vec<OutboundListener>) -> Vec<OutboundListener> {
        let is_headless = |index: usize| {
            let label = self.destination(&list[index].destination).and_then(|d| d.labels.get(IS_HEADLESS_SERVICE));
            label.is_some_and(|label| label == "true")
        };
        let mut owners = BTreeMap::new();
        for (index, outbound) in list.iter().enumerate() {
            let owner = owners.entry((&outbound.address, outbound.port)).or_insert(index);
            if *owner != index && is_headless(*owner) && !is_headless(index) {
                *owner = index;
            }
        }
        let kept: BTreeSet<_> = owners.into_values().collect();
        list.into_iter().enumerate().filter_map(|(index, outbound)| kept.contains(&index).then_some(outbound)).collect()
    }

    /// The outbounds of a proxy that can call every destination. Addresses on which the proxy itself
    /// listens are left out: an outbound there would intercept its own inbound traffic.
    pub(crate) fn vip_outbounds_without(&self, own: &BTreeSet<(&str, u16)>) -> Outbounds {
        let vips = self.vips.get_or_init(|| Vips::of(self));
        let is_own = |outbound: &&OutboundListener| own.contains(&(outbound.address.as_str(), outbound.port));
        if !own.iter().any(|(address, port)| vips.addresses.contains(&((*address).to_owned(), *port))) {
            return vips.outbounds.clone();
        }
        Outbounds::new(vips.outbounds.list.iter().filter(|outbound| !is_own(outbound)).cloned().collect())
    }
}
