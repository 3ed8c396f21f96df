//! The mode of a Mesh that is written without one. The webhook sets it, so that no proxy can connect to a new mesh before it is closed.

use model::Labels;
use model::kinds::mesh::{Mesh, MeshMode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::review::{AdmissionRequest, WriteOperation};

/// The annotation that is `true` on meshes that have got their defaults, from Kuma or from us.
pub const DEFAULTS_GENERATED: &str = "k8s.kuma.io/mesh-defaults-generated";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The spec that `kubectl apply` was given for a Mesh, if the manifest had the creation time of another object.
pub fn find_exported_spec(annotations: &Labels, creation_time: Option<&str>) -> Option<Mesh> {
    let applied: Value = serde_json::from_str(annotations.get(LAST_APPLIED)?).ok()?;
    let time = applied["metadata"]["creationTimestamp"].as_str()?;
    (Some(time) != creation_time).then(|| Mesh::deserialize(&applied["spec"]).unwrap_or_default())
}

/// Gives a Mesh without a mode the stored one, or `new_mode` if it is new. An imported Mesh stays as it was.
pub(super) fn fill_mode(mesh: &mut Value, request: &AdmissionRequest, new_mode: Option<&MeshMode>) {
    let annotations = Labels::deserialize(&request.object["metadata"]["annotations"]).unwrap_or_default();
    let is_imported = annotations.get(DEFAULTS_GENERATED).is_some_and(|value| value == "true")
        || find_exported_spec(&annotations, None).is_some();
    let mode = if request.operation == WriteOperation::Create && !is_imported {
        json!(new_mode)
    } else {
        request.old_object["spec"]["mode"].clone()
    };
    if mode.is_null() || !mesh["spec"]["mode"].is_null() {
        return;
    }
    match &mut mesh["spec"] {
        Value::Object(spec) => drop(spec.insert("mode".to_owned(), mode)),
        absent => *absent = json!({"mode": mode}),
    }
}
