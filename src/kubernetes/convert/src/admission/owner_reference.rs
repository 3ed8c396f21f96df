//! Resources belong to their mesh: when it is deleted, Kubernetes deletes them.

use model::{Scope, labels, names, registry};
use serde_json::json;

use super::patch::difference;
use super::resource_object::ResourceObject;
use super::review::{AdmissionRequest, Allowance, Refusal};
use super::settings::{AdmissionSettings, ClusterState};

/// Adds the mesh of a resource to its owners. So a mesh must exist before its resources do. Those that come from another
/// control plane are deleted by it, and MeshServices belong to their Services.
///
/// # Errors
/// Why the object is refused.
pub fn add_owner(
    request: &AdmissionRequest,
    settings: &AdmissionSettings,
    cluster: &ClusterState<'_>,
) -> Result<Allowance, Refusal> {
    let resource = ResourceObject::read(request)?.filter(|resource| {
        let is_copy = resource.labels.get(labels::ORIGIN).is_some_and(|origin| origin == labels::ORIGIN_GLOBAL);
        let is_owned = resource.kind == registry::MESH_SERVICE;
        resource.kind.scope == Scope::Mesh && !is_copy && !is_owned && !settings.skips_mesh_owner
    });
    let Some(resource) = resource else { return Ok(Allowance::default()) };
    let mesh = &resource.mesh;
    let name = resource.meta.name;
    let invalid = |violations| Refusal::Invalid { name, kind: resource.kind.name.to_owned(), violations };
    names::check_mesh(mesh).into_result().map_err(invalid)?;
    let uid = cluster
        .meshes
        .get(mesh)
        .ok_or_else(|| Refusal::Failed { code: 400, message: format!("meshes.kuma.io {mesh:?} not found") })?;
    let owner = json!({"apiVersion": model::crd::API_VERSION, "kind": "Mesh", "name": mesh, "uid": uid});
    let mut object = request.object.clone();
    match &mut object["metadata"]["ownerReferences"] {
        serde_json::Value::Array(owners) if owners.contains(&owner) => {}
        serde_json::Value::Array(owners) => owners.push(owner),
        other => *other = json!([owner]),
    }
    Ok(Allowance { patch: difference(&request.object, &object), warnings: Vec::new() })
}
