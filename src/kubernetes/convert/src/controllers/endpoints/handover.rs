//! Hands the calls of a Service over to Pods that were ready before it selected them.
//!
//! Their sidecars may not have the port yet, and callers may not accept their identity. So they are `Joining` at first, and the
//! Pods that they replace keep the calls. The leader marks them as `Ready` when the proxies have acknowledged both.
//! A Pod that starts in a Service needs none of this, because it is listed before it is ready.

use std::collections::BTreeSet;

use model::kinds::mesh_service::EndpointState::{Joining, Ready};
use model::kinds::mesh_service::{EndpointState, PodEndpoint, ServiceEndpoints};

use super::slices::Pods;

/// The next step from the stored endpoints to the wanted ones.
pub(in crate::controllers) fn next_step(
    stored: &ServiceEndpoints,
    mut wanted: Vec<PodEndpoint>,
    pods: &Pods<'_>,
) -> Vec<PodEndpoint> {
    if stored.partial || EndpointState::called(stored.pods.iter().map(|pod| pod.state)).is_none() {
        return wanted;
    }
    let known: BTreeSet<_> = stored.pods.iter().filter(|pod| pod.state != Joining).flat_map(targets).collect();
    for pod in wanted.iter_mut().filter(|pod| pod.state == Ready) {
        if !targets(pod).all(|target| known.contains(&target)) {
            pod.state = Joining;
        }
    }
    if wanted.iter().all(|pod| pod.state != Joining) {
        return wanted;
    }
    let decided: BTreeSet<_> = wanted.iter().filter(|pod| pod.state != Joining).flat_map(targets).collect();
    let is_replaced = |old: &&PodEndpoint| old.state == Ready && !targets(old).any(|target| decided.contains(&target));
    let still_serves = |old: &&PodEndpoint| {
        let pod = old.name.rsplit_once('.').and_then(|(name, _)| pods.get(name));
        pod.is_some_and(|pod| pod.is_ready() && pod.status.has_address(&old.address))
    };
    let kept: Vec<_> = stored.pods.iter().filter(is_replaced).filter(still_serves).cloned().collect();
    wanted.extend(kept);
    wanted
}

fn targets(pod: &PodEndpoint) -> impl Iterator<Item = (&str, &str, u16)> {
    pod.ports.values().map(|port| (&*pod.name, &*pod.address, *port))
}
