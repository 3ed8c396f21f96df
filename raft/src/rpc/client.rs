//! The gRPC client for calls to other replicas.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

use crate::format::codec::{self, RECORD_BYTES_MAX};
use crate::format::raft_types::ReplicaId;
use crate::rpc::connections::{ConnectionId, Connections};
use crate::rpc::message::{Frame, Reply, Request};
use crate::security::tls::ClientTls;

/// The paths of the gRPC service.
pub(crate) const CALL: &str = "/kuma.raft.v1.Replica/Call";
pub(crate) const INSTALL: &str = "/kuma.raft.v1.Replica/Install";

/// Maximum size of a gRPC message: one record, plus room for framing.
pub(crate) const MESSAGE_BYTES_MAX: usize = RECORD_BYTES_MAX as usize + 64 * 1024;

/// Why a call to another replica failed. After [`CallError::Lost`], the other replica may have executed the call. After
/// any other error, the call was not executed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The replica was not reached, or refused the call.
    #[error("{0}")]
    NotSent(String),
    /// The replica's certificate is not signed by a CA that this replica trusts.
    #[error("{0}")]
    UnknownCa(String),
    /// The replica does not accept the join token.
    #[error("{0}")]
    InvalidToken(String),
    /// No valid response arrived.
    #[error("{0}")]
    Lost(String),
}

/// The response metadata key that tells the caller that it was removed from the group.
pub(crate) const REMOVED: &str = "kuma-removed";

/// The response metadata key that tells the caller that its join token is wrong.
pub(crate) const INVALID_TOKEN: &str = "kuma-invalid-token";

/// The request metadata key for the ID of the intended recipient. The ID is sent because a different replica may have
/// taken over the recipient's address.
const TARGET: &str = "kuma-target";

/// Calls other replicas. Clones share the connections.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    connections: Connections,
    /// The current addresses of replicas that have moved. The key is the replica's ID and the address stored in the
    /// log.
    redirects: Arc<Mutex<BTreeMap<(ReplicaId, String), String>>>,
    /// Becomes true when a peer reports that this replica was removed from the group.
    removed: Arc<watch::Sender<bool>>,
}

impl Peers {
    pub(crate) fn new(tls: ClientTls) -> Self {
        Self {
            connections: Connections::new(tls),
            redirects: Arc::default(),
            removed: Arc::new(watch::Sender::new(false)),
        }
    }

    /// Switches to a new client certificate. Later calls open new connections with that certificate.
    pub(crate) fn renew(&self, tls: ClientTls) {
        self.connections.renew(tls);
    }

    /// Returns a watch that becomes true when a peer reports that this replica was removed from the group.
    pub(crate) fn removed(&self) -> watch::Receiver<bool> {
        self.removed.subscribe()
    }

    /// Redirects calls for the replica `id` from its `stored` address to its `current` one.
    pub(crate) fn redirect(&self, id: ReplicaId, stored: String, current: String) {
        self.redirects.lock().unwrap_or_else(PoisonError::into_inner).insert((id, stored), current);
    }

    fn current_address(&self, target: Option<ReplicaId>, stored: &str) -> String {
        let redirects = self.redirects.lock().unwrap_or_else(PoisonError::into_inner);
        target.and_then(|id| redirects.get(&(id, stored.to_owned())).cloned()).unwrap_or_else(|| stored.to_owned())
    }

    /// Calls the replica at an address. If `target` is given, any other replica at that address rejects the call.
    ///
    /// If the server rejects the call because the connection was opened before a CA rotation, the call is retried once
    /// on a new connection.
    pub(crate) async fn call(
        &self,
        target: Option<ReplicaId>,
        address: &str,
        request: &Request,
        timeout: Duration,
    ) -> Result<Reply, CallError> {
        let address = &self.current_address(target, address);
        let body = codec::encode(request).map_err(|e| CallError::NotSent(e.to_string()))?;
        let body = bytes::Bytes::from(body);
        let call = async {
            let ask = async || {
                let (connection, mut client) = self.client(address).await?;
                let message = addressed(target, Frame { body: body.clone() });
                let answer = client.unary(message, PathAndQuery::from_static(CALL), ProstCodec::default()).await;
                Ok::<_, CallError>((connection, answer))
            };
            let (connection, answer) = match ask().await? {
                (connection, Err(status)) if status.code() == tonic::Code::Aborted => {
                    self.connections.forget(address, connection);
                    ask().await?
                }
                answer => answer,
            };
            let reply: tonic::Response<Frame> =
                answer.map_err(|status| self.handle_error_status(address, connection, &status))?;
            decode_reply(&reply.into_inner())
        };
        tokio::time::timeout(timeout, call)
            .await
            .unwrap_or_else(|_| Err(CallError::Lost(format!("{address} did not answer in {timeout:?}"))))
    }

    /// Sends a snapshot in chunks.
    pub(crate) async fn install(
        &self,
        target: ReplicaId,
        address: &str,
        frames: impl futures::Stream<Item = Frame> + Send + 'static,
    ) -> Result<Reply, CallError> {
        let address = &self.current_address(Some(target), address);
        let (connection, mut client) = self.client(address).await?;
        let reply = client
            .client_streaming(
                addressed(Some(target), frames),
                PathAndQuery::from_static(INSTALL),
                ProstCodec::default(),
            )
            .await
            .map_err(|status| self.handle_error_status(address, connection, &status))?;
        decode_reply(&reply.into_inner())
    }

    async fn client(&self, address: &str) -> Result<(ConnectionId, Grpc<Channel>), CallError> {
        let (connection, channel) = self.connections.open(address).await?;
        let mut client = Grpc::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        // An error here means that the connection is closed, so the call was not sent.
        client.ready().await.map_err(|e| {
            self.connections.forget(address, connection);
            CallError::NotSent(format!("{address}: {e}"))
        })?;
        Ok((connection, client))
    }

    /// Converts an error status into a [`CallError`], and discards the connection unless the server merely rejected the
    /// request.
    fn handle_error_status(&self, address: &str, connection: ConnectionId, status: &tonic::Status) -> CallError {
        let what = format!("{address}: {}: {}", status.code(), status.message());
        if status.metadata().contains_key(REMOVED) {
            self.removed.send_replace(true);
        }
        match status.code() {
            _ if status.metadata().contains_key(INVALID_TOKEN) => CallError::InvalidToken(what),
            tonic::Code::PermissionDenied | tonic::Code::Unimplemented | tonic::Code::InvalidArgument => {
                CallError::NotSent(what)
            }
            tonic::Code::Aborted => {
                self.connections.forget(address, connection);
                CallError::NotSent(what)
            }
            _ => {
                self.connections.forget(address, connection);
                CallError::Lost(what)
            }
        }
    }
}

/// Returns the ID of the request's intended recipient, if the request headers specify one.
pub(crate) fn target(headers: &tonic::codegen::http::HeaderMap) -> Option<ReplicaId> {
    headers.get(TARGET)?.to_str().ok()?.parse().ok()
}

fn addressed<T>(target: Option<ReplicaId>, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    if let Some(target) = target {
        request.metadata_mut().insert(TARGET, target.into());
    }
    request
}

fn decode_reply(frame: &Frame) -> Result<Reply, CallError> {
    codec::decode(&frame.body).map_err(|e| CallError::Lost(e.to_string()))
}
