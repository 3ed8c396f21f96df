//! Ensures that replicas with the same list of peers create exactly one group, regardless of the order in which they
//! start.
//!
//! A replica with an empty data directory asks its peers for their state. If a peer is already in a group, the replica
//! joins that group. If all peers are waiting too, the first replica in the list creates the group. No group is created
//! while any peer is unreachable, because that peer might already be in a group.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

use server::limits::{Gate, LimitedListener, ReceiveBuffers};
use sha2::{Digest, Sha256};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::{Grpc, UnaryService};
use tonic::{Response, Status};
use tonic_prost::ProstCodec;

use crate::errors::OpenError;
use crate::format::codec;
use crate::format::raft_types::ReplicaId;
use crate::membership::join::JoinClient;
use crate::rpc::client::{self, CallError};
use crate::rpc::message::{Frame, Presence, Reply, Request};
use crate::rpc::replica_stream::{ReplicaStream, handshakes, peer};
use crate::rpc::server::{ANONYMOUS_CALLS_MAX, grpc_server};
use crate::security::trust::Pki;
use crate::settings::{Peers, RaftSettings};

/// How long a peer may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(200);

/// How often to log which peers are still unreachable.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The placeholder ID in the certificate of a replica that has no ID yet.
const NO_ID: u64 = 0;

/// The next step for a replica with an empty data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Ask the peers again.
    Wait,
    /// Create a group.
    Bootstrap,
    /// Join the existing group.
    Join,
}

/// Decides whether to wait, create a group or join one, based on the states of the other peers. `None` stands for a
/// peer that did not respond.
fn decide(is_first: bool, others: &[Option<Presence>]) -> Decision {
    if others.contains(&Some(Presence::Member)) {
        Decision::Join
    } else if is_first && others.iter().all(|other| *other == Some(Presence::Waiting)) {
        Decision::Bootstrap
    } else {
        Decision::Wait
    }
}

/// Validates the peer settings, and returns the addresses of all peers except this replica.
pub(crate) fn others(peers: &Peers) -> Result<Vec<String>, OpenError> {
    let Peers { addresses, own, secret } = peers;
    if !addresses.contains(own) {
        let list = addresses.join(", ");
        return Err(OpenError::Settings(format!("own address {own} is not in the list of peers: {list}")));
    }
    if secret.trim().len() < SECRET_LEN_MIN {
        let least = SECRET_LEN_MIN;
        return Err(OpenError::Settings(format!("shared secret of the peers: expected {least} characters or more")));
    }
    Ok(addresses.iter().filter(|address| *address != own).cloned().collect())
}

/// The minimum length of the peers' shared secret. A shorter secret could be brute-forced from a recorded TLS
/// handshake.
const SECRET_LEN_MIN: usize = 16;

/// Waits until this replica can decide whether to create a group or to join one. In the meantime, a temporary server
/// tells the peers that this replica is waiting.
///
/// A peer may use a different CA from the one in `pki`, for example after a CA rotation. This replica then presents the
/// join token `other_token` to the peer. If the peer accepts the token, the peer is already in a group.
pub(crate) async fn wait_for_peers(
    settings: &RaftSettings,
    peers: &Peers,
    pki: &Pki,
    other_token: &str,
) -> Result<Decision, OpenError> {
    let others = others(peers)?;
    let is_first = peers.addresses.first() == Some(&peers.own);
    let start = |error: &dyn std::fmt::Display| OpenError::Start(error.to_string());
    let server = match settings.listen {
        Some(address) => WaitingServer::open(address, Waiting(waiting_id(&peers.own)), pki, settings)?,
        None => return Err(OpenError::Settings("peers need a replica listener".to_owned())),
    };
    let tls = pki.client_tls(NO_ID, settings.certificate_renewal).map_err(|e| start(&e))?;
    let connections = client::Peers::new(tls);
    let client = JoinClient::with(other_token)?;
    let mut logged_at: Option<Instant> = None;
    loop {
        let asked = others.iter().map(|address| probe_peer(&connections, &client, address));
        let found = futures::future::join_all(asked).await;
        let has_other_ca = found.contains(&Err(ProbeError::OtherCa));
        let found: Vec<_> = found.into_iter().map(Result::ok).collect();
        let decision = decide(is_first, &found);
        if decision != Decision::Wait {
            server.close().await;
            return Ok(decision);
        }
        if logged_at.is_none_or(|at| at.elapsed() > LOG_INTERVAL) {
            logged_at = Some(Instant::now());
            let missing: Vec<_> = others.iter().zip(&found).filter(|(_, found)| found.is_none()).collect();
            let missing: Vec<_> = missing.into_iter().map(|(address, _)| address.as_str()).collect();
            tracing::info!(founder = peers.addresses.first(), ?missing, "waiting for the other replicas");
            if has_other_ca {
                tracing::warn!(
                    "a peer does not use the CA that is derived from the shared secret: if its group has \
                     rotated the CA, set store.raft.joinTokenFile to a file with the join token of that group"
                );
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Why the state of a peer is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProbeError {
    NoAnswer,
    /// The peer's certificate is not signed by the CA that is derived from the shared secret.
    OtherCa,
}

/// Asks a peer whether it is in a group. If the peer's CA is unknown, for example after a CA rotation, presents the
/// join token instead: a peer that accepts the token is a member of a group.
async fn probe_peer(connections: &client::Peers, client: &JoinClient, address: &str) -> Result<Presence, ProbeError> {
    let error = match connections.call(None, address, &Request::Presence, ANSWER_MAX).await {
        Ok(Reply::Presence(Presence::Waiting)) => return confirm_waiting(connections, address).await,
        Ok(Reply::Presence(presence)) => return Ok(presence),
        Ok(_) => return Err(ProbeError::NoAnswer),
        Err(error) => error,
    };
    tracing::debug!(%error, "peer does not answer");
    if !matches!(error, CallError::UnknownCa(_)) {
        return Err(ProbeError::NoAnswer);
    }
    client.join(address).await.map(|_| Presence::Member).map_err(|_| ProbeError::OtherCa)
}

/// Asks the peer again whether it is in a group, this time with a recipient ID derived from `address`. Any other
/// replica rejects the request. Without the ID, a network attacker could redirect the request to another waiting
/// replica, or back to this replica. This replica would then wrongly conclude that all peers are waiting, and create a
/// second group.
async fn confirm_waiting(connections: &client::Peers, address: &str) -> Result<Presence, ProbeError> {
    match connections.call(Some(waiting_id(address)), address, &Request::Presence, ANSWER_MAX).await {
        Ok(Reply::Presence(presence)) => Ok(presence),
        Ok(_) | Err(_) => Err(ProbeError::NoAnswer),
    }
}

/// Returns the recipient ID for calls to a waiting peer. Such a peer has no replica ID yet, so a hash of its address is
/// used.
fn waiting_id(address: &str) -> ReplicaId {
    Sha256::digest(address).into_iter().take(8).fold(0, |id, byte| id << 8 | ReplicaId::from(byte))
}

/// A temporary server that answers the peers' presence requests while this replica waits to create or join a group.
struct WaitingServer {
    close: oneshot::Sender<()>,
    task: tokio::task::JoinHandle<()>,
}

impl WaitingServer {
    fn open(address: SocketAddr, service: Waiting, pki: &Pki, settings: &RaftSettings) -> Result<Self, OpenError> {
        let start = |error: &dyn std::fmt::Display| OpenError::Start(error.to_string());
        let bound = server::http::listen(address);
        let listener = bound.map_err(|e| OpenError::Settings(format!("replica listener {address}: {e}")))?;
        let acceptor = pki.server_tls(NO_ID, settings.certificate_renewal).map_err(|e| start(&e))?;
        let gate = Gate::new("replicas", settings.limits);
        let listener = LimitedListener::new(listener, gate, ReceiveBuffers::Small).map_err(|e| start(&e))?;
        let accepted = futures::stream::unfold(listener, async |listener| {
            Some((ReplicaStream(listener.accept().await.0), listener))
        });
        let incoming = handshakes(accepted, acceptor, settings.tls_timeout);
        let (close, closed) = oneshot::channel();
        let task = tokio::spawn(background::named("Raft bootstrap listener", async move {
            let signal = async move { drop(closed.await) };
            let served = grpc_server().serve_with_incoming_shutdown(service, incoming, signal).await;
            if let Err(error) = served {
                tracing::error!(%error, "replica listener stopped");
            }
        }));
        Ok(Self { close, task })
    }

    /// Stops the server and releases the port.
    async fn close(mut self) {
        drop(self.close);
        // Limit the wait, because a graceful shutdown also waits for idle anonymous clients to disconnect.
        if tokio::time::timeout(ANSWER_MAX, &mut self.task).await.is_err() {
            self.task.abort();
            drop(self.task.await);
        }
    }
}

/// The gRPC service of a replica that is waiting for its peers. Contains the replica's [`waiting_id`].
#[derive(Clone, Copy)]
struct Waiting(ReplicaId);

impl Service<http::Request<tonic::body::Body>> for Waiting {
    type Response = http::Response<tonic::body::Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<tonic::body::Body>) -> Self::Future {
        let own = *self;
        Box::pin(async move {
            let (client, certificates) = peer(request.extensions());
            if certificates.is_none() {
                client.limit_requests(ANONYMOUS_CALLS_MAX);
                return Ok(Status::permission_denied("not a replica").into_http());
            }
            client.authenticated();
            if client::target(request.headers()).is_some_and(|target| target != own.0) {
                return Ok(Status::permission_denied("another replica is at this address").into_http());
            }
            Ok(Grpc::new(ProstCodec::<Frame, Frame>::default()).unary(own, request).await)
        })
    }
}

impl UnaryService<Frame> for Waiting {
    type Response = Frame;
    type Future = BoxFuture<Response<Frame>, Status>;

    fn call(&mut self, request: tonic::Request<Frame>) -> Self::Future {
        Box::pin(async move {
            match codec::decode::<Request>(&request.into_inner().body) {
                Ok(Request::Presence) => {
                    let reply = Reply::Presence(Presence::Waiting);
                    let body = codec::encode(&reply).map_err(|e| Status::internal(e.to_string()))?;
                    Ok(Response::new(Frame { body: body.into() }))
                }
                // `permission_denied` tells the caller that the request was not executed, so the caller may try another
                // replica.
                Ok(_) => Err(Status::permission_denied("this replica is in no group yet")),
                Err(error) => Err(Status::invalid_argument(error.to_string())),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn only_the_first_peer_creates_a_group_and_only_if_there_is_none() {
        use Presence::{Joining, Member, Waiting};
        for (is_first, others, expected) in [
            (true, vec![], Decision::Bootstrap),
            (true, vec![Some(Waiting), Some(Waiting)], Decision::Bootstrap),
            (true, vec![Some(Waiting), None], Decision::Wait),
            (true, vec![Some(Waiting), Some(Joining)], Decision::Wait),
            (true, vec![None, Some(Member)], Decision::Join),
            (false, vec![Some(Waiting), Some(Waiting)], Decision::Wait),
            (false, vec![Some(Member), None], Decision::Join),
            (false, vec![None, None], Decision::Wait),
        ] {
            assert_eq!(decide(is_first, &others), expected, "{is_first} {others:?}");
        }
    }

    #[test]
    fn peers_without_the_own_address_and_short_secrets_are_rejected() {
        let peers = |own: &str, secret: &str| Peers {
            addresses: vec!["a:1".to_owned(), "b:1".to_owned()],
            own: own.to_owned(),
            secret: secret.to_owned(),
        };
        assert_eq!(others(&peers("b:1", "0123456789abcdef")).unwrap(), ["a:1"]);
        assert!(others(&peers("c:1", "0123456789abcdef")).unwrap_err().to_string().contains("c:1"));
        assert!(others(&peers("a:1", "short")).unwrap_err().to_string().contains("16 characters"));
    }

    #[tokio::test]
    async fn a_waiting_peer_does_not_answer_for_another_one() {
        let pki = Pki::generate().unwrap();
        let settings = RaftSettings::new("unused");
        let connections = client::Peers::new(pki.client_tls(NO_ID, settings.certificate_renewal).unwrap());
        let client = JoinClient::with(&pki.token()).unwrap();
        for (is_asked_one, expected) in [(true, Ok(Presence::Waiting)), (false, Err(ProbeError::NoAnswer))] {
            let address = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
            let own = if is_asked_one { address.to_string() } else { "other:5684".to_owned() };
            let server = WaitingServer::open(address, Waiting(waiting_id(&own)), &pki, &settings).unwrap();
            assert_eq!(probe_peer(&connections, &client, &address.to_string()).await, expected);
            server.close().await;
        }
    }

    #[tokio::test]
    async fn the_authority_of_a_restored_group_is_known_as_another_one() {
        let generated = Pki::generate().unwrap();
        let derived = Pki::from_shared_secret("secret").unwrap();
        let settings = RaftSettings::new("unused");
        let address = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        let _server = WaitingServer::open(address, Waiting(0), &generated, &settings).unwrap();
        let connections = client::Peers::new(derived.client_tls(NO_ID, settings.certificate_renewal).unwrap());
        let client = JoinClient::with(&derived.token()).unwrap();
        assert_eq!(probe_peer(&connections, &client, &address.to_string()).await, Err(ProbeError::OtherCa));
    }
}
