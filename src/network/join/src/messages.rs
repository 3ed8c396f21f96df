//! The JSON bodies of `POST` requests and their responses.
//!
//! Paths under `/join` are served on the ports for proxies and zones; their errors are a [`crate::JoinRefusal`]. Paths under
//! `/tokens` belong to the REST API.

use identity::token::JoinGrant;
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::token::{JoinToken, MemberSecret};

/// Takes nothing, and returns [`ServerIntroduction`].
pub const CA_PATH: &str = "/join/ca";
/// Takes [`RedeemRequest`], and returns [`MemberCredential`].
pub const REDEEM_PATH: &str = "/join/redeem";
/// Takes [`MemberProof`], and returns [`MemberCredential`].
pub const RENEW_PATH: &str = "/join/renew";
/// Takes [`MemberProof`], and returns `null`.
pub const LEAVE_PATH: &str = "/join/leave";

/// What a server tells a client that cannot verify it yet.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerIntroduction {
    pub ca_pem: String,
    /// The clock of the server.
    pub now: Timestamp,
}

/// A request to become a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RedeemRequest {
    pub token: JoinToken,
    /// The name of the Dataplane. A zone has the name in its token.
    pub name: String,
    pub secret: MemberSecret,
    /// The meshes that a zone has already, and must not lose.
    pub meshes: Vec<String>,
}

/// How a member authenticates. Its token alone can neither be renewed nor end the membership.
#[derive(Clone, Serialize, Deserialize)]
pub struct MemberProof {
    pub token: String,
    pub secret: MemberSecret,
}

/// What a member uses from now on.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberCredential {
    /// A dataplane token or a zone token. It is the former one until that is due.
    pub token: String,
    pub zone: String,
    pub ca_pem: String,
    /// The replicas as `host:port`; empty if the member keeps its addresses.
    pub addresses: Vec<String>,
    /// When to ask again, in seconds. So the schedule does not depend on the clock of the member.
    pub renew_after_s: u32,
}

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

/// Its response.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct JoinTokenResponse {
    /// The text of a [`JoinToken`].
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

/// Its response.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevokeResponse {
    /// What was revoked, for people.
    pub revoked: String,
    pub warnings: Vec<String>,
}
