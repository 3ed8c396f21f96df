//! The JSON bodies of the `POST` requests under `/join`, and of their responses.
//!
//! These paths are served on the ports for proxies and zones. Their errors are a [`crate::JoinRefusal`].

use std::fmt;
use std::net::SocketAddr;

use jiff::Timestamp;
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
    /// In a cluster, the address of the server's Pod. A machine that cannot connect to it cannot call other Pods either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_address: Option<SocketAddr>,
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
    /// See [`JoinToken::platform_audience`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform_token: Option<PlatformToken>,
}

/// An OpenID Connect token of a machine's platform. It is secret until it has been used.
#[derive(Clone, Serialize, Deserialize)]
pub struct PlatformToken(pub String);

impl fmt::Debug for PlatformToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PlatformToken").finish_non_exhaustive()
    }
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
