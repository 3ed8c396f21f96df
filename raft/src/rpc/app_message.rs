//! Application messages between the control plane processes of a group. This crate delivers the messages without
//! interpreting them.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;

use crate::RaftStore;
use crate::format::raft_types::ReplicaId;
use crate::rpc::client::CallError;
use crate::rpc::message::{Reply, Request};
use crate::rpc::server::STREAMS_MAX;

/// The control plane's handler for a message from another replica. The handler takes the request and returns the
/// response.
pub type AppHandler = Arc<dyn Fn(Value) -> BoxFuture<'static, Value> + Send + Sync>;

/// The answer of one replica.
#[derive(Debug)]
pub struct AppReply {
    /// The replica that was asked.
    pub id: ReplicaId,
    /// The `host:port` on which that replica serves other replicas.
    pub address: String,
    /// The replica's answer, or the reason why the replica gave no answer.
    pub answer: Result<Value, AppMessageError>,
}

/// Why a replica gave no answer to a message.
#[derive(Debug, thiserror::Error)]
pub enum AppMessageError {
    /// The message was not sent, because too many earlier messages are still waiting for their responses.
    #[error("too many questions to other replicas are waiting for an answer")]
    TooManyOpen,
    /// The replica was unreachable, or did not answer in time.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The replica refused the message. Contains the reason.
    #[error("{0}")]
    Refused(String),
    /// The replica answered with an unexpected type of reply.
    #[error("{address}: unexpected answer {reply}")]
    UnexpectedReply { address: String, reply: String },
    /// The message or the answer is not valid JSON.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// The thread that encodes or decodes the answer has failed.
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// Maximum number of application messages in flight. Each message occupies an HTTP/2 stream until its response arrives,
/// which can take a long time. Raft uses the same connections, so the limit keeps half of the streams free for Raft.
const IN_FLIGHT_MAX: usize = STREAMS_MAX as usize / 2;

/// The handler for incoming application messages, and the concurrency limit for outgoing messages.
pub(crate) struct AppMessages {
    respond: Mutex<Option<AppHandler>>,
    open: Semaphore,
}

impl Default for AppMessages {
    fn default() -> Self {
        Self { respond: Mutex::default(), open: Semaphore::new(IN_FLIGHT_MAX) }
    }
}

impl AppMessages {
    fn respond(&self) -> Option<AppHandler> {
        self.respond.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set(&self, respond: Option<AppHandler>) {
        *self.respond.lock().unwrap_or_else(PoisonError::into_inner) = respond;
    }
}

impl fmt::Debug for AppMessages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppMessages").field("answered", &self.respond().is_some()).finish()
    }
}

impl RaftStore {
    /// Sets the handler for messages from other replicas. The handler is dropped at shutdown. The handler runs on the
    /// Tokio runtime from which this method is called, so that its work does not delay heartbeats on Raft's runtime.
    pub fn respond(&self, respond: AppHandler) {
        let runtime = Handle::current();
        self.app_exchange().app_messages.set(Some(Arc::new(move |question| {
            let respond = Arc::clone(&respond);
            let answer = AbortOnDropHandle::new(runtime.spawn(async move { respond(question).await }));
            Box::pin(async move { answer.await.unwrap_or_default() })
        })));
    }

    /// Sends a message to every other replica. Returns one future per replica, which resolves within `timeout`.
    pub fn ask_others(&self, question: &Value, timeout: Duration) -> Vec<BoxFuture<'static, AppReply>> {
        let others = self.group().others().into_iter();
        others
            .map(|(id, address)| {
                let store = self.clone();
                let question = question.clone();
                let reply: BoxFuture<'static, AppReply> = Box::pin(async move {
                    let answer = store.ask_replica(id, &address, &question, timeout).await;
                    AppReply { id, address, answer }
                });
                reply
            })
            .collect()
    }

    async fn ask_replica(
        &self,
        id: ReplicaId,
        address: &str,
        question: &Value,
        timeout: Duration,
    ) -> Result<Value, AppMessageError> {
        let _open = self.app_exchange().app_messages.open.try_acquire().map_err(|_| AppMessageError::TooManyOpen)?;
        let request = Request::AppMessage(serde_json::to_vec(question)?.into());
        match self.group().call_replica(id, address, &request, timeout).await? {
            Reply::AppMessage(text) => off_thread(move || serde_json::from_slice(&text)).await,
            Reply::Refused(why) => Err(AppMessageError::Refused(why)),
            other => Err(AppMessageError::UnexpectedReply { address: address.to_owned(), reply: format!("{other:?}") }),
        }
    }

    pub(crate) async fn answer_app_message(&self, question: &[u8]) -> Reply {
        let Some(respond) = self.app_exchange().app_messages.respond() else {
            return Reply::Refused("this replica serves no proxies".to_owned());
        };
        let answer = match serde_json::from_slice(question) {
            Ok(question) => respond(question).await,
            Err(error) => return Reply::Refused(error.to_string()),
        };
        match off_thread(move || serde_json::to_vec(&answer)).await {
            Ok(text) => Reply::AppMessage(text.into()),
            Err(error) => Reply::Refused(error.to_string()),
        }
    }
}

/// Encodes or decodes a response on a blocking thread. A response can be many megabytes long, and processing it on an
/// async thread could delay Raft's heartbeats.
async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> serde_json::Result<T> + Send + 'static,
) -> Result<T, AppMessageError> {
    Ok(tokio::task::spawn_blocking(work).await??)
}
