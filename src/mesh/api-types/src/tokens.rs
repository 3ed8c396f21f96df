//! The bodies of `POST /tokens/join` and `POST /tokens/revoke`.

use identity::token::JoinGrant;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The body of `POST /tokens/join`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinTokenRequest {
    pub grant: JoinGrant,
    /// How many members may join with it.
    pub uses: u32,
    /// The lifetime of the join token.
    pub valid_for_seconds: u32,
    /// The lifetime of each token that its members get.
    pub credential_valid_for_seconds: u32,
    /// Each is `host` or `host:port`; empty means all replicas.
    #[serde(default)]
    pub addresses: Vec<String>,
}

/// The response of `POST /tokens/join`.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct JoinTokenResponse {
    /// The text of the join token.
    pub token: String,
    pub warnings: Vec<String>,
}

/// The body of `POST /tokens/revoke`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum RevokeRequest {
    /// A zone that has joined, by its name.
    Zone(String),
    /// A machine that has joined.
    Machine { mesh: String, name: String },
    /// A join token, by its id.
    JoinToken(String),
    /// A user, dataplane or zone token, by its text.
    Token(String),
}

/// The response of `POST /tokens/revoke`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevokeResponse {
    /// What was revoked, for people.
    pub revoked: String,
    pub warnings: Vec<String>,
}
