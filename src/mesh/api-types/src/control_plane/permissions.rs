//! `GET /_permissions`: the rights of a user, and where they come from.

use model::kinds::access_role::AccessRule;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// What a user may do at this control plane.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PermissionReport {
    /// The name of the user.
    pub name: String,
    /// The groups of the user.
    pub groups: Vec<String>,
    /// Whether the user may do everything.
    pub administrator: bool,
    /// The rules that apply to the user.
    pub grants: Vec<AccessGrant>,
    /// Only if the request has a `verb`.
    pub decision: Option<PermissionDecision>,
}

/// A rule that applies to a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccessGrant {
    /// The binding or setting, such as `AccessRoleBinding shop`.
    pub source: String,
    /// The role; empty if a setting gives the rule itself.
    pub role: String,
    /// The rule, with the mesh and the zone of the binding.
    #[schemars(schema_with = "describe_rule")]
    pub rule: AccessRule,
}

/// Like all parts of specs, it restricts shared types, and so cannot refer to them.
fn describe_rule(generator: &mut SchemaGenerator) -> Schema {
    AccessRule::json_schema(
        &mut generator.settings().clone().with(|settings| settings.inline_subschemas = true).into_generator(),
    )
}

/// Whether a user has a right.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PermissionDecision {
    /// Whether the request would pass.
    pub allowed: bool,
    /// The binding that gives the right, or the right that is missing.
    pub reason: String,
}

/// The token in `apiServer.authn.localTokenFile` is `local-PORT-RANDOM`. `kumactl` sends it only to that port of `localhost`, because
/// another user can listen on any other.
pub const LOCAL_TOKEN_PREFIX: &str = "local-";
