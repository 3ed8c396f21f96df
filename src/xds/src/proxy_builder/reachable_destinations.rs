//! Determines which destinations a proxy can call, and on which addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use policy::PolicyTarget as Candidate;

use crate::generators::outbound::OutboundListener;
use crate::view::vips::vip_outbounds;
use crate::view::{
    BackendSelector, DESTINATION_KINDS, DataplaneEntry, Destination, MeshView, Outbounds, reachable_backends,
};

/// The outbounds of a proxy. `by_vip`: it listens on the virtual addresses of destinations, because it
/// uses a transparent proxy or binds them.
pub(super) fn outbounds(view: &MeshView, entry: &DataplaneEntry, by_vip: bool) -> Outbounds {
    if !by_vip {
        return Outbounds::new(named_outbounds(view, entry));
    }
    let own = view.own_addresses(entry);
    if entry.reach.all || entry.spec.networking.as_ref().is_none_or(|n| n.transparent_proxying.is_none()) {
        return view.vip_outbounds_without(&own);
    }
    let mut found: BTreeMap<_, OutboundListener> = BTreeMap::new();
    for reference in &entry.reach.refs {
        for destination in destinations_of(view, reference) {
            for outbound in vip_outbounds(&destination, reference.ports(&destination)) {
                if !own.contains(outbound.address.as_str()) {
                    let kind = DESTINATION_KINDS.iter().position(|kind| *kind == destination.key.kind);
                    let place = (kind, destination.key.clone(), outbound.port, outbound.address.clone());
                    found.insert(place, outbound);
                }
            }
        }
    }
    Outbounds::new(view.one_for_each_address(found.into_values().collect()))
}

fn candidates(view: &MeshView, reference: &BackendSelector) -> Vec<Arc<Candidate>> {
    view.policies().destinations().select(reference.kind, &reference.labels)
}

fn destinations_of(view: &MeshView, reference: &BackendSelector) -> Vec<Arc<Destination>> {
    candidates(view, reference).iter().filter_map(|found| view.destination(&found.kri).cloned()).collect()
}

/// The outbounds that a Dataplane lists itself. One whose destination is not there is left out.
fn named_outbounds(view: &MeshView, entry: &DataplaneEntry) -> Vec<OutboundListener> {
    let outbound = |outbound: &model::kinds::dataplane::Outbound| {
        let reference = reachable_backends::of_outbound(outbound.backend_ref.as_ref()?, &entry.labels)?;
        let found = candidates(view, &reference);
        let meant = found.iter().min_by_key(|found| found.precedence())?;
        let destination = view.destination(&meant.kri)?;
        let port = destination.port(reference.section.as_deref().unwrap_or_default())?;
        Some(OutboundListener {
            address: outbound.listen_address().to_owned(),
            port: u16::try_from(outbound.port).ok()?,
            destination: destination.port_kri(port),
        })
    };
    // A listener has the name of its destination, so only the last outbound for one counts.
    let mut seen = BTreeSet::new();
    let last_first = entry.spec.outbounds().iter().rev().filter_map(outbound);
    let mut list: Vec<_> = last_first.filter(|outbound| seen.insert(outbound.destination.clone())).collect();
    list.reverse();
    list
}
