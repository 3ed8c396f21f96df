//! Determines which destinations a proxy can call, and on which addresses.

use std::collections::BTreeSet;

use model::labels::{GATEWAY, NAMESPACE};
use model::{Fault, FaultReason, Kri};
use policy::Shadow;
use policy::backend::Unresolved;

use super::redirection_of;
use crate::bootstrap::{Feature, ProxyMetadata};
use crate::generators::outbound::OutboundListener;
use crate::view::{DataplaneEntry, MeshView, Outbounds, reachable_backends};

/// The outbounds of a proxy. `by_vip`: it listens on the virtual addresses of destinations, because it
/// uses a transparent proxy or binds them.
pub(super) fn outbounds(view: &MeshView, entry: &DataplaneEntry, shadow: Shadow, by_vip: bool) -> Outbounds {
    if !by_vip {
        return named_outbounds(view, entry);
    }
    if !view.is_scoped(entry, shadow) {
        return view.all_outbounds();
    }
    // The view reports the proxies that it knows to be transparent.
    if !view.is_declared_transparent(entry)
        && let Some(warning) = view.missing_scope(entry, shadow)
    {
        return Outbounds::new(Vec::new(), Vec::new(), vec![warning]);
    }
    view.scoped_outbounds(entry, shadow)
}

/// Whether a proxy with these ports in its scope can have an outbound for one of them. Unless it uses virtual addresses, its Dataplane
/// has to list it. `read_metadata` returns `None` if the proxy has never connected.
pub fn may_call(
    view: &MeshView,
    entry: &DataplaneEntry,
    ports: &BTreeSet<Kri>,
    read_metadata: impl FnOnce() -> Option<ProxyMetadata>,
) -> bool {
    let uses_vips = |metadata: ProxyMetadata| {
        redirection_of(&entry.spec, &metadata).enabled(entry.spec.address()) || metadata.has(Feature::BindOutbounds)
    };
    view.is_declared_transparent(entry)
        || entry.spec.is_zone_proxy()
        || entry.labels.contains_key(GATEWAY)
        || named_outbounds(view, entry).list.iter().any(|outbound| ports.contains(&outbound.destination))
        || read_metadata().is_none_or(uses_vips)
}

/// The outbounds that a Dataplane lists itself. One whose destination is not there is left out.
fn named_outbounds(view: &MeshView, entry: &DataplaneEntry) -> Outbounds {
    let referrer = view.settings().referrer(entry.resource.label(NAMESPACE).unwrap_or_default(), None);
    let mut problem = None;
    let outbound = |(index, outbound): (usize, &model::kinds::dataplane::Outbound)| {
        let reference = reachable_backends::select_for_outbound(outbound.backend_ref.as_ref()?, &entry.labels)?;
        let meant = referrer.choose(reference.kind, &reference.labels, view.policies().destinations());
        if let Err(why @ Unresolved::OnlyElsewhere) = meant {
            let message = format!("networking.outbound[{index}].backendRef is not used: {why}");
            problem =
                Some(Fault { key: entry.resource.key.clone(), reason: FaultReason::UnresolvedReference, message });
        }
        let destination = view.destination(&meant.ok()?.kri)?;
        let port = destination.port(reference.section.as_deref().unwrap_or_default())?;
        Some(OutboundListener::new(
            outbound.listen_address(),
            outbound.port.try_into().ok()?,
            destination.port_kri(port),
        ))
    };
    // A listener has the name of its destination, so only the last outbound for one counts.
    let mut seen = BTreeSet::new();
    let last_first = entry.spec.outbounds().iter().enumerate().rev().filter_map(outbound);
    let (mut list, repeated): (Vec<_>, Vec<_>) =
        last_first.partition(|outbound| seen.insert(outbound.destination.clone()));
    list.reverse();
    let of_repeated = repeated.first().map(|OutboundListener { port, destination, .. }| {
        let message =
            format!("networking.outbound with port {port} is not used: a later outbound leads to {destination} too");
        Fault { key: entry.resource.key.clone(), reason: FaultReason::InvalidResource, message }
    });
    Outbounds::new(list, Vec::new(), problem.into_iter().chain(of_repeated).collect())
}
