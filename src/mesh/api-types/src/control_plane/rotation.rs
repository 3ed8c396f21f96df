//! The rotation of CAs: `/meshes/{mesh}/_ca-rotation`, `/control-plane-ca` and `/raft/names`.

use std::collections::{BTreeMap, BTreeSet};

use identity::x509::{CaStep, CaUpdate};
use model::kinds::mesh_trust::rollout::TrustStage;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// The progress of a rotation.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshRotationReport {
    /// The last requested rotation, as a Unix time; 0 if the Mesh has none.
    pub rotation: i64,
    /// By zone. A control plane that is not global has one, with an empty name.
    pub zones: BTreeMap<String, ZoneProgress>,
    /// Why a rotation cannot replace all CAs.
    pub obstacles: Vec<String>,
    /// The MeshTrusts with an old CA that the last rotation will not remove.
    #[serde(default)]
    pub still_trusted_by: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ZoneProgress {
    /// The earliest stage that is in progress.
    #[serde(deserialize_with = "Option::deserialize")]
    pub stage: Option<TrustStage>,
    /// Whether the zone has a CA from before the rotation.
    pub outdated: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct MeshRotationStart {
    /// Identifies the rotation, as a Unix time.
    pub rotation: i64,
    /// Whether this request started it.
    pub started: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CaRotationStatus {
    pub step: CaStep,
    /// The CAs that clients should trust.
    pub update: CaUpdate,
    /// The replicas, proxies and zones that have not acknowledged the step.
    pub waiting_for: Vec<Unacknowledged>,
}

/// Somebody who has not acknowledged the stage.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Unacknowledged {
    pub name: String,
    /// Why it cannot; absent if its answer is on the way.
    pub error: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CaAdvance {
    /// The current `step`. Nothing changes if the rotation has left it.
    pub from: CaStep,
    /// Advances even if some have not acknowledged the step.
    #[serde(default)]
    pub force: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServerNames {
    pub names: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServerNamesChange {
    /// DNS names or IP addresses to add.
    pub add: Vec<String>,
    /// Those to remove.
    pub remove: Vec<String>,
}
