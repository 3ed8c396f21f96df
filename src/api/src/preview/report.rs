//! The request and the response of a preview.

use answers::preview::{Excerpt, FieldChange, MeshEffect};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::control_plane::{NamedResource, UnappliedStatus};
use crate::response::errors::Problem;
use crate::response::silent::Silent;

/// Writes to preview. Each sees those before it, and deletions come last.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct PreviewRequest {
    /// Resources to create or replace, as in the body of `PUT`. On Kubernetes: objects, as for `kubectl apply`.
    pub(super) apply: Vec<Value>,
    /// Resources to delete. Only `type`, `mesh` and `name` are read. On Kubernetes, objects are accepted too.
    pub(super) delete: Vec<Value>,
}

/// What the writes would change. Refused writes have no effect in it.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct PreviewReport {
    /// The revision that the writes were applied to.
    pub(super) revision: u64,
    /// Whether `unknown` and `notCovered` are empty.
    pub(super) complete: bool,
    /// The outcome of each write, in the order of the request.
    pub(super) resources: Vec<WriteOutcome>,
    /// Other resources that this control plane would create, delete, or change in more than their status. Secrets and insights are left out.
    pub(super) derived: Excerpt<WriteOutcome>,
    /// The effects on proxies.
    #[serde(flatten)]
    pub(super) effects: ZoneEffects,
    /// The zones that did not answer. Their proxies are missing.
    pub(super) unknown: Vec<Silent>,
}

/// The effects in one zone, or in all.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ZoneEffects {
    /// One item for each zone and mesh with changed resources.
    pub(super) meshes: Vec<MeshPreview>,
    /// What would be stored, but not be in effect, as in `GET /faults`. An item names only the first proxy that has it.
    pub(super) unapplied: Vec<UnappliedStatus>,
    /// The same for what may be intended.
    pub(super) warnings: Vec<UnappliedStatus>,
    /// Effects that the preview does not show, in words.
    pub(super) not_covered: Vec<String>,
}

/// The effect on a mesh in one zone.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct MeshPreview {
    /// The zone; only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) zone: String,
    /// The name of the mesh.
    pub(super) mesh: String,
    /// How many of the changed proxies are offline. They are assumed to connect with the settings that they last reported.
    pub(super) offline_proxies: usize,
    /// What changes.
    #[serde(flatten)]
    pub(super) effect: MeshEffect,
}

/// What would happen to one resource.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct WriteOutcome {
    /// The resource.
    #[serde(flatten)]
    pub(super) resource: NamedResource,
    /// What would happen.
    pub(super) action: WriteAction,
    /// The changed labels and fields of an updated resource; none for Secrets.
    pub(super) fields: Excerpt<FieldChange>,
    /// The warnings of the real write.
    pub(super) warnings: Vec<String>,
    /// Why it would be refused.
    pub(super) errors: Vec<WriteViolation>,
}

/// What would happen to a resource. `skipped` is for Kubernetes objects that are not Kuma resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum WriteAction {
    Created,
    Updated,
    Unchanged,
    Deleted,
    Refused,
    Skipped,
}

/// One reason to refuse a write.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct WriteViolation {
    /// The invalid field; empty if the reason is another.
    field: String,
    /// The reason.
    message: String,
}

impl WriteOutcome {
    pub(super) fn new(resource: NamedResource, action: WriteAction) -> Self {
        Self { resource, action, fields: Excerpt::of([]), warnings: Vec::new(), errors: Vec::new() }
    }

    pub(super) fn refused(resource: NamedResource, Problem { title, detail, violations, .. }: Problem) -> Self {
        let mut errors: Vec<_> =
            violations.into_iter().map(|it| WriteViolation { field: it.field, message: it.message }).collect();
        if errors.is_empty() {
            errors.push(WriteViolation { field: String::new(), message: format!("{title}: {}", detail.trim_end()) });
        }
        Self { errors, ..Self::new(resource, WriteAction::Refused) }
    }
}
