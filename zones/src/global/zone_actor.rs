//! The zone actor, which runs on the global control plane for each zone that is connected by the link. It owns the connection,
//! the state of the exchange, and the pending queries to the zone.
//!
//! The crate documentation in `lib.rs` describes the actor's state, messages and supervision.

use std::collections::BTreeSet;
use std::sync::Arc;

use actix::prelude::*;
use futures::FutureExt;
use model::registry;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Status, Streaming};
use tracing::Instrument;
use wire::zone_link::{Changes, Received, ZoneMessage, ZoneReport, zone_message};

use super::admission::ZoneCredential;
use super::connected_zones::{AskedQuestion, ZoneSlot};
use super::context::GlobalContext;
use super::insight;
use super::outgoing::Outgoing;
use super::questions::Questions;
use super::subscription::Subscription;
use super::unanswered::{Shipped, Unanswered};
use crate::link::{Caller, Inbox, InboxError, Outbox, RefusedResource, ResyncRequests};

/// How long to wait before closing a link when the zone's quota has room again for rejected resources. Closing the link makes the
/// zone resend them. Without the delay, a user could force constant reconnects by creating and deleting large resources, and no
/// changes would reach the zone.
const RETRY_DELAY: std::time::Duration = std::time::Duration::from_secs(10);

/// The state of a link after the handshake, from which the zone actor is started.
pub(super) struct OpenedLink {
    pub(super) slot: ZoneSlot,
    pub(super) credential: ZoneCredential,
    pub(super) inbox: Inbox,
    pub(super) outbox: Outbox,
    pub(super) subscription: Subscription,
    pub(super) outgoing: Outgoing,
    /// The queue for changes that are sent to the zone. The sending task waits while the queue is full.
    pub(super) changes: mpsc::Sender<Changes>,
    pub(super) questions: mpsc::Receiver<AskedQuestion>,
    pub(super) messages: Streaming<ZoneMessage>,
}

/// The actor of one connected zone.
pub(super) struct ZoneActor {
    context: Arc<GlobalContext>,
    /// The zone's registration, through which the actor publishes its status.
    slot: ZoneSlot,
    /// Keeps the gRPC call counted as open, and its connection counted as authenticated, for the actor's lifetime.
    _call: ZoneCredential,
    /// Commits the zone's changes. `None` while a commit is in progress.
    inbox: Option<Inbox>,
    /// The record of this connection in the ZoneInsight.
    subscription: Subscription,
    /// The queues for acknowledgments and queries to the zone.
    outgoing: Outgoing,
    /// The queries that the zone has not answered yet.
    questions: Questions,
    /// The changes that the zone has not acknowledged yet.
    unanswered: Unanswered,
    /// Forwards the zone's resync requests to the outbox, which runs in a separate task.
    resync_requests: ResyncRequests,
    /// Whether the link is scheduled to close, so that the zone sends its rejected resources again.
    retries_refused: bool,
    /// Cancelled when the link must end, or the actor has stopped.
    ended: CancellationToken,
    /// Cancels `ended` when the actor is dropped, which stops the task that sends changes.
    _stopped: DropGuard,
}

impl Message for Shipped {
    type Result = ();
}

/// Ends the link with this status.
struct EndLink(Status);

impl Message for EndLink {
    type Result = ();
}

impl ZoneActor {
    /// Starts the actor on one of the arbiters.
    pub(super) fn start(context: Arc<GlobalContext>, link: OpenedLink) {
        let OpenedLink { slot, credential, inbox, outbox, subscription, outgoing, changes, questions, messages } = link;
        let own_context = Arc::clone(&context);
        let resync_requests = outbox.resync_requests();
        let span = credential.span();
        context.arbiters.spawn(span.clone(), move |ctx: &mut Context<Self>| {
            ctx.add_stream(credential.rate_limited(messages));
            ctx.add_stream(ReceiverStream::new(questions));
            let ended = CancellationToken::new();
            let actor = ctx.address();
            let call = credential.clone();
            let end = wait_for_close_reason(
                Arc::clone(&own_context),
                credential,
                slot.closing.clone(),
                subscription.id().to_owned(),
            );
            // A separate task sends the changes and watches for reasons to close the link. The actor cannot do this itself,
            // because it is blocked during each commit, and a zone can make commits slow.
            let run = ship_until_closed(end, ship(outbox, changes, actor.clone()), ended.clone()).instrument(span);
            actix_rt::spawn(async move { run.await.into_iter().for_each(|why| actor.do_send(EndLink(why))) });
            Self {
                context: own_context,
                slot,
                _call: call,
                inbox: Some(inbox),
                subscription,
                outgoing,
                questions: Questions::default(),
                unanswered: Unanswered::default(),
                resync_requests,
                retries_refused: false,
                _stopped: ended.clone().drop_guard(),
                ended,
            }
        });
    }

    /// Ends the connection and tells the zone why.
    fn close(&mut self, why: Status, ctx: &mut Context<Self>) {
        self.outgoing.end(why);
        ctx.stop();
    }

    /// Commits changes from the zone. The actor handles no other message until the commit has finished.
    fn store_changes(&mut self, changes: Changes, ctx: &mut Context<Self>) {
        let Some(mut inbox) = self.inbox.take() else { return };
        let received = async move { (inbox.receive(changes).await, inbox) };
        let received = self.ended.clone().run_until_cancelled_owned(received);
        ctx.wait(received.into_actor(self).map(|received, actor, ctx| {
            let Some((received, inbox)) = received else { return };
            actor.inbox = Some(inbox);
            actor.finish_commit(received, ctx);
        }));
    }

    /// Tells the zone that its changes were committed, or closes the link if the commit has failed.
    fn finish_commit(&mut self, received: Result<Option<Received>, InboxError>, ctx: &mut Context<Self>) {
        match received {
            Ok(None) => {}
            Ok(Some(received)) => {
                let refused = received.refused.iter().map(RefusedResource::from).collect();
                self.slot.status.send_modify(|status| status.refused_by_global = refused);
                self.outgoing.answer(received);
                self.retry_refused(ctx);
            }
            Err(error) => {
                tracing::warn!(zone = %self.slot.zone, %error, "could not store the changes from a zone");
                self.close(Status::aborted(error.to_string()), ctx);
            }
        }
    }

    /// Closes the link after a delay if the quota now has room for a rejected resource. The zone then reconnects and sends all
    /// its resources again.
    fn retry_refused(&mut self, ctx: &mut Context<Self>) {
        if self.retries_refused || !self.inbox.as_ref().is_some_and(Inbox::has_room_again) {
            return;
        }
        self.retries_refused = true;
        ctx.run_later(RETRY_DELAY, |actor, ctx| {
            // Timers do not fire during a commit, so the inbox is available.
            let Some(mut inbox) = actor.inbox.take() else { return };
            ctx.wait(async move { inbox.begin().await }.into_actor(actor).map(|begun, actor, ctx| {
                let why = begun.map_or_else(
                    |error| error.to_string(),
                    |()| "the quota now has room for rejected resources".to_owned(),
                );
                actor.close(Status::aborted(why), ctx);
            }));
        });
    }

    /// Handles the zone's acknowledgment that it has stored all changes up to a revision.
    fn handle_acknowledgment(&mut self, Received { revision, refused, resyncs }: Received) {
        self.resync_requests.update(resyncs);
        let now = clock::now();
        while let Some(shipped) = self.unanswered.pop(revision) {
            self.subscription.count_answered(&shipped.types, refused.is_empty(), now);
        }
        self.slot.status.send_modify(|status| {
            status.received = revision;
            // A zone at revision 0 has not completed its full sync. Count the zone as behind even if `unanswered` is still
            // empty, which is the case until the last message of the full sync has been sent.
            status.behind = self.unanswered.revisions().max(u64::from(revision == 0));
            status.refused_by_zone = RefusedResource::read_all(&refused, &self.slot.zone, &status.refused_by_zone);
        });
    }

    fn handle_report(&self, ZoneReport { replicas, proxies, acknowledged }: ZoneReport) {
        self.slot.status.send_modify(|status| {
            (status.replicas, status.proxies, status.acknowledged) = (replicas, proxies, acknowledged);
        });
    }

    fn write_insight(&mut self, ctx: &mut Context<Self>) {
        if !self.subscription.needs_write() {
            return;
        }
        let context = Arc::clone(&self.context);
        let zone = Arc::clone(&self.slot.zone);
        let mut subscription = self.subscription.clone();
        self.subscription.mark_written();
        let kept = context.settings.subscriptions_max;
        let written = async move { insight::update(&*context.store, &zone, &mut subscription, kept).await };
        ctx.spawn(written.into_actor(self).map(|written, actor, _| {
            if let Err(error) = written {
                tracing::warn!(zone = %actor.slot.zone, %error, "could not write a ZoneInsight, will retry");
                actor.subscription.mark_changed();
            }
        }));
    }
}

/// Waits until the link must end, and returns the status for the zone.
async fn wait_for_close_reason(
    context: Arc<GlobalContext>,
    credential: ZoneCredential,
    closing: CancellationToken,
    id: String,
) -> Status {
    let replaced = insight::until_replaced(&*context.store, &credential.zone, &id);
    tokio::select! {
        biased;
        why = context.end(&credential) => why,
        _ = closing.run_until_cancelled(replaced) => Status::unavailable("another connection of this zone took over"),
        () = Caller::until_cleared(&*context.store, &credential.zone) => {
            Status::unavailable("another client has sent resources for this zone")
        }
    }
}

/// Runs `ship` until `end` returns a status, and then cancels `ended`. No changes are sent once the status is available.
/// Returns `None` if `ended` was cancelled first, which means that the actor has stopped.
async fn ship_until_closed(
    end: impl Future<Output = Status>,
    ship: impl Future<Output = ()>,
    ended: CancellationToken,
) -> Option<Status> {
    let _ended = ended.drop_guard_ref();
    tokio::select! {
        biased;
        why = ended.run_until_cancelled(end) => why,
        why = ship.then(|()| std::future::pending()) => why,
    }
}

/// Sends the store's changes to the zone.
async fn ship(mut outbox: Outbox, changes: mpsc::Sender<Changes>, actor: Addr<ZoneActor>) {
    let mut types = BTreeSet::new();
    while let Some(message) = outbox.next().await {
        let ids = message.puts.iter().filter_map(|put| put.id.as_ref()).chain(&message.deletes);
        types.extend(ids.filter_map(|id| registry::by_name(&id.r#type)).map(|kind| kind.name));
        if let Some(position) = &message.position {
            let types = std::mem::take(&mut types);
            actor.do_send(Shipped { revision: position.revision, types });
        }
        if changes.send(message).await.is_err() {
            return;
        }
    }
}

impl Actor for ZoneActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        tracing::info!(zone = %self.slot.zone, "zone connected");
        let settings = &self.context.settings;
        ctx.run_interval(settings.insight_flush_interval, Self::write_insight);
        // The heartbeat shows that this instance is alive. `GoneInstances` closes subscriptions whose heartbeat has stopped.
        ctx.run_interval(settings.idle_timeout / 2, |actor, _| actor.subscription.heartbeat());
    }

    fn stopped(&mut self, _: &mut Self::Context) {
        tracing::info!(zone = %self.slot.zone, "zone disconnected");
        self.context.record_disconnect(&self.slot.zone, self.subscription.clone());
    }
}

impl StreamHandler<Result<ZoneMessage, Status>> for ZoneActor {
    fn handle(&mut self, message: Result<ZoneMessage, Status>, ctx: &mut Self::Context) {
        match message {
            Ok(ZoneMessage { message: Some(message) }) => match message {
                zone_message::Message::Changes(changes) => self.store_changes(changes, ctx),
                zone_message::Message::Received(received) => self.handle_acknowledgment(received),
                zone_message::Message::Answer(answer) => self.questions.answer(answer),
                zone_message::Message::Report(report) => self.handle_report(report),
                zone_message::Message::Hello(_) => {
                    self.close(Status::invalid_argument("unexpected second hello message"), ctx)
                }
            },
            // Ignore a type of message that only newer releases know.
            Ok(ZoneMessage { message: None }) => {}
            Err(error) => {
                tracing::debug!(zone = %self.slot.zone, %error, "the link to a zone failed");
                self.close(error, ctx);
            }
        }
    }
}

impl StreamHandler<AskedQuestion> for ZoneActor {
    fn handle(&mut self, asked: AskedQuestion, _: &mut Self::Context) {
        let request = self.questions.ask(asked.question, asked.reply);
        let id = request.id;
        if !self.outgoing.ask(request) {
            self.questions.refuse(id, "the zone is not reading requests, and its queue is full");
        }
    }

    /// Keeps the actor running when the stream of queries ends. The stream ends when a newer connection replaces this
    /// connection, and `EndLink` then closes the link with the right status.
    fn finished(&mut self, _: &mut Self::Context) {}
}

impl Handler<EndLink> for ZoneActor {
    type Result = ();

    fn handle(&mut self, EndLink(why): EndLink, ctx: &mut Self::Context) {
        self.close(why, ctx);
    }
}

impl Handler<Shipped> for ZoneActor {
    type Result = ();

    fn handle(&mut self, shipped: Shipped, _: &mut Self::Context) {
        self.subscription.count_sent(&shipped.types, clock::now());
        self.slot.status.send_modify(|status| {
            status.sent = shipped.revision;
            status.behind = self.unanswered.revisions() + 1;
        });
        self.unanswered.push(shipped);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_revoked_zone_gets_nothing_more_and_its_message_is_not_finished() {
        let ended = CancellationToken::new();
        let revoked = async { Status::unauthenticated("revoked") };
        let why = ship_until_closed(revoked, async { panic!("changes are sent") }, ended.clone()).await;
        assert!(why.is_some() && ended.is_cancelled());
    }
}
