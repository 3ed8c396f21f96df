//! The validation of a resource that a user writes: through the REST API, through Kubernetes, or by an import.

use model::kinds::mesh_proxy_patch::MeshProxyPatch;
use model::{Document, Kind, Violations};

use super::mesh_proxy_patch;

/// Checks a resource against the rules of its kind, and against those that need Envoy's definitions.
///
/// Rules that depend on the writer, the transport or other resources are up to the caller.
pub fn validate_resource(kind: Kind, document: &Document<'_>) -> Violations {
    let mut violations = (kind.codec.validate)(document);
    if let Some(patch) = document.spec.get::<MeshProxyPatch>() {
        violations.append(mesh_proxy_patch::validate(patch));
    }
    violations
}
