//! Defaults for calls to the ports of a workload that have no inbound.

use super::mesh_circuit_breaker;
use crate::envoy::seconds;
use crate::names::PASSTHROUGH_INBOUND;
use crate::resource_set::{ListenerResource, Origin, ResourceSet};

/// Lifts Envoy's idle timeout and limits, unless a patch has set them. No other policy can select these ports to do that.
pub(crate) fn lift_limits(set: &mut ResourceSet) {
    let listeners = set.listeners_of_mut(Origin::Transparent).filter(|it| it.name().starts_with(PASSTHROUGH_INBOUND));
    for proxy in listeners.flat_map(ListenerResource::tcp_proxies_mut) {
        proxy.idle_timeout.get_or_insert(seconds(0));
    }
    let clusters = set.clusters_of_mut(Origin::Transparent).filter(|it| it.name().starts_with(PASSTHROUGH_INBOUND));
    clusters.for_each(|resource| mesh_circuit_breaker::lift_limits(&mut resource.cluster));
}
