//! Recognizes the resources that a control plane creates for a mesh by their names.

use crate::descriptor::Kind;
use crate::labels;
use crate::names::is_like_synced;
use crate::registry::{MESH_IDENTITY, MESH_TRAFFIC_PERMISSION};
use crate::resource::Resource;

/// The name of the default MeshIdentity, without that of the mesh.
pub const IDENTITY_PREFIX: &str = "mesh-identity-all-";
/// The name of the default MeshTrafficPermission, without that of the mesh.
pub const PERMISSION_PREFIX: &str = "mesh-own-workloads-";

/// Whether a resource is the default MeshIdentity of its mesh, edited or not.
pub fn is_default_identity(resource: &Resource) -> bool {
    has_default_name(resource, MESH_IDENTITY, IDENTITY_PREFIX)
}

/// Whether this is the name of the default MeshIdentity of a mesh, or of its MeshTrust. The hash of a zone's copy and a
/// namespace may follow it.
pub fn is_default_identity_name(mesh: &str, name: &str) -> bool {
    let rest = name.strip_prefix(IDENTITY_PREFIX).and_then(|rest| rest.strip_prefix(mesh));
    let suffix = rest.and_then(|rest| rest.split('.').next());
    suffix.is_some_and(|suffix| suffix.is_empty() || suffix.rfind('-') == Some(0) && is_like_synced(suffix))
}

/// Whether a resource is the default MeshTrafficPermission of its mesh, edited or not.
pub fn is_default_permission(resource: &Resource) -> bool {
    has_default_name(resource, MESH_TRAFFIC_PERMISSION, PERMISSION_PREFIX)
}

/// Whether a resource of the operator has this kind, and this name followed by that of its mesh.
pub(crate) fn has_default_name(resource: &Resource, kind: Kind, prefix: &str) -> bool {
    resource.key.kind == kind
        && crate::kri::display_name(resource).strip_prefix(prefix) == Some(&*resource.key.mesh)
        && matches!(resource.label(labels::POLICY_ROLE), None | Some("system"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_of_a_user_may_start_like_the_default_one() {
        for (name, is_default) in [
            ("mesh-identity-all-shop", true),
            ("mesh-identity-all-shop.kuma-system", true),
            ("mesh-identity-all-shop-7f2v692fdzb7fzw6", true),
            ("mesh-identity-all-shop-7f2v692fdzb7fzw6.kuma-system", true),
            ("mesh-identity-all-shop-databases", false),
            ("mesh-identity-all-shops", false),
            ("mesh-identity-all-databases", false),
        ] {
            assert_eq!(is_default_identity_name("shop", name), is_default, "{name}");
        }
    }
}
