//! Finds a stored service by its name, and the Dataplanes that belong to it.

use std::sync::Arc;

use analysis::explain::find_stored_service;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneService;
use model::kinds::mesh_service::{MeshService, ServiceEndpoints};
use model::labels::ZONE;
use model::registry::{KINDS, MESH_SERVICE};
use model::{Kri, Resource};
use store::State;

use crate::request::call::Call;
use crate::response::errors::Problem;

/// The services of the mesh in the path, of the kinds that the parameter `type` admits.
pub(super) fn services<'a>(call: &'a Call, state: &'a State) -> Result<Vec<&'a Arc<Resource>>, Problem> {
    call.mesh(state)?;
    let kinds =
        KINDS.iter().filter(|it| it.is_destination && call.query.non_empty("type").is_none_or(|name| name == it.name));
    let kinds: Vec<_> = kinds.copied().collect();
    if kinds.is_empty() {
        return Err(Problem::bad_request("type: expected MeshService, MeshMultiZoneService or MeshExternalService"));
    }
    Ok(kinds.into_iter().flat_map(|kind| state.in_mesh(kind, call.param("mesh"))).collect())
}

pub(super) fn find<'a>(call: &'a Call, state: &'a State, name: &str) -> Result<&'a Arc<Resource>, Problem> {
    find_stored_service(&services(call, state)?, name)
        .map_err(|error| crate::explain::problem_titled("Could not find the service", error))
}

/// The MeshServices of a MeshMultiZoneService; otherwise the service itself.
pub(super) fn members<'a>(state: &'a State, service: &'a Arc<Resource>) -> Vec<&'a Arc<Resource>> {
    let Some(spec) = service.spec::<MeshMultiZoneService>() else { return vec![service] };
    let all = state.in_mesh(MESH_SERVICE, &service.key.mesh);
    all.filter(|it| spec.selector.mesh_service.matches(&it.meta.labels)).collect()
}

/// Whether a MeshService selects a Dataplane. Both can be copies from zones.
pub(crate) fn selector_of(service: &Resource) -> impl Fn(&Resource) -> bool {
    let listed = ServiceEndpoints::dataplanes_of(service);
    move |dataplane| {
        let Some(MeshService { selector, .. }) = service.spec::<MeshService>() else { return false };
        match (&selector.dataplane_ref, &selector.dataplane_labels) {
            _ if service.label(ZONE).zip(dataplane.label(ZONE)).is_some_and(|(a, b)| a != b) => false,
            _ if listed.contains(&*dataplane.key.name) => true,
            (Some(named), _) => {
                *dataplane.key.name == *named.name
                    || analysis::namespaced_name(&Kri::from_resource(dataplane)) == named.name
            }
            (None, Some(labels)) => labels.matches(&dataplane.meta.labels),
            (None, None) => false,
        }
    }
}
