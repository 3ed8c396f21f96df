//! `/`, `/who-am-i` and `/_resources`. Kuma serves these paths too.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Index")]
pub struct ControlPlaneIndex {
    #[serde(default)]
    pub cluster_id: String,
    #[serde(default)]
    pub gui: String,
    #[serde(default)]
    pub hostname: String,
    #[serde(default)]
    pub instance_id: String,
    pub product: String,
    /// The version of this project. Kuma has no such field.
    #[serde(default)]
    pub release: String,
    /// The compatible version of Kuma.
    pub version: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CurrentUser {
    pub name: String,
    pub groups: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ResourceTypes {
    pub resources: Vec<ServedResourceType>,
}

#[skip_serializing_none]
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ResourceType")]
pub struct ServedResourceType {
    pub include_in_federation: bool,
    pub name: String,
    pub path: String,
    pub plural_display_name: String,
    pub policy: Option<PolicyParts>,
    pub read_only: bool,
    pub scope: String,
    pub short_name: String,
    pub singular_display_name: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyParts {
    pub has_rules_target_ref: bool,
    pub has_to_target_ref: bool,
}
