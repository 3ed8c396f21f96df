//! The mode of a Mesh that is written without one. The webhook sets it, so that no proxy can connect to a new mesh before it is closed.

use model::Labels;
use model::kinds::mesh::{Mesh, MeshMode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::review::{AdmissionRequest, WriteOperation};

/// The annotation that is `true` on meshes that have got their defaults, from Kuma or from us.
pub const DEFAULTS_GENERATED: &str = "k8s.kuma.io/mesh-defaults-generated";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The past of a Mesh, as its annotations record it.
#[derive(Debug)]
pub struct MeshOrigin {
    /// Whether a control plane has given it its defaults.
    pub has_defaults: bool,
    /// The spec that `kubectl apply` was given, if the manifest had the creation time of another object.
    pub exported_spec: Option<Mesh>,
}

#[derive(Deserialize)]
struct AppliedManifest {
    metadata: AppliedMetadata,
    #[serde(default)]
    spec: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AppliedMetadata {
    creation_timestamp: String,
}

impl MeshOrigin {
    /// Reads the annotations of a Mesh. One that is not stored yet has no `creation_time`.
    pub fn read(annotations: &Labels, creation_time: Option<&str>) -> Self {
        let applied = annotations.get(LAST_APPLIED).and_then(|text| serde_json::from_str::<AppliedManifest>(text).ok());
        let exported = applied.filter(|applied| Some(applied.metadata.creation_timestamp.as_str()) != creation_time);
        Self {
            has_defaults: annotations.get(DEFAULTS_GENERATED).is_some_and(|value| value == "true"),
            exported_spec: exported.map(|exported| serde_json::from_value(exported.spec).unwrap_or_default()),
        }
    }

    /// Whether no control plane has served the mesh.
    pub fn is_new(&self) -> bool {
        !self.has_defaults && self.exported_spec.is_none()
    }
}

/// Gives a Mesh without a mode the stored one, or `new_mode` if it is new. An imported Mesh stays as it was.
pub(super) fn fill_mode(mesh: &mut Value, request: &AdmissionRequest, new_mode: Option<&MeshMode>) {
    let annotations = Labels::deserialize(&request.object["metadata"]["annotations"]).unwrap_or_default();
    let mode = if request.operation == WriteOperation::Create && MeshOrigin::read(&annotations, None).is_new() {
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
