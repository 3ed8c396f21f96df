//! Runs the publisher or the subscriber of a KDS stream, and connects it to the store and the network.

use std::collections::VecDeque;

use futures::{Stream, StreamExt};
use model::Kind;
use model::registry::CONFIG;
use store::{KindFilter, ReconnectPeriod, Store};
use tokio::sync::mpsc::{self, error::TrySendError};
use tonic::Status;
use wire::kds::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};

use super::node::NodeMetadata;
use super::publisher::{Answered, Publisher, UnexpectedRequest};
use super::subscriber::{Subscriber, UnreadableResponse};
use crate::link::{Inbox, InboxError};

/// Why a stream ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StreamEnd {
    /// The other side closed the stream normally.
    #[error("the other control plane closed the stream")]
    Closed,
    /// The connection failed, or the other side closed the stream with an error status.
    #[error("{}", .0.message())]
    Broken(Status),
    /// This control plane is shutting down.
    #[error("the control plane is shutting down")]
    Stopped,
    /// The received resources could not be stored.
    #[error(transparent)]
    Inbox(#[from] InboxError),
    /// The other side sent a response that violates the protocol.
    #[error(transparent)]
    Unreadable(#[from] UnreadableResponse),
    /// The other side sent a request that violates the protocol.
    #[error(transparent)]
    Unexpected(#[from] UnexpectedRequest),
    /// The other side keeps sending, but does not read.
    #[error("the other control plane is not reading: {QUEUE_LEN_MAX} messages are waiting")]
    Unread,
    /// The other side sent a nonce that is too long. Nonces are echoed back, so long nonces would make the send queue use too
    /// much memory.
    #[error("a nonce is longer than {NONCE_LEN_MAX} bytes")]
    LongNonce,
}

const NONCE_LEN_MAX: usize = 128;

/// The capacity of a stream's send queue. Each kind has at most one unacknowledged message, so the queue never fills while the
/// other side reads.
pub(crate) const QUEUE_LEN_MAX: usize = 256;

/// Queues a message, and fails if the queue is full. Waiting for space would stop the caller from reading the other side's
/// messages.
pub(crate) fn send<T>(queue: &mpsc::Sender<T>, message: T) -> Result<(), StreamEnd> {
    queue.try_send(message).map_err(|error| match error {
        TrySendError::Full(_) => StreamEnd::Unread,
        TrySendError::Closed(_) => StreamEnd::Closed,
    })
}

/// An event on a stream on which this control plane sends resources.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Exchanged {
    /// A response with resources of this kind was sent.
    Sent(Kind),
    /// The receiver acknowledged or rejected a response.
    Answered(Answered),
}

/// Sends resources until the stream ends.
pub(crate) async fn publish(
    store: &dyn Store,
    mut publisher: Publisher,
    mut requests: impl Stream<Item = Result<DeltaDiscoveryRequest, Status>> + Unpin,
    send: impl Fn(DeltaDiscoveryResponse) -> Result<(), StreamEnd>,
    note: impl Fn(Exchanged),
) -> StreamEnd {
    ReconnectPeriod::wait_for_end(store).await;
    let mut changes = store.watch(Some(store.snapshot().revision()), KindFilter::All);
    // Catch up with the writes since the publisher was created.
    let mut ready = publisher.advance(store.snapshot());
    loop {
        for response in ready.drain(..) {
            if let Some(kind) = model::registry::by_name(&response.type_url) {
                note(Exchanged::Sent(kind));
            }
            if let Err(end) = send(response) {
                return end;
            }
        }
        tokio::select! {
            request = requests.next() => match request {
                Some(Ok(request)) => match publisher.request(request) {
                    Ok((answered, response)) => {
                        answered.into_iter().for_each(|answered| note(Exchanged::Answered(answered)));
                        ready.extend(response);
                    }
                    Err(error) => return error.into(),
                },
                Some(Err(status)) => return StreamEnd::Broken(status),
                None => return StreamEnd::Closed,
            },
            changed = changes.next() => match changed {
                Some(_) => {
                    // The newest snapshot includes all pending changes. Yield before building responses from it, so that the
                    // caller can notice a revoked token before anything is sent.
                    let state = store.snapshot();
                    changes = store.watch(Some(state.revision()), KindFilter::All);
                    tokio::task::yield_now().await;
                    ready = publisher.advance(state);
                }
                None => return StreamEnd::Stopped,
            },
        }
    }
}

/// Receives resources until the stream ends.
pub(crate) async fn subscribe(
    mut inbox: Inbox,
    mut subscriber: Subscriber,
    own: &NodeMetadata,
    mut responses: impl Stream<Item = Result<DeltaDiscoveryResponse, Status>> + Unpin,
    send: impl Fn(DeltaDiscoveryRequest) -> Result<(), StreamEnd>,
    note: impl Fn(Answered),
) -> StreamEnd {
    for request in subscriber.subscribe(own) {
        if let Err(end) = send(request) {
            return end;
        }
    }
    let mut has_begun = false;
    // The responses that wait for the cluster ID. They are not answered, so there is at most one of each kind.
    let mut waiting = VecDeque::new();
    loop {
        let released = waiting.pop_front_if(|_| inbox.has_checked_sender());
        let next = if released.is_some() { released.map(Ok) } else { responses.next().await };
        let response = match next {
            Some(Ok(response)) if response.nonce.len() > NONCE_LEN_MAX => return StreamEnd::LongNonce,
            Some(Ok(response)) => response,
            Some(Err(status)) => return StreamEnd::Broken(status),
            None => return StreamEnd::Closed,
        };
        if !inbox.has_checked_sender() && response.type_url != CONFIG.name {
            if waiting.len() == QUEUE_LEN_MAX {
                return StreamEnd::Unread;
            }
            waiting.push_back(response);
            continue;
        }
        let nonce = response.nonce.clone();
        let changes = match subscriber.read(response) {
            Ok(changes) => changes,
            Err(error) => return error.into(),
        };
        // Switching to KDS resets the resume position that the link protocol has stored. Do this only when the first KDS response
        // arrives, because until then the other side may not support KDS at all.
        if !std::mem::replace(&mut has_begun, true)
            && let Err(error) = inbox.begin().await
        {
            return error.into();
        }
        let kind = changes.kind;
        let refused = match inbox.receive_kind(changes).await {
            Ok(refused) => refused,
            Err(error) => return error.into(),
        };
        let answer = subscriber.answer(kind, nonce, &refused);
        note(Answered { kind, refused: answer.error_detail.as_ref().map(|error| error.message.clone()) });
        if let Err(end) = send(answer) {
            return end;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flow::Direction;
    use crate::link::Sender;

    #[tokio::test]
    async fn a_long_nonce_ends_the_stream() {
        let inbox = Inbox::new(std::sync::Arc::new(store::MemoryStore::new()), Sender::Zone { name: "east".into() });
        let long = DeltaDiscoveryResponse { nonce: "1".repeat(NONCE_LEN_MAX + 1), ..Default::default() };
        let subscriber = Subscriber::new("east", Direction::ToGlobal);
        let own = NodeMetadata::default();
        let end = subscribe(inbox, subscriber, &own, futures::stream::iter([Ok(long)]), |_| Ok(()), drop).await;
        assert!(matches!(end, StreamEnd::LongNonce));
    }
}
