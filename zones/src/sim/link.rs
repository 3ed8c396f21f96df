//! One direction of a simulated link, with its messages in transit.

use std::collections::VecDeque;
use std::sync::Arc;

use store::{Revision, Store};
use wire::zone_link::Changes;

use crate::link::{Inbox, InboxError, Outbox, Receiver, Sender, store_id};

/// One direction of a connection. The connection ends when the receiver cannot store a message.
pub(super) struct OneWay {
    outbox: Outbox,
    on_the_way: VecDeque<Changes>,
    inbox: Inbox,
}

impl OneWay {
    /// Performs the handshake. `skip` injects a bug: the sender does not check the fingerprint of the receiver's position, and
    /// resumes `skip` revisions after that position.
    pub(super) async fn open(
        from: &Arc<dyn Store>,
        to: &Arc<dyn Store>,
        receiver: Receiver,
        sender: Sender,
        skip: Option<u64>,
    ) -> Self {
        let inbox = Inbox::new(Arc::clone(to), sender);
        let mut position = inbox.position();
        if let Some((position, skip)) = position.as_mut().zip(skip) {
            position.revision += skip;
            position.fingerprint = from.snapshot().fingerprint_at(Revision(position.revision)).map(|it| it.0);
        }
        let outbox = Outbox::new(Arc::clone(from), store_id(&**from).await.expect("an id"), receiver, position);
        Self { outbox, on_the_way: VecDeque::new(), inbox }
    }

    /// Sends the next message, if there is one.
    pub(super) async fn ship(&mut self) -> bool {
        let Some(message) = self.outbox.next_ready().await else { return false };
        self.on_the_way.push_back(message);
        true
    }

    /// Delivers the oldest message in transit. `change` can modify the message to inject a bug.
    pub(super) async fn deliver(&mut self, change: impl FnOnce(&mut Changes)) -> Result<bool, InboxError> {
        let Some(mut message) = self.on_the_way.pop_front() else { return Ok(false) };
        change(&mut message);
        self.inbox.receive(message).await?;
        Ok(true)
    }

    /// Delivers the receiver's resync requests to the sender. Returns the total number of requests so far.
    pub(super) fn request_resyncs(&self) -> u64 {
        let resyncs = self.inbox.answer(0).resyncs;
        self.outbox.resync_requests().update(resyncs);
        resyncs
    }

    /// Injects a bug: the receiver does not notice that another connection took over.
    pub(super) fn forget_who_writes(&mut self, to: &Arc<dyn Store>, sender: Sender) {
        self.inbox = Inbox::new(Arc::clone(to), sender);
    }

    /// Sends and delivers all pending messages. Returns whether any message was delivered.
    pub(super) async fn drain(&mut self) -> Result<bool, InboxError> {
        let mut moved = false;
        while self.ship().await {}
        while self.deliver(|_| {}).await? {
            moved = true;
        }
        Ok(moved)
    }

    /// Delivers the messages in transit after the sender has disconnected.
    pub(super) async fn deliver_rest(&mut self) -> Result<(), InboxError> {
        while self.deliver(|_| {}).await? {}
        Ok(())
    }
}
