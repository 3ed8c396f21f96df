//! Why joining, renewing or leaving fails. Each message is complete, and says what to do.

use std::net::SocketAddr;

use identity::token::JoinGrant;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

const NEW_TOKEN: &str = "create a new one with `kumactl generate join-token`";
const JOIN_AGAIN: &str = "join again with a new token from `kumactl generate join-token`";
/// What to do if machines and Pods cannot reach each other.
pub const NOT_ROUTED_REMEDY: &str = "If the networks of the machines and the Pods are not routed to each other, give the machines a \
    zone of their own (see docs/operate/zones.md)";

/// The answer of a control plane that refuses a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum JoinRefusal {
    #[error(
        "the control plane does not know this join token, which was revoked or belongs to another control plane: {NEW_TOKEN}"
    )]
    UnknownToken,
    #[error("the join token expired at {0:.0}: {NEW_TOKEN}")]
    Expired(Timestamp),
    #[error("the CA of the control plane was replaced after the join token was created: {NEW_TOKEN}")]
    CaReplaced,
    /// With the number of uses that it had.
    #[error("the join token has already been used ({0} of {0} uses): {NEW_TOKEN}")]
    Used(u32),
    #[error(
        "another machine has joined as {name:?}: choose another --name or, if that machine is gone, run \
         `kumactl revoke machine {name} --mesh {mesh} --token-only`"
    )]
    NameTaken {
        mesh: String,
        name: String,
        /// Whether the other machine may be gone, which the control plane would notice within a minute.
        #[serde(default)]
        retry: bool,
    },
    #[error(
        "Dataplane {name:?} already exists: choose another --name, or stop its proxy and run \
         `kumactl delete dataplane {name} --mesh {mesh}`"
    )]
    DataplaneExists { mesh: String, name: String },
    #[error(
        "another control plane has joined as zone {0:?}: add replicas to it with `kumactl raft add` or, if it is gone, \
         run `kumactl revoke zone {0}` on the global control plane"
    )]
    ZoneTaken(String),
    #[error("zone {0:?} is already connected: stop its control plane first, or use a join token for another zone name")]
    ZoneOnline(String),
    #[error(
        "joining would delete these meshes of this zone, because the global control plane does not have them: {}. \
         Apply the output of `kumactl export` there first",
        .0.join(", ")
    )]
    MeshesMissing(Vec<String>),
    /// With the reason and the remedy.
    #[error("the token of the platform is refused: {0}")]
    PlatformToken(String),
    /// The control plane has known the member, and has removed it. The proxy of a machine then stops.
    #[error("the token was revoked: {JOIN_AGAIN}")]
    Revoked,
    /// It has expired, its key was deleted, or it was not issued to this member.
    #[error("the token cannot be renewed ({0}): {JOIN_AGAIN}")]
    NotRenewable(String),
    #[error("{0}")]
    Invalid(String),
    /// The request can be repeated.
    #[error("the control plane is unavailable, try again later: {0}")]
    Unavailable(String),
}

/// An error of the client.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error(
        "this is not a join token, which starts with \"kumajoin1.\": create one with `kumactl generate join-token`"
    )]
    NotAJoinToken,
    #[error("the join token is incomplete or damaged: copy the whole line again")]
    Damaged,
    #[error("this join token is for {0}: use it with `{program} join`", program = .0.program())]
    WrongKind(JoinGrant),
    /// With the addresses of the server.
    #[error(
        "the server at {0} does not have the CA that the join token pins, so the token was not sent. Either it is \
         another control plane, or its CA was replaced: {NEW_TOKEN}"
    )]
    WrongPin(String),
    /// With the time by which this machine is ahead.
    #[error(
        "the clock of this machine is {:#} {} that of the control plane: synchronize both clocks and try again",
        .0.abs(),
        if .0.is_positive() { "ahead of" } else { "behind" }
    )]
    WrongClock(SignedDuration),
    #[error(
        "this machine cannot reach the Pods of the cluster (tried {0}), so it has not joined and the token was not used. Add a \
         route to the network of the Pods, or open the firewall. {NOT_ROUTED_REMEDY}"
    )]
    NotRouted(SocketAddr),
    /// No complete answer has arrived.
    #[error("{0}")]
    Unreachable(String),
    #[error("the server at {0} does not support joining: check the address and the version of the control plane")]
    Unsupported(String),
    #[error("the addresses or the CA of the control plane are invalid ({0}): {JOIN_AGAIN}")]
    Unusable(String),
    #[error(transparent)]
    Refused(#[from] JoinRefusal),
}

impl JoinError {
    /// Whether the same request may succeed later, without any action of the user.
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Unreachable(_)
                | Self::Refused(JoinRefusal::Unavailable(_) | JoinRefusal::NameTaken { retry: true, .. })
        )
    }
}
