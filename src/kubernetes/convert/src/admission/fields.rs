//! Refuses objects with unknown fields. The CRDs preserve such fields, so this works for every client.

use model::input::unknown_object_fields;
use model::{crd, labels};

use super::review::{AdmissionRequest, Refusal, WriteOperation};

/// Checks the fields of a written object, and returns warnings.
///
/// An object that was stored with unknown fields only gets warnings while its spec is unchanged, so that controllers can
/// still update its labels and finalizers.
pub(super) fn check(request: &AdmissionRequest) -> Result<Vec<String>, Refusal> {
    if request.kind.group != crd::GROUP || request.operation == WriteOperation::Delete {
        return Ok(Vec::new());
    }
    let kind = &request.kind.kind;
    let new = &request.object;
    let old = &request.old_object;
    let unknown = unknown_object_fields(kind, new);
    let is_unchanged = || new["spec"] == old["spec"] && unknown == unknown_object_fields(kind, old);
    if !unknown.is_empty() && !is_unchanged() {
        return Err(Refusal::Invalid { name: request.name.clone(), kind: kind.clone(), violations: unknown });
    }
    let mut warnings: Vec<_> = unknown.0.iter().map(|one| format!("{}: {}", one.field, one.message)).collect();
    let metadata = &new["metadata"];
    if metadata["annotations"].get(labels::MESH).is_some_and(|mesh| *mesh != metadata["labels"][labels::MESH]) {
        warnings.push(format!("annotation {} has no effect: set it as a label", labels::MESH));
    }
    Ok(warnings)
}
