//! The bodies of the endpoints that list issued tokens, and that revoke users.

use std::collections::BTreeMap;
use std::fmt;

use model::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::NamedResource;
use crate::tokens::{JoinTokenCreator, JoinedMemberSummary};

/// The response of `GET /tokens/issued`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct IssuedTokenList {
    /// The oldest first. Tokens that were signed offline, or issued before release 0.3, are missing.
    pub items: Vec<IssuedTokenSummary>,
}

/// A user, dataplane or zone token, without its text.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct IssuedTokenSummary {
    /// The claim `jti`.
    pub id: String,
    pub subject: TokenSubject,
    pub state: IssuedTokenState,
    #[schemars(with = "String")]
    pub created: Timestamp,
    #[schemars(with = "String")]
    pub expires: Timestamp,
    pub creator: JoinTokenCreator,
}

/// The user, proxies or zone that a token authenticates.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum TokenSubject {
    /// A user of the API.
    User { name: String, groups: Vec<String> },
    /// The proxies of a mesh. An empty field restricts nothing.
    Dataplane { mesh: String, name: String, workload: String, tags: BTreeMap<String, Vec<String>> },
    /// The control plane of a zone.
    Zone { name: String },
}

impl fmt::Display for TokenSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User { name, groups } if groups.is_empty() => write!(f, "user {name}"),
            Self::User { name, groups } => write!(f, "user {name} ({})", groups.join(",")),
            Self::Dataplane { mesh, name, .. } if !name.is_empty() => write!(f, "proxy {mesh}/{name}"),
            Self::Dataplane { mesh, workload, .. } if !workload.is_empty() => write!(f, "workload {mesh}/{workload}"),
            Self::Dataplane { mesh, .. } => write!(f, "proxies of {mesh}"),
            Self::Zone { name } => write!(f, "zone {name}"),
        }
    }
}

/// Whether an issued token can still be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IssuedTokenState {
    Valid,
    Expired,
    Revoked,
    /// The stored key that has signed the token was deleted or replaced.
    KeyDeleted,
    /// A state of a newer control plane.
    #[serde(other)]
    Unknown,
}

/// The body of `POST /users/revoke`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RevokeUserRequest {
    /// The name of the user, with the prefix of their provider.
    pub name: String,
    /// Also revokes the dataplane and zone tokens that the user has issued, which disconnects the proxies and zones that use them.
    #[serde(default)]
    pub all_tokens: bool,
    /// Accepts a name that is in no token, binding or entry of the history.
    #[serde(default)]
    pub force: bool,
    /// Returns the response without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// The response of `POST /users/revoke`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserRevocation {
    /// The tokens that this request revokes, with their previous state.
    pub revoked_tokens: Vec<IssuedTokenSummary>,
    /// The IDs of the join tokens that this request revokes.
    pub revoked_join_tokens: Vec<String>,
    pub aborted_rollouts: Vec<NamedResource>,
    /// The dataplane and zone tokens that the user has issued, and that stay valid.
    pub remaining_tokens: Vec<IssuedTokenSummary>,
    /// The machines and zones that have joined with a join token of the user. They stay.
    pub members: Vec<JoinedMemberSummary>,
    /// The stored roles, bindings, secrets, identities and trusts that the user has written, as far as the history reaches.
    pub resources_to_review: Vec<NamedResource>,
    /// The zones of this global control plane. Their own APIs still accept the user.
    pub zones: Vec<String>,
    /// Whether this zone has a global control plane, whose API still accepts the user.
    pub has_global_control_plane: bool,
}

/// The body of `POST /users/reinstate`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReinstateUserRequest {
    /// The name of a revoked user.
    pub name: String,
}

/// The response of `GET /users/revoked`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevokedUserList {
    /// The oldest first.
    pub items: Vec<RevokedUser>,
}

/// A user whom the API refuses.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RevokedUser {
    pub name: String,
    /// The administrator who has revoked the user.
    pub revoked_by: String,
    #[schemars(with = "String")]
    pub time: Timestamp,
}
