//! `POST /preview`: what writes would change.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Excerpt, FieldChange, MeshEffect, NamedResource, UnappliedStatus, UnreachablePeer};

/// What the writes would change. Refused writes have no effect in it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PreviewReport {
    /// The revision that the writes were applied to.
    pub revision: u64,
    /// Whether `unknown` and `notCovered` are empty.
    pub complete: bool,
    /// The outcome of each write, in the order of the request.
    pub resources: Vec<WriteOutcome>,
    /// Other resources that this control plane would create, delete, or change in more than their status. Secrets and insights are left out.
    pub derived: Excerpt<WriteOutcome>,
    /// The effects on proxies.
    #[serde(flatten)]
    pub effects: ZoneEffects,
    /// The zones that did not answer. Their proxies are missing.
    pub unknown: Vec<UnreachablePeer>,
}

/// The effects in one zone, or in all.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneEffects {
    /// One item for each zone and mesh with changed resources.
    pub meshes: Vec<MeshPreview>,
    /// What would be stored, but not be in effect, as in `GET /faults`. An item names only the first proxy that has it.
    pub unapplied: Vec<UnappliedStatus>,
    /// The same for what may be intended.
    pub warnings: Vec<UnappliedStatus>,
    /// Effects that the preview does not show, in words.
    pub not_covered: Vec<String>,
}

impl ZoneEffects {
    /// Adds the effects in one zone, as the global control plane shows them.
    pub fn add_zone(&mut self, zone: &str, other: Self) {
        let in_zone = |item| UnappliedStatus { zone: zone.to_owned(), ..item };
        self.meshes.extend(other.meshes.into_iter().map(|mesh| MeshPreview { zone: zone.to_owned(), ..mesh }));
        self.unapplied.extend(other.unapplied.into_iter().map(in_zone));
        self.warnings.extend(other.warnings.into_iter().map(in_zone));
        self.not_covered.extend(other.not_covered.iter().map(|what| format!("zone {zone}: {what}")));
    }
}

/// The effect on a mesh in one zone.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshPreview {
    /// The zone; only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// The name of the mesh.
    pub mesh: String,
    /// How many of the changed proxies are offline. They are assumed to connect with the settings that they last reported.
    pub offline_proxies: usize,
    /// What changes.
    #[serde(flatten)]
    pub effect: MeshEffect,
}

/// What would happen to one resource.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct WriteOutcome {
    /// The resource.
    #[serde(flatten)]
    pub resource: NamedResource,
    /// What would happen.
    pub action: WriteAction,
    /// The changed labels and fields of an updated resource; none for Secrets.
    pub fields: Excerpt<FieldChange>,
    /// The warnings of the real write.
    pub warnings: Vec<String>,
    /// Why it would be refused.
    pub errors: Vec<WriteViolation>,
    /// The resources of users that are deleted with a Mesh. The total includes those that the client may not read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<Excerpt<NamedResource>>,
}

impl WriteOutcome {
    /// An outcome without details.
    pub fn new(resource: NamedResource, action: WriteAction) -> Self {
        Self { resource, action, fields: Excerpt::new([]), warnings: Vec::new(), errors: Vec::new(), contents: None }
    }
}

/// What would happen to a resource. `skipped` is for Kubernetes objects that are not Kuma resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum WriteAction {
    Created,
    Updated,
    Unchanged,
    Deleted,
    Refused,
    Skipped,
}

/// One reason to refuse a write.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct WriteViolation {
    /// The invalid field; empty if the reason is another.
    pub field: String,
    /// The reason.
    pub message: String,
}
