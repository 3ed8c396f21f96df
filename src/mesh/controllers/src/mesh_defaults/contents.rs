//! Tells what users have written in a mesh from what the control plane has created there. Only the latter is deleted with the
//! mesh unless the user asks for more.

use std::sync::Arc;

use model::defaults::is_default_policy;
use model::kinds::mesh_trust::MeshTrustStatus;
use model::kinds::mesh_trust::rollout::TRUSTED_ZONE;
use model::kinds::references::{is_generated_key, is_stored_secret};
use model::labels::{MANAGED_BY, gateway_route};
use model::registry::{DATAPLANE, KINDS, MESH_ROLLOUT, SECRET};
use model::{Resource, Scope};
use store::State;

/// Whether a user has written a resource that would be deleted with its mesh. Dataplanes and Secrets without an owner stay. A
/// MeshRollout only describes the way of other resources.
pub fn is_user_content(resource: &Resource) -> bool {
    let kind = resource.key.kind;
    if kind == SECRET {
        return resource.meta.owner.is_some() && is_stored_secret(resource) && !is_generated_key(resource);
    }
    let is_generated = resource.label(MANAGED_BY).is_some()
        || gateway_route(&resource.meta.labels).is_some()
        || resource.label(TRUSTED_ZONE).is_some()
        || resource.status::<MeshTrustStatus>().is_some_and(|status| status.origin.is_some());
    kind.scope == Scope::Mesh
        && !kind.read_only
        && ![DATAPLANE, MESH_ROLLOUT].contains(&kind)
        && !is_generated
        && !is_default_policy(resource)
}

/// The resources of a mesh for which [`is_user_content`] holds. On a global control plane they include those of its zones.
pub fn list_user_contents<'a>(state: &'a State, mesh: &'a str) -> impl Iterator<Item = &'a Arc<Resource>> {
    let kinds = KINDS.iter().filter(|kind| kind.scope == Scope::Mesh);
    kinds.flat_map(move |kind| state.in_mesh(*kind, mesh)).filter(|resource| is_user_content(resource))
}
