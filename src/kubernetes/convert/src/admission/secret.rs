//! Secrets of Kuma, which are Secrets of Kubernetes with a type of their own.

use model::{Violations, labels};
use serde_json::Value;

use super::review::{AdmissionRequest, Allowance, Refusal, WriteOperation};

const MESH_SECRET: &str = "system.kuma.io/secret";
const GLOBAL_SECRET: &str = "system.kuma.io/global-secret";

/// Whether a Secret may be written like this. Secrets of others are left alone.
///
/// # Errors
/// Why it is refused.
pub fn check_secret(request: &AdmissionRequest) -> Result<Allowance, Refusal> {
    let secret = &request.object;
    let old = &request.old_object;
    let kind = secret["type"].as_str().unwrap_or_default();
    if request.operation == WriteOperation::Delete || ![MESH_SECRET, GLOBAL_SECRET].contains(&kind) {
        return Ok(Allowance::default());
    }
    let field = format!("metadata.labels[{:?}]", labels::MESH);
    let mut violations = Violations::new();
    if kind == GLOBAL_SECRET && label(secret).is_some() {
        violations.add(field, "mesh cannot be set on global secret");
    } else if kind == MESH_SECRET && !old.is_null() && mesh(secret) != mesh(old) {
        violations.add(field, "cannot change mesh of the Secret. Delete the Secret first and apply it again.");
    }
    if secret["data"]["value"].as_str().unwrap_or_default().is_empty() {
        violations.add("data.value", "cannot be empty.");
    }
    let name = secret["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    violations.into_result().map_err(|violations| Refusal::Invalid { name, kind: "Secret".to_owned(), violations })?;
    Ok(Allowance::default())
}

fn label(secret: &Value) -> Option<&str> {
    secret["metadata"]["labels"][labels::MESH].as_str()
}

fn mesh(secret: &Value) -> &str {
    label(secret).filter(|mesh| !mesh.is_empty()).unwrap_or("default")
}
