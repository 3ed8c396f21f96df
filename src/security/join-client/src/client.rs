//! The requests of a machine or zone.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use failover::{AddressList, ConnectFailure, Connector};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use identity::client_tls::{Trust, client_config};
use identity::token::{JoinGrant, expiry};
use jiff::{SignedDuration, Timestamp};
use reqwest::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;

use crate::error::{JoinError, JoinRefusal};
use crate::messages::{
    CA_PATH, LEAVE_PATH, MemberCredential, MemberProof, PlatformToken, REDEEM_PATH, RENEW_PATH, RedeemRequest,
    ServerIntroduction,
};
use crate::token::{JoinToken, MemberSecret};

/// Longer than a control plane waits for a leader, so that its answer arrives.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a join is repeated while the control plane is busy, elects a leader, or waits for the previous machine of that name.
/// Nobody repeats the command on a machine of an autoscaling group.
const REDEEM_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// A server that is not verified yet must not fill the memory. A longer response is an error.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// Allows for one lost SYN.
const POD_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const POD_ATTEMPTS: usize = 3;
/// A machine whose clock differs by more cannot join.
const CLOCK_SKEW_MAX: SignedDuration = SignedDuration::from_secs(60);

/// All that a member must store. It is secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Membership {
    /// The name of its Dataplane or zone.
    pub name: String,
    pub zone: String,
    pub grant: JoinGrant,
    /// The replicas of the control plane, as `host:port`.
    pub addresses: Vec<String>,
    /// The CAs of the control plane.
    pub ca_pem: String,
    /// See [`JoinToken::server_name`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Its dataplane token or zone token.
    pub token: String,
    /// The token that `token` has replaced. With it, the member gets another one if `token` is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_token: Option<String>,
    pub secret: MemberSecret,
    /// See [`JoinToken::id`].
    pub join_token_id: String,
}

impl Membership {
    /// The membership as it is now, and when to call this again.
    ///
    /// # Errors
    /// If the control plane is unreachable, or the token was revoked or has expired.
    pub async fn renew(&self) -> Result<(Self, Duration), JoinError> {
        self.renew_with(|token| self.post(RENEW_PATH, token), clock::now()).await
    }

    async fn renew_with<F>(&self, ask: impl Fn(String) -> F, now: Timestamp) -> Result<(Self, Duration), JoinError>
    where
        F: Future<Output = Result<(MemberCredential, String), JoinError>>,
    {
        // The replica that issued a token may be the only one that accepts it, so the previous one is kept until the next renewal.
        let (accepted, (credential, server)) = match (ask(self.token.clone()).await, &self.previous_token) {
            (
                Err(JoinError::Refused(why @ (JoinRefusal::NotRenewable(_) | JoinRefusal::Unavailable(_)))),
                Some(previous),
            ) => (previous, ask(previous.clone()).await.map_err(|_| why)?),
            (answer, _) => (&self.token, answer?),
        };
        let MemberCredential { token, zone, ca_pem, mut addresses, renew_after_s } = credential;
        // A replica whose clock is far behind issues tokens that have already expired.
        let is_worse = expiry(&token) < expiry(accepted).min(Some(now));
        let (token, previous_token) = if token == *accepted || is_worse {
            (accepted.clone(), self.previous_token.clone())
        } else {
            (token, Some(accepted.clone()))
        };
        if addresses.is_empty() {
            addresses.clone_from(&self.addresses);
        } else if !addresses.contains(&server) {
            // The replicas may know each other by addresses that this member cannot reach.
            addresses.push(server);
        }
        let renewed = Self { token, previous_token, zone, ca_pem, addresses, ..self.clone() };
        Ok((renewed, Duration::from_secs(renew_after_s.into())))
    }

    /// Revokes all tokens of the member, and deletes its Dataplane. It also succeeds if that was done before.
    ///
    /// # Errors
    /// If the control plane is unreachable.
    pub async fn leave(&self) -> Result<(), JoinError> {
        self.post(LEAVE_PATH, self.token.clone()).await.map(|((), _)| ())
    }

    /// The addresses as URLs with this scheme, separated by commas.
    pub fn urls(&self, scheme: &str) -> String {
        urls(scheme, &self.addresses)
    }

    async fn post<A: DeserializeOwned>(&self, path: &str, token: String) -> Result<(A, String), JoinError> {
        let proof = MemberProof { token, secret: self.secret.clone() };
        post(&self.addresses, &Trust::for_server(self.ca_pem.clone(), self.server_name.as_deref()), path, &proof).await
    }
}

impl fmt::Debug for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Membership").field("name", &self.name).field("grant", &self.grant).finish_non_exhaustive()
    }
}

/// Joins as the Dataplane `name`. A repeated call with the same arguments does not count as another use of the token.
///
/// # Errors
/// See [`JoinError`].
pub async fn join_machine(
    token: &JoinToken,
    platform_token: Option<PlatformToken>,
    name: &str,
    secret: &MemberSecret,
) -> Result<Membership, JoinError> {
    if token.grant.zone().is_some() {
        return Err(JoinError::WrongKind(token.grant.clone()));
    }
    let token = token.clone();
    let secret = secret.clone();
    redeem(RedeemRequest { token, name: name.to_owned(), secret, meshes: Vec::new(), platform_token }).await
}

/// The same for a zone. It is refused unless the global control plane has all of its `meshes`.
///
/// # Errors
/// See [`JoinError`].
pub async fn join_zone(token: &JoinToken, meshes: Vec<String>, secret: &MemberSecret) -> Result<Membership, JoinError> {
    let name = token.grant.zone().ok_or_else(|| JoinError::WrongKind(token.grant.clone()))?.to_owned();
    redeem(RedeemRequest { token: token.clone(), name, secret: secret.clone(), meshes, platform_token: None }).await
}

async fn redeem(request: RedeemRequest) -> Result<Membership, JoinError> {
    let (ca_pem, pod_address) = fetch_pinned_ca(&request.token).await?;
    if pod_address.is_some() {
        check_route_to_pods(&request.token).await?;
    }
    let trust = Trust::for_server(ca_pem, request.token.server_name.as_deref());
    let started = tokio::time::Instant::now();
    let (credential, _) = loop {
        match post(&request.token.addresses, &trust, REDEEM_PATH, &request).await {
            Err(error) if error.is_transient() && started.elapsed() < REDEEM_TIMEOUT => {
                tracing::warn!("could not join yet, retrying: {error}");
                tokio::time::sleep(RETRY_PAUSE.mul_f64(rand::random_range(0.5..1.5))).await;
            }
            answer => break answer?,
        }
    };
    let MemberCredential { token, zone, ca_pem, .. } = credential;
    let join_token_id = request.token.id();
    let RedeemRequest { token: JoinToken { addresses, grant, server_name, .. }, name, secret, .. } = request;
    Ok(Membership {
        name,
        zone,
        grant,
        addresses,
        ca_pem,
        server_name,
        token,
        previous_token: None,
        secret,
        join_token_id,
    })
}

/// Connects to the Pod of the control plane. Each attempt asks for its address again, because the Pod may have just stopped.
async fn check_route_to_pods(token: &JoinToken) -> Result<(), JoinError> {
    let mut retries = 1..POD_ATTEMPTS;
    loop {
        let (_, Some(pod)) = fetch_pinned_ca(token).await? else { return Ok(()) };
        match tokio::time::timeout(POD_CONNECT_TIMEOUT, TcpStream::connect(pod)).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(_)) | Err(_) if retries.next().is_some() => {}
            Ok(Err(_)) | Err(_) => return Err(JoinError::NotRouted(pod)),
        }
    }
}

/// Returns the pinned CAs, and the address of the server's Pod if it has one. Asks each address by itself, because one of them
/// may lead to another control plane by now.
async fn fetch_pinned_ca(token: &JoinToken) -> Result<(String, Option<SocketAddr>), JoinError> {
    let mut answers = FuturesUnordered::new();
    for address in token.addresses.chunks(1) {
        answers.push(post::<ServerIntroduction>(address, &Trust::InsecureSkipVerify, CA_PATH, &()));
    }
    let mut unreachable = Vec::new();
    let mut failure = None;
    while let Some(answer) = answers.next().await {
        match answer.and_then(|(told, server)| Ok((verify(token, &told, server, clock::now())?, told.pod_address))) {
            Ok(verified) => return Ok(verified),
            Err(JoinError::Unreachable(why)) => unreachable.push(why),
            Err(error) => failure = Some(error),
        }
    }
    Err(failure.unwrap_or_else(|| JoinError::Unreachable(unreachable.join("; "))))
}

fn verify(token: &JoinToken, told: &ServerIntroduction, server: String, now: Timestamp) -> Result<String, JoinError> {
    let ca_pem = token.pinned(&told.ca_pem).ok_or(JoinError::WrongPin(server))?;
    let ahead = SignedDuration::from_secs(now.duration_since(told.now).as_secs());
    if ahead.abs() > CLOCK_SKEW_MAX { Err(JoinError::WrongClock(ahead)) } else { Ok(ca_pem) }
}

fn urls(scheme: &str, addresses: &[String]) -> String {
    addresses.iter().map(|address| format!("{scheme}://{address}")).collect::<Vec<_>>().join(",")
}

/// Returns the response, and the address that gave it.
async fn post<A: DeserializeOwned>(
    addresses: &[String],
    trust: &Trust,
    path: &str,
    body: &(impl Serialize + Sync),
) -> Result<(A, String), JoinError> {
    let list = urls("https", addresses).parse::<AddressList>().map_err(|e| JoinError::Unusable(e.to_string()))?;
    let tls = client_config(trust, None).map_err(|e| JoinError::Unusable(e.to_string()))?;
    let connector = Connector::new(list, tls).without_redirects();
    let sent =
        Box::pin(connector.send(Method::POST, path, |request| request.json(body).timeout(REQUEST_TIMEOUT))).await;
    let mut response = sent.map_err(|error| match error.cause() {
        // It has shown the pinned CA, which is public, but has no certificate from it.
        ConnectFailure::UnknownCa if path == REDEEM_PATH => JoinError::WrongPin(addresses.join(", ")),
        _ => JoinError::Unreachable(error.to_string()),
    })?;
    let status = response.status();
    let url = response.url();
    let mut json = Vec::new();
    let server = format!("{}:{}", url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
    while let Some(chunk) =
        response.chunk().await.map_err(|e| JoinError::Unreachable(format!("lost the connection to {server}: {e}")))?
    {
        json.extend_from_slice(&chunk);
        if json.len() > RESPONSE_BYTES_MAX {
            return Err(JoinError::Unsupported(server));
        }
    }
    if status.is_success() {
        let answer = serde_json::from_slice(&json).map_err(|_| JoinError::Unsupported(server.clone()))?;
        return Ok((answer, server));
    }
    Err(match serde_json::from_slice::<JoinRefusal>(&json) {
        // The text of a server that is not verified is never shown.
        Ok(refusal) if path != CA_PATH => refusal.into(),
        _ if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => {
            JoinRefusal::Unavailable(format!("{server} answered {status}")).into()
        }
        _ => JoinError::Unsupported(server),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TrustAnchors;

    #[tokio::test]
    async fn a_member_keeps_its_previous_token_and_falls_back_to_it() {
        use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
        // Tokens are named by their expiry.
        let token = |exp: u32| {
            [r#"{"alg":"RS256"}"#, &format!(r#"{{"exp":{exp}}}"#), "x"].map(|it| BASE64.encode(it)).join(".")
        };
        let stored = serde_json::json!({"name": "", "zone": "", "grant": {"zone": {"zone": ""}}, "addresses": [], "caPem": "",
            "token": token(110), "secret": MemberSecret::generate(), "joinTokenId": ""});
        let mut member: Membership = serde_json::from_value(stored).unwrap();
        for (case, accepted, issued, expected) in [
            ("renewed", 110, 900, (900, 110)),
            ("confirmed by its issuer", 900, 900, (900, 110)),
            ("refused by another replica", 110, 120, (120, 110)),
            ("the new one has expired", 120, 50, (120, 110)),
            ("renewed again", 120, 130, (130, 120)),
        ] {
            let ask = |presented: String| async move {
                let (zone, ca_pem, addresses, renew_after_s) = Default::default();
                let answer =
                    (MemberCredential { token: token(issued), zone, ca_pem, addresses, renew_after_s }, String::new());
                (presented == token(accepted)).then_some(answer).ok_or(JoinRefusal::NotRenewable(String::new()).into())
            };
            member = member.renew_with(ask, Timestamp::from_second(100).unwrap()).await.unwrap().0;
            assert_eq!(
                (&member.token, &member.previous_token),
                (&token(expected.0), &Some(token(expected.1))),
                "{case}"
            );
        }
    }

    #[test]
    fn a_wrong_clock_is_reported_with_its_direction() {
        let ca_pem = pem_blocks::encode("CERTIFICATE", b"ca");
        let now = Timestamp::UNIX_EPOCH;
        let grant = JoinGrant::ZoneEgress { mesh: "default".to_owned() };
        let token = JoinToken::generate(Vec::new(), grant, &TrustAnchors::from_pem(&ca_pem), now);
        let told = ServerIntroduction { ca_pem, now, pod_address: None };
        let at = |seconds| verify(&token, &told, String::new(), now + SignedDuration::from_secs(seconds));
        assert!(at(60).is_ok() && at(-60).is_ok());
        assert!(at(7200).unwrap_err().to_string().contains("is 2h ahead of that"));
        assert!(at(-90).unwrap_err().to_string().contains("is 1m 30s behind that"));
    }
}
