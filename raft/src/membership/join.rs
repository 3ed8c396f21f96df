//! Joins a group in two steps: the new replica presents the join token to obtain the group's credentials, and then asks
//! the leader to add it as a member.

use std::time::Duration;

use tokio::time::Instant;

use crate::errors::OpenError;
use crate::format::raft_types::ReplicaId;
use crate::rpc::client::{CallError, Peers};
use crate::rpc::message::{Change, JoinAccepted, Reply, Request};
use crate::security::join_token::JoinToken;
use crate::settings::Join;

/// How long a new replica tries to join.
const JOIN_WAIT: Duration = Duration::from_secs(60);

const CALL_TIMEOUT: Duration = Duration::from_secs(10);

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A client that presents a join token to the replicas of a group, to obtain the group's credentials.
pub(crate) struct JoinClient {
    peers: Peers,
    request: Request,
}

impl JoinClient {
    pub(crate) fn with(token: &str) -> Result<Self, OpenError> {
        let token = JoinToken::parse(token).ok_or_else(|| {
            OpenError::Settings("join token is malformed: copy the whole line that the group printed".to_owned())
        })?;
        let request = Request::Join { secret: token.secret.clone().into() };
        Ok(Self { peers: Peers::new(token.client_tls()), request })
    }

    /// Presents the token to the replica at one address.
    pub(crate) async fn join(&self, address: &str) -> Result<JoinAccepted, CallError> {
        match self.peers.call(None, address, &self.request, CALL_TIMEOUT).await? {
            Reply::Joined(accepted) => Ok(accepted),
            other => Err(CallError::Lost(format!("{address} answered {other:?}"))),
        }
    }
}

/// Presents the join token to each address in turn, until a replica accepts it.
pub(crate) async fn present_token(join: &Join) -> Result<JoinAccepted, OpenError> {
    let client = JoinClient::with(&join.token)?;
    let start = Instant::now();
    let mut why = "no address of the group was given".to_owned();
    while start.elapsed() < JOIN_WAIT && !join.addresses.is_empty() {
        match present_once(&client, &join.addresses).await? {
            TokenOutcome::Accepted(accepted) => return Ok(accepted),
            TokenOutcome::Retry(error) => why = error,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Err(OpenError::Start(format!("could not join a group: {why}")))
}

/// The result of presenting a join token that may be valid.
enum TokenOutcome {
    Accepted(JoinAccepted),
    /// No replica has accepted it yet. This is the last error.
    Retry(String),
}

/// Presents the join token once to each address. An error means that the token will never be accepted.
async fn present_once(client: &JoinClient, addresses: &[String]) -> Result<TokenOutcome, OpenError> {
    let mut why = String::new();
    let mut all_have_unknown_ca = true;
    for address in addresses {
        match client.join(address).await {
            Ok(accepted) => return Ok(TokenOutcome::Accepted(accepted)),
            Err(error @ CallError::InvalidToken(_)) => {
                return Err(OpenError::Settings(format!(
                    "{error}: the group has a different join token, copy the current one"
                )));
            }
            Err(error) => {
                all_have_unknown_ca &= matches!(error, CallError::UnknownCa(_));
                why = error.to_string();
            }
        }
    }
    // Give up only if no replica uses the token's CA: during a CA rotation, some replicas use the old CA and some
    // the new one.
    if all_have_unknown_ca { Err(unknown_ca_error(&why)) } else { Ok(TokenOutcome::Retry(why)) }
}

/// Asks the replicas in turn until the leader has added this replica as a learner. If `replaces` is set, this replica
/// replaces the member that has the same address.
pub(crate) async fn request_admission(
    peers: &Peers,
    accepted: &JoinAccepted,
    join: &Join,
    id: ReplicaId,
    address: &str,
    replaces: bool,
) -> Result<(), OpenError> {
    let known = accepted.addresses.iter().chain(&join.addresses);
    let others = Vec::from_iter(known.clone().filter(|other| *other != address).cloned());
    let address = address.to_owned();
    let request =
        Request::Change(if replaces { Change::Replace { id, address } } else { Change::Admit { id, address } });
    let start = Instant::now();
    let mut why = String::new();
    while start.elapsed() < JOIN_WAIT {
        let mut has_reply = false;
        for replica in known.clone() {
            let answer = peers.call(None, replica, &request, CALL_TIMEOUT).await;
            has_reply |= answer.is_ok();
            match answer {
                Ok(Reply::Done) => return Ok(()),
                Ok(Reply::NotLeader(_)) => why = format!("{replica} is not the leader"),
                Ok(other) => why = format!("{replica} answered {other:?}"),
                Err(error) => why = error.to_string(),
            }
        }
        // Replicas that no longer trust this replica's certificate just close the connection. The token then shows whether
        // a CA rotation is the cause.
        if !has_reply && !others.is_empty() {
            drop(present_once(&JoinClient::with(&join.token)?, &others).await?);
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Err(OpenError::Start(format!("the group did not add this replica: {why}")))
}

/// Builds the error that is returned when no replica uses the join token's CA.
fn unknown_ca_error(why: &str) -> OpenError {
    let reason =
        "the join token belongs to another group, or is older than the last rotation of its certificate authority";
    OpenError::Settings(format!("{why}: {reason}; copy the current one"))
}
