//! The validation of a resource that a user writes: through the REST API, through Kubernetes, or by an import.

use model::document::Submission;
use model::kinds::mesh_proxy_patch::MeshProxyPatch;
use model::kinds::mesh_rollout::{MeshRollout, RolloutPolicy};
use model::{DecodeError, Document, Kind, Violations, labels, names, registry};

use super::mesh_proxy_patch;

/// Checks a resource against the rules of its kind, and against those that need Envoy's definitions.
///
/// Rules that depend on the writer, the transport or other resources are up to the caller.
pub fn validate_resource(kind: Kind, document: &Document<'_>) -> Violations {
    let mut violations = (kind.codec.validate)(document);
    if let Some(patch) = document.spec.get::<MeshProxyPatch>() {
        violations.append(mesh_proxy_patch::validate(patch));
    }
    for (index, policy) in document.spec.get::<MeshRollout>().iter().flat_map(|it| &it.policies).enumerate() {
        violations.nest(&format!("spec.policies[{index}]"), validate_staged(document.mesh, policy));
    }
    violations
}

/// Checks a policy in a rollout like one that is written directly.
fn validate_staged(
    mesh: &str,
    RolloutPolicy { kind, name, namespace, labels, spec, .. }: &RolloutPolicy,
) -> Violations {
    let mut violations = names::check_name(name);
    namespace.iter().flat_map(|it| names::dns_1123_label(it)).for_each(|why| violations.add("namespace", why));
    for check in [labels::check_syntax, labels::check_known, labels::check_size] {
        violations.append(check(labels));
    }
    let Some((kind, spec)) = registry::by_name(kind).filter(|kind| kind.is_policy).zip(spec.as_ref()) else {
        return violations;
    };
    violations.append(names::check_display_name(kind, name));
    match Submission::read_strict(kind, serde_json::json!({"type": kind.name, "name": name, "spec": spec})) {
        Ok(read) => violations.append(validate_resource(kind, &Document { mesh, name, labels, spec: &read.spec })),
        Err(DecodeError::Invalid(found)) => violations.append(found),
        Err(DecodeError::Malformed(why)) => violations.add("", why),
    }
    violations
}
