//! The replica listener: one gRPC service with mutual TLS.
//!
//! `Call` takes one [`Request`] and returns one [`Reply`]; `Install` receives a snapshot in chunks. A caller without a
//! certificate from the group's CA can only send a join request.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use openraft::Snapshot;
use server::interfaces::host_addresses;
use server::limits::{Gate, LimitedListener, ReceiveBuffers};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_rustls::TlsAcceptor;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::{ClientStreamingService, Grpc, UnaryService};
use tonic::transport::{self, CertificateDer};
use tonic::{Response, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::RaftStore;
use crate::format::codec;
use crate::format::raft_types::{ReplicaId, vote, vote_record};
use crate::format::secret_encryption::Keyring;
use crate::format::snapshot_file::{Contents, SnapshotFile};
use crate::rpc::client::{CALL, INSTALL, MESSAGE_BYTES_MAX, REMOVED, target};
use crate::rpc::message::{Frame, Reply, Request, SnapshotHead};
use crate::rpc::replica_stream::{ReplicaStream, handshakes, peer};
use crate::security::ca::{self, Fingerprint};
use crate::storage::fs::run_blocking;

/// How long a replaced server keeps running, so that handshakes with the previous certificate can finish.
const HANDSHAKE_MAX: Duration = Duration::from_secs(2);

/// Maximum size of the headers of a call (HTTP/2's `SETTINGS_MAX_HEADER_LIST_SIZE`). The limit is low, because replicas
/// send few headers, and a decoded header takes far more space in memory than on the wire.
const HEADER_LIST_BYTES: u32 = 2048;

/// A bound listener that does not serve yet.
#[derive(Debug)]
pub(crate) struct Listener(LimitedListener);

/// Runs a new gRPC server each time the certificate changes, and passes accepted connections to the newest server.
/// Clones share the servers.
#[derive(Clone, Debug)]
pub(crate) struct ReloadingServer {
    servers: Arc<Mutex<Servers>>,
    /// Raft's Tokio runtime, on which all servers run. A REST API task can install a new certificate, which starts a
    /// new server. That server must not run on the API's runtime, because anonymous API clients could keep the threads
    /// busy and delay Raft's messages.
    runtime: Handle,
}

#[derive(Debug, Default)]
struct Servers {
    /// The running servers, newest last. All servers except the newest will shut down soon.
    running: VecDeque<Server>,
    stopped: bool,
}

#[derive(Debug)]
struct Server {
    connections: mpsc::UnboundedSender<ReplicaStream>,
    /// Dropping this sender starts a graceful shutdown of the server.
    _open: oneshot::Sender<()>,
}

impl Listener {
    /// Binds the address. `gate` limits the connections of anonymous clients.
    pub(crate) fn bind(address: SocketAddr, gate: Gate) -> std::io::Result<Self> {
        LimitedListener::new(server::http::listen(address)?, gate, ReceiveBuffers::Large).map(Self)
    }

    /// The address at which other replicas can reach this listener. If the listener is bound to all interfaces, returns
    /// the host's first address, preferring non-loopback and IPv4 addresses.
    pub(crate) fn address(&self) -> std::io::Result<SocketAddr> {
        let bound = self.0.local_addr()?;
        let first = host_addresses().into_iter().min_by_key(|ip| (ip.is_loopback(), ip.is_ipv6()));
        Ok(first.filter(|_| bound.ip().is_unspecified()).map_or(bound, |ip| (ip, bound.port()).into()))
    }

    /// Accepts connections until `stop` becomes true or its sender is dropped.
    pub(crate) fn serve(self, server: ReloadingServer, mut stop: watch::Receiver<bool>) {
        tokio::spawn(background::named("Raft listener", async move {
            let accept = async {
                loop {
                    server.admit(ReplicaStream(self.0.accept().await.0));
                }
            };
            tokio::select! {
                () = accept => {}
                _ = stop.wait_for(|stop| *stop) => {}
            }
            server.close();
        }));
    }
}

/// Returns a gRPC server builder with the HTTP/2 stream and header limits of the replica listener.
pub(crate) fn grpc_server() -> transport::Server {
    transport::Server::builder().max_concurrent_streams(STREAMS_MAX).http2_max_header_list_size(HEADER_LIST_BYTES)
}

impl ReloadingServer {
    /// Creates a `ReloadingServer` that runs no server until [`Self::open`] is called. Servers will run on the caller's
    /// runtime.
    pub(crate) fn new() -> Self {
        Self { servers: Arc::default(), runtime: Handle::current() }
    }

    /// Starts a server for new connections, with the certificate in `acceptor`. The previous server shuts down
    /// gracefully. `trusted` lists the CAs that `acceptor` trusts. If this replica later stops trusting one of these
    /// CAs, the server rejects further calls.
    pub(crate) fn open(&self, store: &RaftStore, acceptor: TlsAcceptor, trusted: Vec<Fingerprint>) {
        // By default, the HTTP/2 library closes a connection when 20 calls are cancelled at once. Raise that limit,
        // because closing the connection would interrupt Raft's heartbeats.
        let server = grpc_server().http2_max_pending_accept_reset_streams(Some(STREAMS_MAX as usize));
        let timeout = store.inner().tls_timeout;
        // Serve without a router, so that even requests for unknown paths reach this service. Such requests then count
        // against an anonymous client's request limit.
        let service = ReplicaService { store: store.clone(), trusted: trusted.into() };
        let (connections, accepted) = mpsc::unbounded_channel();
        let (open, closed) = oneshot::channel();
        let has_previous = {
            let mut servers = self.lock();
            if servers.stopped {
                return;
            }
            servers.running.push_back(Server { connections, _open: open });
            servers.running.len() > 1
        };
        self.runtime.spawn(async move {
            let incoming = handshakes(UnboundedReceiverStream::new(accepted), acceptor, timeout);
            let signal = async move { drop(closed.await) };
            if let Err(error) = server.serve_with_incoming_shutdown(service, incoming, signal).await {
                tracing::error!(%error, "replica listener stopped");
            }
        });
        if has_previous {
            let server = self.clone();
            tokio::spawn(async move {
                // Give TLS handshakes in progress time to finish before shutting down the previous server.
                tokio::time::sleep(HANDSHAKE_MAX).await;
                server.lock().running.pop_front();
            });
        }
    }

    fn admit(&self, stream: ReplicaStream) {
        // Without `TCP_NODELAY`, the second of two small responses waits up to 40 ms for a TCP acknowledgement.
        if let Err(error) = stream.0.tcp().set_nodelay(true) {
            return tracing::debug!(%error, "could not accept a connection from a replica");
        }
        if let Some(server) = self.lock().running.back() {
            // Ignore the error: sending fails only if the server has stopped, in which case the server has already
            // logged the cause.
            drop(server.connections.send(stream));
        }
    }

    fn close(&self) {
        *self.lock() = Servers { running: VecDeque::new(), stopped: true };
    }

    fn lock(&self) -> MutexGuard<'_, Servers> {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Clone)]
struct ReplicaService {
    store: RaftStore,
    /// The CAs that were trusted when this service's server was started.
    trusted: Arc<[Fingerprint]>,
}

impl Service<http::Request<tonic::body::Body>> for ReplicaService {
    type Response = http::Response<tonic::body::Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<tonic::body::Body>) -> Self::Future {
        let service = self.clone();
        Box::pin(async move {
            let (client, certificates) = peer(request.extensions());
            let is_replica = certificates.is_some_and(|chain| {
                service.check_trust().is_ok()
                    && check_caller(&service.store, &Caller { chain }, request.headers()).is_ok()
            });
            if is_replica {
                client.authenticated();
                return Ok(service.answer(request, MESSAGE_BYTES_MAX).await);
            }
            client.limit_requests(ANONYMOUS_CALLS_MAX);
            let answer = service.answer(request, client.message_bytes());
            let answer = client.first_message(answer).await;
            let answer = answer.unwrap_or_else(|why| Status::resource_exhausted(why.to_string()).into_http());
            if Status::from_header_map(answer.headers()).is_some_and(|status| status.code() == tonic::Code::OutOfRange)
            {
                client.count_too_long();
            }
            Ok(answer)
        })
    }
}

/// Maximum size of a join request, in bytes. Longer messages from anonymous clients are rejected without being decoded.
const JOIN_BYTES_MAX: usize = 4096;

/// Maximum number of concurrent calls on one connection. A follower makes one call for each write that it forwards to
/// the leader.
pub(super) const STREAMS_MAX: u32 = 1024;
/// Maximum total number of calls on a connection without a client certificate. A joining replica needs only one.
pub(crate) const ANONYMOUS_CALLS_MAX: usize = 32;

struct CallMethod(ReplicaService);
struct InstallMethod(ReplicaService);

impl ReplicaService {
    /// Handles one call, whose messages may have at most `message_bytes` bytes.
    async fn answer(
        self,
        request: http::Request<tonic::body::Body>,
        message_bytes: usize,
    ) -> http::Response<tonic::body::Body> {
        let mut grpc = Grpc::new(ProstCodec::<Frame, Frame>::default())
            .max_decoding_message_size(message_bytes)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        match request.uri().path() {
            CALL => grpc.unary(CallMethod(self), request).await,
            INSTALL => grpc.client_streaming(InstallMethod(self), request).await,
            _ => Status::unimplemented("no such method").into_http(),
        }
    }

    /// Rejects a call if its connection may have been authenticated with a CA that is no longer trusted. Each server
    /// keeps the CA list that it was started with, so a CA rotation can make that list outdated.
    fn check_trust(&self) -> Result<(), Status> {
        let is_dropped = self.store.credentials().pki().is_none_or(|pki| {
            let trusted = pki.trusted();
            self.trusted.iter().any(|ca| !trusted.contains(ca))
        });
        match is_dropped {
            true => Err(Status::aborted("the certificate authority was rotated, connect again")),
            false => Ok(()),
        }
    }
}

/// A caller that presented a certificate signed by the group's CA.
struct Caller {
    chain: Arc<Vec<CertificateDer<'static>>>,
}

impl Caller {
    /// The replica ID in the caller's certificate.
    fn id(&self) -> Option<ReplicaId> {
        self.chain.first().and_then(|certificate| ca::replica_of(certificate))
    }
}

/// The authenticated caller of a request; `None` if it presented no certificate.
fn caller<T>(request: &tonic::Request<T>) -> Option<Caller> {
    peer(request.extensions()).1.map(|chain| Caller { chain })
}

/// Rejects calls from removed replicas. Also rejects calls that are addressed to another replica ID, which happens when
/// this replica has taken over another replica's address.
fn check_caller(store: &RaftStore, caller: &Caller, headers: &http::HeaderMap) -> Result<(), Status> {
    let removed = store.removed();
    if let Some(id) = removed.any().then(|| caller.id()).flatten().filter(|id| removed.has(*id)) {
        let mut status = Status::permission_denied(format!("replica {id} was removed from the group"));
        status.metadata_mut().insert(REMOVED, id.into());
        return Err(status);
    }
    match target(headers).filter(|target| *target != store.id()) {
        Some(target) => Err(Status::permission_denied(format!(
            "replica {target} is not at this address, which now belongs to replica {}",
            store.id()
        ))),
        None => Ok(()),
    }
}

fn reply(reply: &Reply) -> Result<Response<Frame>, Status> {
    let body = codec::encode(reply).map_err(|e| Status::internal(e.to_string()))?;
    Ok(Response::new(Frame { body: body.into() }))
}

impl UnaryService<Frame> for CallMethod {
    type Response = Frame;
    type Future = BoxFuture<Response<Frame>, Status>;

    fn call(&mut self, request: tonic::Request<Frame>) -> Self::Future {
        let service = self.0.clone();
        Box::pin(async move {
            service.check_trust()?;
            let store = service.store;
            let caller = caller(&request);
            if let Some(caller) = &caller {
                check_caller(&store, caller, request.metadata().as_ref())?;
            }
            let is_replica = caller.is_some();
            let from = peer(request.extensions()).0.address();
            let body = request.into_inner().body;
            if !is_replica && body.len() > JOIN_BYTES_MAX {
                return Err(Status::permission_denied("not a replica"));
            }
            let decoded: Request = match codec::decode(&body) {
                Ok(decoded) => decoded,
                Err(error) if is_replica => return Err(Status::invalid_argument(error.to_string())),
                Err(_) => return Err(Status::permission_denied("not a replica")),
            };
            if !is_replica && !matches!(decoded, Request::Join { .. }) {
                return Err(Status::permission_denied("not a replica"));
            }
            let answer = store.answer(decoded).await?;
            if matches!(answer, Reply::Joined(_)) {
                tracing::info!(%from, "the join token was used, and the keys of the group were sent");
            }
            reply(&answer)
        })
    }
}

impl ClientStreamingService<Frame> for InstallMethod {
    type Response = Frame;
    type Future = BoxFuture<Response<Frame>, Status>;

    fn call(&mut self, request: tonic::Request<Streaming<Frame>>) -> Self::Future {
        let service = self.0.clone();
        Box::pin(async move {
            service.check_trust()?;
            let caller = caller(&request).ok_or_else(|| Status::permission_denied("not a replica"))?;
            check_caller(&service.store, &caller, request.metadata().as_ref())?;
            let vote = receive_snapshot(&service, request.into_inner()).await?;
            reply(&Reply::Installed { vote })
        })
    }
}

/// Receives a snapshot from the leader and installs it. Returns the current vote of this replica.
async fn receive_snapshot(
    service: &ReplicaService,
    mut frames: Streaming<Frame>,
) -> Result<crate::format::record::VoteRecord, Status> {
    let store = &service.store;
    let first = frames.next().await.ok_or_else(|| Status::invalid_argument("no snapshot"))??;
    let head: SnapshotHead = codec::decode(&first.body).map_err(|e| Status::invalid_argument(e.to_string()))?;
    let unavailable = |e: &dyn std::fmt::Display| Status::unavailable(e.to_string());
    let file = *store.raft().begin_receiving_snapshot().await.map_err(|e| unavailable(&e))?;
    let received = receive_chunks(&file, &mut frames, store.credentials().keys()).await;
    let file = match received.and_then(|contents| service.check_trust().map(|()| contents)) {
        Ok(contents) => file.with_decoded(contents),
        Err(status) => {
            file.discard();
            return Err(status);
        }
    };
    let snapshot = Snapshot { meta: head.meta(), snapshot: Box::new(file) };
    let response = store.raft().install_full_snapshot(vote(head.vote), snapshot).await.map_err(|e| unavailable(&e))?;
    Ok(vote_record(&response.vote))
}

/// Receives the chunks of a snapshot and validates the complete file. A corrupted snapshot must not reach the state
/// machine, because an error in the state machine would stop this replica.
async fn receive_chunks(
    file: &SnapshotFile,
    frames: &mut Streaming<Frame>,
    keys: Arc<Keyring>,
) -> Result<Contents, Status> {
    let mut offset = 0;
    while let Some(frame) = frames.next().await {
        let file = file.clone();
        let chunk = frame?.body;
        let at = offset;
        offset += chunk.len() as u64;
        // Sync each chunk: a single sync of the whole file would delay the syncs of the log on the same disk.
        let write = move || file.write_chunk(at, &chunk).and_then(|()| file.file().sync_data());
        run_blocking(write).await.map_err(|e| Status::unavailable(e.to_string()))?;
    }
    let received = file.clone();
    let checked = tokio::task::spawn_blocking(move || crate::storage::snapshot::read(&received, &keys)).await;
    checked.map_err(|e| Status::unavailable(e.to_string()))?.map_err(|e| Status::data_loss(e.to_string()))
}
