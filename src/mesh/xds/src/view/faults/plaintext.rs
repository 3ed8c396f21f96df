//! Finds the services whose Pods or machines are called in plaintext, or not at all, because they have no sidecar.

use std::collections::{BTreeMap, BTreeSet};

use model::Fault;
use model::FaultReason::{PlaintextEndpoints, PlaintextForbidden};
use model::kinds::mesh_service::EndpointState;
use model::labels::SERVICE_NAME;

use crate::view::endpoints::ServiceInstances;
use crate::view::vips::is_headless;
use crate::view::{Destination, MeshView};

/// Reports each Service once, although a headless one has a MeshService for each Pod.
pub(super) fn check(view: &MeshView, found: &mut Vec<Fault>) {
    let mut by_service = BTreeMap::new();
    let keys: BTreeSet<_> = view.destinations.with_plaintext().collect();
    for service in keys.into_iter().filter_map(|key| view.destinations.get(key)) {
        let instances = ServiceInstances::new(view, service);
        if instances.listed_machines().is_some() {
            found.extend(report_machines(view, service, &instances));
            continue;
        }
        let is_forbidden = instances.plaintext_forbidden_by().is_some();
        let called = instances.pods_without_sidecar().filter(|pod| pod.state != EndpointState::NotReady);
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
    let instances = ServiceInstances::new(view, service);
    let count = pods.len();
    let first = pods.first()?;
    let namespace = &service.kri.namespace;
    let has_sidecars = pods.iter().all(|pod| view.dataplanes.get(pod).is_some());
    let (cause, remedy) = if has_sidecars {
        ("exclude a port from their sidecar", "remove the port from traffic.kuma.io/exclude-inbound-ports")
    } else if instances.pods_without_sidecar().all(|pod| pod.host_network) {
        ("use the network of their node", "annotate the Service with kuma.io/ignore: \"true\"")
    } else {
        ("have no sidecar", "restart them with sidecar injection enabled")
    };
    let subject = format!("Pods of the Service {name} {cause} ({count}, such as {first:?})");
    if let Some(policy) = instances.plaintext_forbidden_by() {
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

/// Reports the listed machines that have no sidecar, and those that have joined and should leave the list.
fn report_machines(view: &MeshView, service: &Destination, instances: &ServiceInstances<'_, '_>) -> Option<Fault> {
    let machines = service.ports.iter().flat_map(|port| instances.list_machines(port));
    let unjoined = machines.filter(|machine| machine.dataplane.is_none());
    let unjoined = BTreeSet::from_iter(unjoined.map(|machine| machine.endpoint.address.as_str()));
    let listed = instances.pods_without_sidecar().map(|machine| machine.address.as_str());
    let joined = BTreeSet::from_iter(listed.filter(|address| !unjoined.contains(address)));
    let policy = instances.plaintext_forbidden_by().filter(|_| !unjoined.is_empty());
    let of_unjoined = describe_addresses(&unjoined).map(|addresses| match policy {
        Some(policy) => format!(
            "instances have no sidecar ({addresses}) and get no calls from the mesh, because the MeshTLS {:?} is Strict: \
             run kuma-dp join there, or make that MeshTLS Permissive",
            policy.display_name()
        ),
        None => format!(
            "instances have no sidecar ({addresses}) and are called in plaintext, without permissions: run kuma-dp join there"
        ),
    });
    let of_joined = describe_addresses(&joined).map(|addresses| {
        format!(
            "instances have joined ({addresses}), but count as having no sidecar again when their Dataplanes are \
             deleted: remove their addresses from spec.instancesWithoutSidecar"
        )
    });
    let message = Vec::from_iter(of_unjoined.into_iter().chain(of_joined)).join("; ");
    match policy {
        Some(_) => Some(Fault::new(&service.key, PlaintextForbidden, message)),
        // Without identities, all calls are plaintext.
        None => (!view.identities.is_empty()).then(|| Fault::new(&service.key, PlaintextEndpoints, message)),
    }
}

/// Names the first few addresses; `None` if there are none.
fn describe_addresses(addresses: &BTreeSet<&str>) -> Option<String> {
    const NAMED_MAX: usize = 5;
    (!addresses.is_empty()).then(|| model::names::list_first(addresses, NAMED_MAX))
}
