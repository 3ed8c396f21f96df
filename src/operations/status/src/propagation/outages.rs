//! Services without a ready instance, and meshes that have lost all proxies. Offline Dataplanes do not show these: a Dataplane
//! that its proxy has registered is deleted soon after the proxy stops.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use api_types::{Outage, Outages};
use controllers::services::routed::RoutedServices;
use model::kinds::mesh_service::{
    EndpointState, GENERATOR, MeshService, MeshServiceStatus, ServiceEndpoints, ServiceState,
};
use model::kri::display_name;
use model::labels::MANAGED_BY;
use model::registry::{MESH, MESH_SERVICE};
use model::{Key, Resource};
use store::State;
use xds::MeshView;

/// The outages that concern these resources; without any, all. `online` has the meshes with a proxy at this replica.
pub(super) fn find(state: &State, online: &BTreeSet<&str>, keys: &[Key]) -> Outages {
    let mut outages = Outages::default();
    for mesh in state.list_kind(MESH).map(|mesh| &*mesh.key.name) {
        let outage = |name: &str| Outage { mesh: mesh.to_owned(), name: name.to_owned(), ..Outage::default() };
        let services = || state.in_mesh(MESH_SERVICE, mesh).filter(|service| service.is_local());
        if !online.contains(mesh) && services().any(|service| had_proxies(service)) {
            outages.offline_meshes.insert(outage(""));
        }
        let routed = LazyCell::new(|| RoutedServices::read(state, mesh));
        let unavailable =
            services().filter(|service| is_unavailable(service) && !routed.is_replaced(display_name(service)));
        outages.unavailable_services.extend(
            unavailable.map(|service| Outage { has_instances: has_instances(service), ..outage(&service.key.name) }),
        );
    }
    narrow_to(&mut outages, keys);
    outages
}

/// Keeps the meshes of these resources; without any, everything.
pub(super) fn narrow_to(sum: &mut Outages, keys: &[Key]) {
    if !keys.is_empty() {
        sum.offline_meshes.retain(|outage| keys.iter().any(|key| MeshView::holds(&outage.mesh, key)));
        sum.unavailable_services.clear();
    }
}

/// Adds the report of another replica, which has the same services but other proxies.
pub(super) fn add_replica(sum: &mut Outages, other: &Outages) {
    sum.offline_meshes.retain(|mesh| other.offline_meshes.contains(mesh));
}

/// Adds the report of a zone.
pub(super) fn add_zone(sum: &mut Outages, zone: &str, other: Outages) {
    let in_zone = |outage| Outage { zone: zone.to_owned(), ..outage };
    sum.offline_meshes.extend(other.offline_meshes.into_iter().map(in_zone));
    sum.unavailable_services.extend(other.unavailable_services.into_iter().map(in_zone));
}

/// A generated service outlives its Dataplanes for the deletion grace period.
fn had_proxies(service: &Resource) -> bool {
    service.label(MANAGED_BY) == Some(GENERATOR) || has_dataplanes(service)
}

/// Whether a MeshService has Dataplanes, or Pods or machines without a sidecar.
pub fn has_instances(service: &Resource) -> bool {
    has_dataplanes(service) || states_without_sidecar(service).next().is_some()
}

/// The state of a service does not count these instances, because other zones cannot call them.
fn states_without_sidecar(service: &Resource) -> impl Iterator<Item = EndpointState> {
    let pods = ServiceEndpoints::from_service(service).into_iter().flat_map(|listed| &listed.pods);
    let machines = ServiceEndpoints::from_spec(service).into_iter().flat_map(|listed| listed.pods);
    pods.filter(|pod| pod.without_sidecar).map(|pod| pod.state).chain(machines.map(|machine| machine.state))
}

fn has_dataplanes(service: &Resource) -> bool {
    service.status::<MeshServiceStatus>().is_some_and(|status| status.dataplane_proxies.total > 0)
}

/// Whether a MeshService has no ready instance.
pub fn is_unavailable(service: &Resource) -> bool {
    service.spec::<MeshService>().is_some_and(|spec| spec.state == ServiceState::Unavailable)
        && states_without_sidecar(service).all(|state| state > EndpointState::Joining)
}
