//! One connected zone of Kuma: what is shown of it, and what its ZoneInsight says.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use jiff::Timestamp;
use model::Kind;
use server::limits::LogLimit;
use tokio::sync::mpsc;
use tonic::Status;

use super::admission::ZoneCredential;
use super::connected_zones::{AskedQuestion, ZoneSlot};
use super::context::GlobalContext;
use super::insight;
use super::questions::QuestionError;
use super::subscription::{Protocol, Subscription, ZoneIntroduction};
use crate::kds::{Answered, Exchanged, NodeMetadata};
use crate::link::RefusedResource;
use crate::token_expiry::token_expiry;

/// A zone of Kuma to which resources are sent.
pub(super) struct KdsZone {
    context: Arc<GlobalContext>,
    slot: ZoneSlot,
    /// Questions that only zones of this project can answer.
    questions: mpsc::Receiver<AskedQuestion>,
    subscription: Subscription,
}

impl KdsZone {
    /// Gives the zone its place, and writes that it is connected.
    pub(super) async fn connect(
        context: &Arc<GlobalContext>,
        credential: &ZoneCredential,
        about: NodeMetadata,
    ) -> Result<Self, Status> {
        let (zone, has_token) = (credential.zone.as_str(), credential.token.is_some());
        credential.confirm(&*context.store).await?;
        context.refuse_second(zone, insight::connection_holder).await?;
        let (slot, questions) = context.connected.enter(zone, None).ok_or_else(|| context.refuse_name(zone))?;
        slot.status.send_modify(|status| status.version = server::limits::short_reason(&about.version.version));
        let token = credential.token.as_deref().and_then(|token| token_expiry(zone, token));
        slot.status.send_modify(|status| status.token = token);
        let NodeMetadata { instance, version, config, .. } = about;
        let introduction = ZoneIntroduction { instance, version, config, has_token, protocol: Protocol::Kds };
        let mut subscription = Subscription::open(&context.settings, zone, introduction, Timestamp::now());
        let kept = context.settings.subscriptions_max;
        let entry = insight::connected(&context.store, zone, &mut subscription, kept).await.map_err(|error| {
            tracing::warn!(zone, %error, "could not write that a zone connected");
            Status::unavailable(error.to_string())
        })?;
        entry.keep();
        tracing::info!(zone, "zone connected by KDS");
        Ok(Self { context: Arc::clone(context), slot, questions, subscription })
    }

    /// Records what is exchanged until the connection must end, and returns the reason.
    pub(super) async fn keep(&mut self, mut exchanged: mpsc::UnboundedReceiver<Exchanged>) -> Status {
        let settings = &self.context.settings;
        let mut writes = tokio::time::interval(settings.insight_flush_interval);
        // Shows that this instance lives; see the controller that closes subscriptions without a heartbeat.
        let mut beats = tokio::time::interval(settings.idle_timeout / 2);
        let (context, zone) = (Arc::clone(&self.context), Arc::clone(&self.slot.zone));
        let subscription = self.subscription.id().to_owned();
        let mut replaced = pin!(insight::until_replaced(&*context.store, &zone, &subscription));
        loop {
            tokio::select! {
                () = &mut replaced => {
                    return Status::unavailable("another connection of this zone took over");
                }
                Some(exchanged) = exchanged.recv() => self.note(exchanged),
                Some(asked) = self.questions.recv() => {
                    let why = format!("zone {} runs Kuma, which cannot tell this", self.slot.zone);
                    // Who asked may have gone.
                    drop(asked.reply.send(Err(QuestionError::Unsupported(why))));
                }
                _ = writes.tick() => self.write().await,
                _ = beats.tick() => self.subscription.beat(),
            }
        }
    }

    fn note(&mut self, exchanged: Exchanged) {
        let now = Timestamp::now();
        match exchanged {
            Exchanged::Sent(kind) => {
                self.subscription.sent(&BTreeSet::from([kind.name]), now);
                let revision = self.context.store.snapshot().revision().0;
                self.slot.status.send_modify(|status| {
                    status.sent = revision;
                    status.behind += 1;
                });
            }
            Exchanged::Answered(Answered { kind, refused }) => {
                static WARNINGS: LogLimit = LogLimit::for_refusals();
                if let Some(reason) = refused.as_ref().filter(|_| WARNINGS.allows()) {
                    tracing::warn!(zone = %self.slot.zone, %kind, reason, "a zone did not take all resources");
                }
                self.subscription.answered(&BTreeSet::from([kind.name]), refused.is_none(), now);
                self.slot.status.send_modify(|status| {
                    status.behind = status.behind.saturating_sub(1);
                    if status.behind == 0 {
                        status.received = status.sent;
                    }
                    replace_refused(&mut status.refused_by_zone, kind, refused);
                });
            }
        }
    }

    async fn write(&mut self) {
        if !self.subscription.must_be_written() {
            return;
        }
        let (store, kept) = (&*self.context.store, self.context.settings.subscriptions_max);
        if let Err(error) = insight::update(store, &self.slot.zone, &mut self.subscription, kept).await {
            tracing::warn!(zone = %self.slot.zone, %error, "could not write a ZoneInsight, will retry");
        }
    }

    /// Writes that the zone is gone.
    pub(super) fn disconnect(self) {
        tracing::info!(zone = %self.slot.zone, "zone disconnected");
        self.context.note_disconnect(&self.slot.zone, self.subscription);
    }
}

/// Replaces what is known to be refused of a kind.
pub(super) fn replace_refused(refused: &mut Vec<RefusedResource>, kind: Kind, reason: Option<String>) {
    refused.retain(|refused| refused.kind != kind.name);
    refused.extend(reason.map(|reason| RefusedResource::for_kind(kind, &reason)));
}
