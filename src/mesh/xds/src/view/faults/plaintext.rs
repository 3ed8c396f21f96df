//! Finds the services whose Pods are called in plaintext, or not at all, because they have no sidecar.

use std::collections::{BTreeMap, BTreeSet};

use model::Fault;
use model::FaultReason::{PlaintextEndpoints, PlaintextForbidden};
use model::kinds::mesh_service::EndpointState;
use model::labels::SERVICE_NAME;

use crate::view::vips::is_headless;
use crate::view::{Destination, MeshView};

/// Reports each Service once, although a headless one has a MeshService for each Pod.
pub(super) fn check(view: &MeshView, found: &mut Vec<Fault>) {
    let mut by_service = BTreeMap::new();
    let keys: BTreeSet<_> = view.destinations.with_plaintext().collect();
    for service in keys.into_iter().filter_map(|key| view.destinations.get(key)) {
        let is_forbidden = view.plaintext_forbidden_by(service).is_some();
        let called = view.pods_without_sidecar(service).filter(|pod| pod.state != EndpointState::NotReady);
        // A Pod in the network of its node cannot have a sidecar, so it is no problem as long as it gets calls.
        for pod in called.filter(|pod| is_forbidden || !pod.host_network) {
            let name = service.labels.get(SERVICE_NAME).map_or(&*service.kri.name, String::as_str);
            let (_, pods) = by_service.entry((&service.kri.namespace, name)).or_insert((service, BTreeSet::new()));
            pods.insert(pod.name.as_str());
        }
    }
    found.extend(by_service.iter().filter_map(|((_, name), (service, pods))| report(view, service, name, pods)));
}

fn report(view: &MeshView, service: &Destination, name: &str, pods: &BTreeSet<&str>) -> Option<Fault> {
    let (count, first, namespace) = (pods.len(), pods.first()?, &service.kri.namespace);
    let has_sidecars = pods.iter().all(|pod| view.dataplanes.get(pod).is_some());
    let (cause, remedy) = if has_sidecars {
        ("exclude a port from their sidecar", "remove the port from traffic.kuma.io/exclude-inbound-ports")
    } else if view.pods_without_sidecar(service).all(|pod| pod.host_network) {
        ("use the network of their node", "annotate the Service with kuma.io/ignore: \"true\"")
    } else {
        ("have no sidecar", "restart them with sidecar injection enabled")
    };
    let subject = format!("Pods of the Service {name} {cause} ({count}, such as {first:?})");
    if let Some(policy) = view.plaintext_forbidden_by(service) {
        let message = format!(
            "{subject} and get no calls from the mesh, because the MeshTLS {:?} is Strict; {remedy}, or exempt the \
             namespace with a Permissive MeshTLS in the system namespace",
            policy.display_name()
        );
        return Some(Fault::new(&service.key, PlaintextForbidden, message));
    }
    let mut message = format!("{subject} and are called in plaintext, without permissions; {remedy}");
    // The MeshService of a gateway's backend would be created again.
    let is_behind_gateway = view.policies().routes_to(&service.labels).any(|route| route.spec.is_gateway_route);
    if !has_sidecars && !is_headless(service) && !is_behind_gateway {
        message += &format!(
            ", or if the Service has left the mesh, run kubectl -n {namespace} delete meshservice {name} (interrupts open connections)"
        );
    }
    // Without identities, all calls are plaintext.
    (!view.identities.is_empty()).then(|| Fault::new(&service.key, PlaintextEndpoints, message))
}
