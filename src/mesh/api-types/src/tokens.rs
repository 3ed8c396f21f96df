//! The bodies of the endpoints for join tokens, members and revocation.

use std::collections::BTreeSet;
use std::net::IpAddr;

use identity::token::{JoinGrant, PlatformRequirement};
use model::Timestamp;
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
    /// If this is set, the join token works only together with a token of the machine's platform.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<PlatformRequirement>,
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
    Machine(MachineRevocation),
    /// A join token, by its id.
    JoinToken(String),
    /// A user, dataplane or zone token, by its text or its ID.
    Token(String),
    /// All join tokens, and the machines and zones that have joined recently.
    #[serde(rename_all = "camelCase")]
    Joins {
        /// How long ago they have joined at most.
        within_seconds: u64,
    },
}

/// The machine to revoke.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MachineRevocation {
    pub mesh: String,
    /// The name of its Dataplane in its zone.
    pub name: String,
    /// Its zone. A global control plane needs this, and passes the request on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Whether its certificates and its identity at its platform are revoked too. The zone then replaces its CAs of the mesh.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_compromised: bool,
}

/// What happens to the certificates of a compromised machine.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum CertificateRevocation {
    /// They are refused when its zone has completed this rotation. `GET /meshes/{mesh}/_ca-rotation` reports the progress.
    Rotation(i64),
    /// They stay valid, because the CAs cannot be replaced for these reasons.
    Obstacles(Vec<String>),
}

/// The response of `POST /tokens/revoke`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevokeResponse {
    /// What was revoked, for people.
    pub revoked: String,
    pub warnings: Vec<String>,
    /// Only for a compromised machine in a mesh with mTLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<CertificateRevocation>,
}

impl RevokeResponse {
    /// The response for anything but the certificates of a machine.
    pub fn new(revoked: String, warnings: Vec<String>) -> Self {
        Self { revoked, warnings, certificates: None }
    }
}

/// The response of `GET /tokens/join`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct JoinTokenList {
    /// The oldest first. Expired tokens are deleted after some time.
    pub items: Vec<JoinTokenSummary>,
}

/// A join token, without its secret.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinTokenSummary {
    pub id: String,
    /// `null` for a token of release 0.1.0.
    pub grant: Option<JoinGrant>,
    pub state: JoinTokenState,
    /// How many members may join with it.
    pub uses: u32,
    /// How many have joined with it.
    pub used: u32,
    #[schemars(with = "String")]
    pub created: Timestamp,
    #[schemars(with = "String")]
    pub expires: Timestamp,
    /// `null` for a token of release 0.1.0.
    pub creator: Option<JoinTokenCreator>,
    /// What it requires of the token of a machine's platform.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<PlatformRequirement>,
}

/// Who has asked for a token.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinTokenCreator {
    pub user: String,
    /// The source address of the request.
    pub address: Option<IpAddr>,
    /// The ID of the user token with which the user has asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The users who have issued that user token, directly or through further tokens.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub delegated_by: BTreeSet<String>,
}

impl JoinTokenCreator {
    /// The users who may hold the token: its creator, and those who have delegated their access to the creator.
    pub fn list_users(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.user).chain(&self.delegated_by)
    }
}

/// Whether a join token can still be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum JoinTokenState {
    Usable,
    Used,
    Expired,
    /// The control plane has none of the CAs that the token pins.
    CaReplaced,
    /// A state of a newer control plane.
    #[serde(other)]
    Unknown,
}

/// The response of `GET /members`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct JoinedMemberList {
    /// Those of all meshes, the oldest first.
    pub items: Vec<JoinedMemberSummary>,
}

/// A machine or zone that has joined, and was not revoked.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinedMemberSummary {
    /// The name of its Dataplane or zone.
    pub name: String,
    pub grant: JoinGrant,
    /// When it joined, or returned after a restore.
    #[schemars(with = "String")]
    pub joined: Timestamp,
    /// The source address of its join request; `null` if it joined release 0.1.0.
    pub address: Option<IpAddr>,
    pub join_token_id: String,
    /// What identifies the machine at its platform, if it has joined with a token of that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform_id: Option<String>,
    /// When its newest known token expires.
    #[schemars(with = "String")]
    pub expires: Timestamp,
}
