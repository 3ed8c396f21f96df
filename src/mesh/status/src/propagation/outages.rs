//! Services without a ready instance, and meshes that have lost all proxies. Offline Dataplanes do not show these: a Dataplane
//! that its proxy has registered is deleted soon after the proxy stops.

use std::collections::BTreeSet;

use model::kinds::mesh_service::{
    EndpointState, GENERATOR, MeshService, MeshServiceStatus, ServiceEndpoints, ServiceState,
};
use model::labels::MANAGED_BY;
use model::registry::{MESH, MESH_SERVICE};
use model::{Key, Resource};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::State;
use xds::MeshView;

/// The outages that one replica sees, or the sum of several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Outages {
    /// Meshes whose services have or had Dataplanes, and that have no connected proxy.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) offline_meshes: BTreeSet<Outage>,
    /// Services without a ready instance. Not reported for a single write.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) unavailable_services: BTreeSet<Outage>,
}

/// A mesh or a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Outage {
    /// Only set by a global control plane.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) zone: String,
    pub(crate) mesh: String,
    /// The name of the service in its zone.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) name: String,
    /// Whether the service has instances. Then it is not scaled to zero.
    #[serde(rename = "hasInstances", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_instances: bool,
}

impl Outages {
    /// The outages that concern these resources; without any, all. `online` has the meshes with a proxy at this replica.
    pub(super) fn of(state: &State, online: &BTreeSet<&str>, keys: &[Key]) -> Self {
        let mut outages = Self::default();
        for mesh in state.list_kind(MESH).map(|mesh| &*mesh.key.name) {
            let outage = |name: &str| Outage { mesh: mesh.to_owned(), name: name.to_owned(), ..Outage::default() };
            let services = || state.in_mesh(MESH_SERVICE, mesh).filter(|service| service.is_local());
            if !online.contains(mesh) && services().any(|service| had_proxies(service)) {
                outages.offline_meshes.insert(outage(""));
            }
            let unavailable = services().filter(|service| is_unavailable(service));
            outages.unavailable_services.extend(
                unavailable
                    .map(|service| Outage { has_instances: has_instances(service), ..outage(&service.key.name) }),
            );
        }
        outages.narrow_to(keys);
        outages
    }

    /// Keeps the meshes of these resources; without any, everything.
    pub(super) fn narrow_to(&mut self, keys: &[Key]) {
        if !keys.is_empty() {
            self.offline_meshes.retain(|outage| keys.iter().any(|key| MeshView::holds(&outage.mesh, key)));
            self.unavailable_services.clear();
        }
    }

    /// Adds the report of another replica, which has the same services but other proxies.
    pub(super) fn add_replica(&mut self, other: &Self) {
        self.offline_meshes.retain(|mesh| other.offline_meshes.contains(mesh));
    }

    /// Adds the report of a zone.
    pub(super) fn add_zone(&mut self, zone: &str, other: Self) {
        let in_zone = |outage| Outage { zone: zone.to_owned(), ..outage };
        self.offline_meshes.extend(other.offline_meshes.into_iter().map(in_zone));
        self.unavailable_services.extend(other.unavailable_services.into_iter().map(in_zone));
    }
}

/// A generated service outlives its Dataplanes for the deletion grace period.
fn had_proxies(service: &Resource) -> bool {
    service.label(MANAGED_BY) == Some(GENERATOR) || has_dataplanes(service)
}

pub(crate) fn has_instances(service: &Resource) -> bool {
    has_dataplanes(service) || states_without_sidecar(service).next().is_some()
}

/// The state of a service does not count these Pods, because other zones cannot call them.
fn states_without_sidecar(service: &Resource) -> impl Iterator<Item = EndpointState> {
    let pods = ServiceEndpoints::from_service(service).into_iter().flat_map(|listed| &listed.pods);
    pods.filter(|pod| pod.without_sidecar).map(|pod| pod.state)
}

fn has_dataplanes(service: &Resource) -> bool {
    service.status::<MeshServiceStatus>().is_some_and(|status| status.dataplane_proxies.total > 0)
}

pub(crate) fn is_unavailable(service: &Resource) -> bool {
    service.spec::<MeshService>().is_some_and(|spec| spec.state == ServiceState::Unavailable)
        && states_without_sidecar(service).all(|state| state > EndpointState::Joining)
}
