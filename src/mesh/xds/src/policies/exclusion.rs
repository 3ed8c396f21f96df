//! Decides which policies a proxy may run without.

use model::kinds::mesh_http_route::MeshHttpRoute;
use model::kinds::mesh_trust::MeshTrustStatus;
use model::{Resource, registry};

use super::mesh_proxy_patch::may_control_access;

/// Whether a proxy may run without a policy that it rejects. Policies that may deny access are never left out:
/// permissions, TLS, passthrough, and patches with filters or sockets that authenticate, authorise or run code. The
/// proxy then keeps its last good version, or runs without the resource.
///
/// A MeshTrust only grants access. It may be left out, unless it is that of an identity of this zone.
pub(crate) fn may_be_left_out(resource: &Resource) -> bool {
    // Another route would serve its requests without the check.
    if resource.spec::<MeshHttpRoute>().is_some_and(|route| route.list_access_fields().next().is_some()) {
        return false;
    }
    if resource.key.kind == registry::MESH_PROXY_PATCH {
        return !may_control_access(resource);
    }
    if resource.key.kind == registry::MESH_TRUST {
        return resource.status::<MeshTrustStatus>().is_none_or(|status| status.origin.is_none());
    }
    resource.key.kind.is_policy && !resource.key.kind.may_deny
}
