//! The actor of one connected zone: it owns the connection, what is exchanged on it, and the questions to the zone.

use std::collections::BTreeSet;
use std::sync::Arc;

use actix::prelude::*;
use futures::FutureExt;
use jiff::Timestamp;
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

/// How long a link is still used when refused resources would fit. Otherwise a user who creates and deletes large resources could keep
/// all changes out of the zone.
const RETRY_DELAY: std::time::Duration = std::time::Duration::from_secs(10);

/// A link on which both sides said hello.
pub(super) struct OpenedLink {
    pub(super) slot: ZoneSlot,
    pub(super) credential: ZoneCredential,
    pub(super) inbox: Inbox,
    pub(super) outbox: Outbox,
    pub(super) subscription: Subscription,
    pub(super) outgoing: Outgoing,
    /// For changes: a slow zone lets them wait.
    pub(super) changes: mpsc::Sender<Changes>,
    pub(super) questions: mpsc::Receiver<AskedQuestion>,
    pub(super) messages: Streaming<ZoneMessage>,
}

/// The actor of one connected zone.
pub(super) struct ZoneActor {
    context: Arc<GlobalContext>,
    slot: ZoneSlot,
    /// Keeps the call open, and its connection authenticated.
    _call: ZoneCredential,
    /// Taken while a message is committed.
    inbox: Option<Inbox>,
    subscription: Subscription,
    outgoing: Outgoing,
    questions: Questions,
    unanswered: Unanswered,
    resync_requests: ResyncRequests,
    /// Whether the link will be ended, so that refused resources come again.
    retries_refused: bool,
    /// Cancelled when the link must end, or the actor has stopped.
    ended: CancellationToken,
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
            let (ended, actor, call) = (CancellationToken::new(), ctx.address(), credential.clone());
            let end =
                until_end(Arc::clone(&own_context), credential, slot.closing.clone(), subscription.id().to_owned());
            // In a task of its own: the actor notices nothing while it stores a message, and a zone chooses how long that takes.
            let run = until_ended(end, ship(outbox, changes, actor.clone()), ended.clone()).instrument(span);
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

    fn receive(&mut self, changes: Changes, ctx: &mut Context<Self>) {
        let Some(mut inbox) = self.inbox.take() else { return };
        let received = async move { (inbox.receive(changes).await, inbox) };
        let received = self.ended.clone().run_until_cancelled_owned(received);
        ctx.wait(received.into_actor(self).map(|received, actor, ctx| {
            let Some((received, inbox)) = received else { return };
            actor.inbox = Some(inbox);
            actor.stored(received, ctx);
        }));
    }

    fn stored(&mut self, received: Result<Option<Received>, InboxError>, ctx: &mut Context<Self>) {
        match received {
            Ok(None) => {}
            Ok(Some(received)) => {
                let refused = received.refused.iter().map(RefusedResource::from).collect();
                self.slot.status.send_modify(|status| status.refused_by_global = refused);
                self.outgoing.answer(received);
                self.retry_refused(ctx);
            }
            Err(error) => {
                tracing::warn!(zone = %self.slot.zone, %error, "changes of a zone could not be stored");
                self.close(Status::aborted(error.to_string()), ctx);
            }
        }
    }

    /// Ends the link after a while, if there is room for what was refused. The zone then connects again, and sends everything.
    fn retry_refused(&mut self, ctx: &mut Context<Self>) {
        if self.retries_refused || !self.inbox.as_ref().is_some_and(Inbox::has_room_again) {
            return;
        }
        self.retries_refused = true;
        ctx.run_later(RETRY_DELAY, |actor, ctx| {
            // No timer runs while a message is committed, so the inbox is there.
            let Some(mut inbox) = actor.inbox.take() else { return };
            ctx.wait(async move { inbox.begin().await }.into_actor(actor).map(|begun, actor, ctx| {
                let why = begun
                    .map_or_else(|error| error.to_string(), |()| "there is room for refused resources now".to_owned());
                actor.close(Status::aborted(why), ctx);
            }));
        });
    }

    /// The zone has stored everything up to a revision.
    fn received(&mut self, Received { revision, refused, resyncs }: Received) {
        self.resync_requests.update(resyncs);
        let now = Timestamp::now();
        while let Some(shipped) = self.unanswered.pop(revision) {
            self.subscription.answered(&shipped.types, refused.is_empty(), now);
        }
        self.slot.status.send_modify(|status| {
            status.received = revision;
            // A zone without a revision lacks everything, also before the last message of that is sent.
            status.behind = self.unanswered.revisions().max(u64::from(revision == 0));
            status.refused_by_zone = RefusedResource::read_all(&refused, &self.slot.zone, &status.refused_by_zone);
        });
    }

    fn report(&self, ZoneReport { replicas, proxies, acknowledged }: ZoneReport) {
        self.slot.status.send_modify(|status| {
            (status.replicas, status.proxies, status.acknowledged) = (replicas, proxies, acknowledged);
        });
    }

    fn write_insight(&mut self, ctx: &mut Context<Self>) {
        if !self.subscription.must_be_written() {
            return;
        }
        let (context, zone) = (Arc::clone(&self.context), Arc::clone(&self.slot.zone));
        let mut subscription = self.subscription.clone();
        self.subscription.written();
        let kept = context.settings.subscriptions_max;
        let written = async move { insight::update(&*context.store, &zone, &mut subscription, kept).await };
        ctx.spawn(written.into_actor(self).map(|written, actor, _| {
            if let Err(error) = written {
                tracing::warn!(zone = %actor.slot.zone, %error, "could not write a ZoneInsight, will retry");
                actor.subscription.changed();
            }
        }));
    }
}

/// Waits until the link must end, and returns the status for the zone.
async fn until_end(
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
        () = Caller::until_none(&*context.store, &credential.zone) => {
            Status::unavailable("somebody else has sent resources for this zone")
        }
    }
}

/// Runs `ship` until `end` gives a reason, and then cancels `ended`. Nothing is sent once there is one. `None` if somebody else
/// has cancelled it.
async fn until_ended(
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

/// Sends the changes of the store to the zone.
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
        // Shows that this instance lives; see the controller that closes subscriptions without a heartbeat.
        ctx.run_interval(settings.idle_timeout / 2, |actor, _| actor.subscription.beat());
    }

    fn stopped(&mut self, _: &mut Self::Context) {
        tracing::info!(zone = %self.slot.zone, "zone disconnected");
        self.context.note_disconnect(&self.slot.zone, self.subscription.clone());
    }
}

impl StreamHandler<Result<ZoneMessage, Status>> for ZoneActor {
    fn handle(&mut self, message: Result<ZoneMessage, Status>, ctx: &mut Self::Context) {
        match message {
            Ok(ZoneMessage { message: Some(message) }) => match message {
                zone_message::Message::Changes(changes) => self.receive(changes, ctx),
                zone_message::Message::Received(received) => self.received(received),
                zone_message::Message::Answer(answer) => self.questions.answer(answer),
                zone_message::Message::Report(report) => self.report(report),
                zone_message::Message::Hello(_) => self.close(Status::invalid_argument("a second hello"), ctx),
            },
            // A newer zone says something that this release does not know.
            Ok(ZoneMessage { message: None }) => {}
            Err(error) => {
                tracing::debug!(zone = %self.slot.zone, %error, "the link of a zone broke");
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
            self.questions.refuse(id, "the zone does not read its questions");
        }
    }

    /// The zone's place was given to another connection, which is told by its own signal.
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
        self.subscription.sent(&shipped.types, Timestamp::now());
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
        let (ended, revoked) = (CancellationToken::new(), async { Status::unauthenticated("revoked") });
        let why = until_ended(revoked, async { panic!("changes are sent") }, ended.clone()).await;
        assert!(why.is_some() && ended.is_cancelled());
    }
}
