//! The queues of messages to a zone. The zone actor never waits for space in a queue. A waiting actor would stop reading the
//! zone's messages, which could deadlock if the zone is itself blocked on sending. The queues stay bounded even if the zone
//! stops reading.

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_stream::wrappers::{ReceiverStream, WatchStream};
use tonic::Status;
use wire::zone_link::{Changes, GlobalMessage, Received, Request, global_message};

/// The capacity of the queue for changes. When the queue is full, further changes stay in the store's change feed, where they
/// need no additional memory.
const CHANGES_LEN_MAX: usize = 8;
/// The capacity of the queue for queries. When it is full, further queries fail.
const REQUESTS_LEN_MAX: usize = 64;

/// The sending ends of the queues to a zone.
#[derive(Debug)]
pub(super) struct Outgoing {
    /// The latest acknowledgment of the zone's changes. A new one replaces an earlier one that has not been sent yet.
    received: watch::Sender<Option<Received>>,
    requests: mpsc::Sender<Request>,
    end: Option<oneshot::Sender<Status>>,
}

/// The merged stream of all messages to the zone.
pub(super) type Messages = BoxStream<'static, Result<GlobalMessage, Status>>;

impl Outgoing {
    /// Creates the queues. Returns their sending ends, a separate sender for changes, and the stream that the zone reads.
    pub(super) fn open() -> (Self, mpsc::Sender<Changes>, Messages) {
        let received = watch::Sender::new(None);
        let received_values = WatchStream::from_changes(received.subscribe());
        let (requests, requests_receiver) = mpsc::channel(REQUESTS_LEN_MAX);
        let (changes, changes_receiver) = mpsc::channel(CHANGES_LEN_MAX);
        let (end, end_receiver) = oneshot::channel();
        let received_values = received_values.filter_map(async |value| value.map(global_message::Message::Received));
        let requests_values = ReceiverStream::new(requests_receiver).map(global_message::Message::Request);
        let changes_values = ReceiverStream::new(changes_receiver).map(global_message::Message::Changes);
        let messages = stream::select(stream::select(received_values, requests_values), changes_values);
        let messages = messages.map(|message| Ok(GlobalMessage { message: Some(message) }));
        // If no status is sent, the stream ends normally once all queues are closed and empty.
        let end_value = stream::once(end_receiver).filter_map(async |end| end.ok().map(Err));
        let messages = stream::select(messages, end_value).boxed();
        (Self { received, requests, end: Some(end) }, changes, messages)
    }

    /// Queues an acknowledgment that the zone's changes have been stored.
    pub(super) fn answer(&self, received: Received) {
        self.received.send_replace(Some(received));
    }

    /// Queues a query to the zone. Returns false if the queue is full or closed.
    pub(super) fn ask(&self, request: Request) -> bool {
        self.requests.try_send(request).is_ok()
    }

    /// Ends the connection and tells the zone why.
    pub(super) fn end(&mut self, why: Status) {
        if let Some(end) = self.end.take() {
            // The zone may already have disconnected.
            drop(end.send(why));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_zone_that_does_not_read_lets_nothing_gather() {
        let (mut outgoing, _changes, messages) = Outgoing::open();
        (1..=9999).for_each(|revision| outgoing.answer(Received { revision, ..Received::default() }));
        assert_eq!((0..9999).filter(|_| outgoing.ask(Request::default())).count(), REQUESTS_LEN_MAX);
        outgoing.end(Status::aborted("enough"));
        let messages: Vec<_> = messages.take(REQUESTS_LEN_MAX + 2).collect().await;
        let answers = messages.iter().flatten().filter_map(|message| match &message.message {
            Some(global_message::Message::Received(received)) => Some(received.revision),
            _ => None,
        });
        assert_eq!(answers.collect::<Vec<_>>(), [9999]);
        assert_eq!(messages.iter().filter_map(|message| message.as_ref().err()).count(), 1);
    }
}
