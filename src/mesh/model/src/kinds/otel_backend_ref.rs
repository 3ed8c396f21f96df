//! References of observability policies to OpenTelemetry backends.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::rules::{MUST_BE_DEFINED, one_of};
use super::text_enum::text_enum;
use crate::identifiers::kri::display_name;
use crate::labels;
use crate::meta::Labels;
use crate::resource::Resource;
use crate::violation::Violations;

text_enum! {
    /// The kind that a [`OtelBackendRef`] names.
    pub enum OtelBackendKind {
        /// A MeshOpenTelemetryBackend of the mesh.
        MeshOpenTelemetryBackend = "MeshOpenTelemetryBackend",
    }
}

/// A MeshOpenTelemetryBackend of the mesh, by label.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OtelBackendRef {
    /// Always `MeshOpenTelemetryBackend`.
    pub kind: OtelBackendKind,
    /// The labels that the backend must have. If several match, the oldest is used.
    pub labels: Option<Labels>,
}

impl OtelBackendRef {
    /// Whether a backend has all labels of this reference; a reference without labels selects none.
    pub fn selects(&self, backend: &Resource) -> bool {
        let has = |(key, value): (&String, &String)| match key.as_str() {
            labels::DISPLAY_NAME => display_name(backend) == value,
            key => backend.label(key) == Some(value),
        };
        self.labels.as_ref().is_some_and(|labels| !labels.is_empty() && labels.iter().all(has))
    }
}

/// The violations of a reference at `backendRef`, which must be there.
pub(crate) fn check(violations: &mut Violations, backend: Option<&OtelBackendRef>) {
    let Some(backend) = backend else {
        violations.add("backendRef", MUST_BE_DEFINED);
        return;
    };
    if backend.labels.as_ref().is_none_or(Labels::is_empty) {
        violations.add("backendRef", "backendRef must have exactly one defined: labels");
    }
    if !backend.kind.is_known() {
        violations.add("backendRef.kind", one_of("kind", OtelBackendKind::TEXTS));
    }
}
