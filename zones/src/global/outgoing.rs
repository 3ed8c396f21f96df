//! Messages that wait to be sent to a zone. Who sends them never waits, because then it would not read what the zone
//! sends, and the zone might wait for that. Still a zone that does not read makes nothing gather here.

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_stream::wrappers::{ReceiverStream, WatchStream};
use tonic::Status;
use wire::zone_link::{Changes, GlobalMessage, Received, Request, global_message};

/// At most this many messages with changes wait; then changes gather in the store's feed, where they cost nothing.
const CHANGES_LEN_MAX: usize = 8;
/// At most this many questions wait; then others are refused.
const REQUESTS_LEN_MAX: usize = 64;

/// Where messages to a zone are put.
#[derive(Debug)]
pub(super) struct Outgoing {
    /// What was stored of the zone. An answer replaces an earlier one that still waits.
    received: watch::Sender<Option<Received>>,
    requests: mpsc::Sender<Request>,
    end: Option<oneshot::Sender<Status>>,
}

/// Messages as the zone gets them.
pub(super) type Messages = BoxStream<'static, Result<GlobalMessage, Status>>;

impl Outgoing {
    /// Ways to send, one of them for changes, and what is sent.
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
        // Without a reason the connection ends when there is nothing more to send.
        let end_value = stream::once(end_receiver).filter_map(async |end| end.ok().map(Err));
        let messages = stream::select(messages, end_value).boxed();
        (Self { received, requests, end: Some(end) }, changes, messages)
    }

    /// Acknowledges to the zone what was stored.
    pub(super) fn answer(&self, received: Received) {
        self.received.send_replace(Some(received));
    }

    /// Asks the zone; false when too many questions wait.
    pub(super) fn ask(&self, request: Request) -> bool {
        self.requests.try_send(request).is_ok()
    }

    /// Ends the connection and tells the zone why.
    pub(super) fn end(&mut self, why: Status) {
        if let Some(end) = self.end.take() {
            // The zone may have gone.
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
