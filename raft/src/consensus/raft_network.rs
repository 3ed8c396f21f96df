//! Implements openraft's network traits with the RPC client.

use std::future::Future;
use std::time::Duration;

use futures::StreamExt;
use openraft::error::{Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{OptionalSend, RaftNetwork, RaftNetworkFactory, Snapshot};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::format::codec;
use crate::format::raft_types::{Replica, ReplicaId, TypeConfig, Vote, log_id, vote, vote_record};
use crate::format::snapshot_file::SnapshotFile;
use crate::pipeline::{AppendNotifier, AppendResult, FollowerLink, Pipeline};
use crate::rpc::client::{CallError, Peers};
use crate::rpc::message::{Frame, Reply, Request, SnapshotHead};
use crate::runtime::RPC_TIMEOUT;

/// A snapshot is sent in chunks of this size.
const CHUNK_BYTES: usize = 1024 * 1024;

/// How long a leader waits before it retries an unreachable replica.
const UNREACHABLE_WAIT: Duration = Duration::from_millis(200);

/// Creates connections for openraft. `peers` is `None` if this replica has no certificates, and so cannot call other replicas.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    pub(crate) peers: Option<Peers>,
    /// See [`crate::pipeline`].
    pub(crate) notifier: AppendNotifier,
}

/// The connection to one replica.
pub(crate) struct Connection {
    link: PeerLink,
    pipeline: Pipeline<PeerLink>,
}

/// The address of one replica, and the RPC client for calling that replica.
#[derive(Clone, Debug)]
struct PeerLink {
    target: ReplicaId,
    address: String,
    peers: Option<Peers>,
}

/// The pause after a call that got no response.
const LOST_PAUSE: Duration = Duration::from_millis(20);

type Rpc<T> = Result<T, RPCError<ReplicaId, Replica, RaftError<ReplicaId>>>;

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: ReplicaId, replica: &Replica) -> Connection {
        let link = PeerLink { target, address: replica.address.clone(), peers: self.peers.clone() };
        let pipeline = Pipeline::new(link.clone(), target, self.notifier.clone());
        Connection { link, pipeline }
    }
}

impl PeerLink {
    fn peers(&self) -> Result<&Peers, CallError> {
        self.peers.as_ref().ok_or_else(|| CallError::NotSent("this replica has no replica listener".to_owned()))
    }

    async fn call(&self, request: &Request) -> Result<Reply, CallError> {
        self.peers()?.call(Some(self.target), &self.address, request, RPC_TIMEOUT).await
    }
}

impl FollowerLink for PeerLink {
    fn append(&self, rpc: AppendEntriesRequest<TypeConfig>) -> impl Future<Output = AppendResult> + Send + 'static {
        let link = self.clone();
        async move {
            let reply = link.call(&Request::append(&rpc)).await;
            if matches!(reply, Err(CallError::Lost(_))) {
                // openraft retries at once; without a pause it would spin when a replica answers with
                // errors.
                tokio::time::sleep(LOST_PAUSE).await;
            }
            match into_rpc_result(reply)? {
                Reply::Append(reply) => Ok(reply.response()),
                other => Err(unexpected(&other).into()),
            }
        }
    }
}

/// Converts a failed call into openraft's error.
#[allow(clippy::result_large_err, reason = "openraft's error")]
fn into_rpc_result(reply: Result<Reply, CallError>) -> Rpc<Reply> {
    reply.map_err(|error| match error {
        CallError::Lost(_) => NetworkError::new(&error).into(),
        _ => Unreachable::new(&error).into(),
    })
}

fn unexpected(reply: &Reply) -> NetworkError {
    NetworkError::new(&CallError::Lost(format!("unexpected answer {reply:?}")))
}

impl RaftNetwork<TypeConfig> for Connection {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<AppendEntriesResponse<ReplicaId>> {
        self.pipeline.send(rpc).await
    }

    async fn vote(&mut self, rpc: VoteRequest<ReplicaId>, _option: RPCOption) -> Rpc<VoteResponse<ReplicaId>> {
        match into_rpc_result(self.link.call(&Request::vote(&rpc)).await)? {
            Reply::Vote { vote: of, granted, last } => {
                Ok(VoteResponse { vote: vote(of), vote_granted: granted, last_log_id: last.map(log_id) })
            }
            other => Err(unexpected(&other).into()),
        }
    }

    async fn full_snapshot(
        &mut self,
        of: Vote,
        snapshot: Snapshot<TypeConfig>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<ReplicaId>, StreamingError<TypeConfig, Fatal<ReplicaId>>> {
        let send = async {
            let head = codec::encode(&SnapshotHead::new(vote_record(&of), &snapshot.meta))
                .map_err(|e| CallError::NotSent(e.to_string()))?;
            let head = futures::stream::iter([Frame { body: head.into() }]);
            self.link
                .peers()?
                .install(self.link.target, &self.link.address, head.chain(chunks(*snapshot.snapshot)))
                .await
        };
        let reply = tokio::select! {
            closed = cancel => return Err(closed.into()),
            reply = send => reply,
        };
        match reply {
            Ok(Reply::Installed { vote: of }) => Ok(SnapshotResponse::new(vote(of))),
            Ok(other) => Err(unexpected(&other).into()),
            Err(error @ CallError::Lost(_)) => Err(NetworkError::new(&error).into()),
            Err(error) => Err(Unreachable::new(&error).into()),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_WAIT))
    }
}

/// Streams the file in chunks, as fast as the receiver accepts them. After a read error the stream ends early, and the
/// receiver rejects the incomplete snapshot.
fn chunks(file: SnapshotFile) -> impl futures::Stream<Item = Frame> + Send + 'static {
    let (sender, receiver) = mpsc::channel(2);
    tokio::task::spawn_blocking(move || {
        let mut offset = 0;
        loop {
            match file.read_chunk(offset, CHUNK_BYTES) {
                Ok(chunk) if chunk.is_empty() => return,
                Ok(chunk) => {
                    offset += chunk.len() as u64;
                    if sender.blocking_send(Frame { body: chunk.into() }).is_err() {
                        return;
                    }
                }
                Err(error) => {
                    tracing::error!(%error, "could not read the snapshot");
                    return;
                }
            }
        }
    });
    ReceiverStream::new(receiver)
}
