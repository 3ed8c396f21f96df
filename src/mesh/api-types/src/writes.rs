//! `POST /apply`: several writes in one transaction, or in stages.

use model::kinds::mesh_rollout::{CallPair, RolloutStrategy};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{NamedResource, WriteOutcome, WriteViolation};

/// Maximum size of a request with resources, in bytes. Kuma's clients never send more.
pub const RESOURCE_BYTES_MAX: usize = 16 << 20;
/// Maximum size of a backup for an online restore, in bytes.
pub const BACKUP_BYTES_MAX: usize = 512 << 20;

/// Writes to make or to preview. Each sees those before it, and deletions come last.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct WriteRequest {
    /// Resources to create or replace, as in the body of `PUT`. For a preview on Kubernetes: objects, as for `kubectl apply`.
    pub apply: Vec<Value>,
    /// Resources to delete. Only `type`, `mesh` and `name` are read. A preview on Kubernetes accepts objects too.
    pub delete: Vec<Value>,
    /// Records that the resources of `apply` belong to a set.
    pub set: Option<ApplySet>,
    /// Creates a MeshRollout with the changes instead of writing them. They must all be policies of one mesh.
    pub rollout: Option<RolloutStrategy>,
    /// With `rollout`, the calls that the changes are meant to break.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<CallPair>,
    /// Deletes a Mesh although users have written resources in it, and deletes these too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cascade: bool,
    /// Creates a Mesh without default policies, because `apply` has all that it should have.
    #[serde(rename = "skipDefaults", skip_serializing_if = "std::ops::Not::not")]
    pub skip_defaults: bool,
}

/// Resources that are applied together, such as those of a directory.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApplySet {
    /// The value of their label `applyset.kuma.io/name`.
    pub name: String,
    /// Deletes the resources of the set that the request does not have.
    #[serde(default)]
    pub prune: bool,
    /// Kinds of policies. In the meshes of the request, those that are in no set count as members. Default policies never do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub claim: Vec<String>,
}

/// The writes that were made.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ApplyReport {
    /// Their revision; absent if nothing had to be written.
    pub revision: Option<u64>,
    /// The outcome of each, in the order of the request. Pruned resources come last.
    pub resources: Vec<WriteOutcome>,
    /// The MeshRollout that will make them.
    pub rollout: Option<NamedResource>,
    /// The automatic rollouts that hold stored policies of the request back.
    #[serde(default, rename = "heldBy", skip_serializing_if = "Vec::is_empty")]
    pub held_by: Vec<NamedResource>,
}

/// The error of a request of which some writes were refused. Nothing was written.
#[derive(Debug, Serialize, Deserialize)]
pub struct ApplyRefusal {
    pub refused: Vec<RefusedWrite>,
}

/// A resource, and the error that its `PUT` or `DELETE` would get.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RefusedWrite {
    #[serde(flatten)]
    pub resource: NamedResource,
    pub title: String,
    pub detail: String,
    pub errors: Vec<WriteViolation>,
}

/// The body of `POST /meshes/{mesh}/meshrollouts/{name}/_promote`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PromoteRequest {
    /// The stages up to this number end now. So a request that is repeated or late skips no further stage.
    pub stage: u32,
}

/// The answer of `GET /meshes/{mesh}/meshrollouts/{name}/_changes`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RolloutChanges {
    /// One for each policy. A zone does not know the previous versions in a rollout of its global control plane.
    pub items: Vec<WriteOutcome>,
}

/// The body of `POST /meshes/{mesh}/meshrollouts/{name}/_undo`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UndoRequest {
    /// Restores the policies even if that breaks calls that were seen.
    pub force: bool,
}
