//! Maintains the status and the ZoneInsight of a connected zone that runs Kuma. This is the KDS counterpart of `ZoneActor`.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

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

/// The state of a connected Kuma zone. Exists for as long as the zone's global-to-zone stream is open.
pub(super) struct KdsZone {
    context: Arc<GlobalContext>,
    slot: ZoneSlot,
    /// Receives the queries that cannot be sent over KDS. Each one is answered with an error.
    questions: mpsc::Receiver<AskedQuestion>,
    subscription: Subscription,
}

impl KdsZone {
    /// Registers the zone, and records the connection in its ZoneInsight.
    pub(super) async fn connect(
        context: &Arc<GlobalContext>,
        credential: &ZoneCredential,
        about: NodeMetadata,
    ) -> Result<Self, Status> {
        let zone = credential.zone.as_str();
        let has_token = credential.token.is_some();
        credential.confirm(&*context.store).await?;
        context.refuse_if_held_elsewhere(zone, insight::connection_holder).await?;
        let (slot, questions) = context.connected.register(zone, None).ok_or_else(|| context.refuse_name(zone))?;
        slot.status.send_modify(|status| status.version = server::limits::short_reason(&about.version.version));
        let token = credential.token.as_deref().and_then(|token| token_expiry(zone, token));
        slot.status.send_modify(|status| status.token = token);
        let NodeMetadata { instance, version, config, .. } = about;
        let introduction = ZoneIntroduction { instance, version, config, has_token, protocol: Protocol::Kds };
        let mut subscription = Subscription::open(&context.settings, zone, introduction, clock::now());
        let kept = context.settings.subscriptions_max;
        let entry = insight::record_connect(&context.store, zone, &mut subscription, kept).await.map_err(|error| {
            tracing::warn!(zone, %error, "could not record the connection of a zone in its ZoneInsight");
            Status::unavailable(error.to_string())
        })?;
        entry.keep();
        tracing::info!(zone, "zone connected by KDS");
        Ok(Self { context: Arc::clone(context), slot, questions, subscription })
    }

    /// Records the KDS responses sent to the zone, and the zone's ACKs and NACKs. Runs until another connection of the zone takes
    /// over, and then returns the gRPC status with which to close the stream.
    pub(super) async fn record_until_end(&mut self, mut exchanged: mpsc::UnboundedReceiver<Exchanged>) -> Status {
        let settings = &self.context.settings;
        let mut writes = tokio::time::interval(settings.insight_flush_interval);
        // The heartbeat shows that this instance is alive. `GoneInstances` closes subscriptions whose heartbeat has stopped.
        let mut heartbeats = tokio::time::interval(settings.idle_timeout / 2);
        let context = Arc::clone(&self.context);
        let zone = Arc::clone(&self.slot.zone);
        let subscription = self.subscription.id().to_owned();
        let mut replaced = pin!(insight::until_replaced(&*context.store, &zone, &subscription));
        loop {
            tokio::select! {
                () = &mut replaced => {
                    return Status::unavailable("another connection of this zone took over");
                }
                Some(exchanged) = exchanged.recv() => self.record(exchanged),
                Some(asked) = self.questions.recv() => {
                    let why = format!("zone {} runs Kuma, which does not support this request", self.slot.zone);
                    // The caller may have stopped waiting.
                    drop(asked.reply.send(Err(QuestionError::Unsupported(why))));
                }
                _ = writes.tick() => self.write().await,
                _ = heartbeats.tick() => self.subscription.heartbeat(),
            }
        }
    }

    fn record(&mut self, exchanged: Exchanged) {
        let now = clock::now();
        match exchanged {
            Exchanged::Sent(kind) => {
                self.subscription.count_sent(&BTreeSet::from([kind.name]), now);
                let revision = self.context.store.snapshot().revision().0;
                self.slot.status.send_modify(|status| {
                    status.sent = revision;
                    status.behind += 1;
                });
            }
            Exchanged::Answered(Answered { kind, refused }) => {
                static WARNINGS: LogLimit = LogLimit::for_refusals();
                if let Some(reason) = refused.as_ref().filter(|_| WARNINGS.allows()) {
                    tracing::warn!(zone = %self.slot.zone, %kind, reason, "a zone rejected some resources");
                }
                self.subscription.count_answered(&BTreeSet::from([kind.name]), refused.is_none(), now);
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
        if !self.subscription.needs_write() {
            return;
        }
        let store = &*self.context.store;
        let kept = self.context.settings.subscriptions_max;
        if let Err(error) = insight::update(store, &self.slot.zone, &mut self.subscription, kept).await {
            tracing::warn!(zone = %self.slot.zone, %error, "could not write a ZoneInsight, will retry");
        }
    }

    /// Unregisters the zone, and records the disconnect in its ZoneInsight.
    pub(super) fn disconnect(self) {
        tracing::info!(zone = %self.slot.zone, "zone disconnected");
        self.context.record_disconnect(&self.slot.zone, self.subscription);
    }
}

/// Replaces the recorded rejections of one kind with `reason`, or clears them if `reason` is `None`.
pub(super) fn replace_refused(refused: &mut Vec<RefusedResource>, kind: Kind, reason: Option<String>) {
    refused.retain(|refused| refused.kind != kind.name);
    refused.extend(reason.map(|reason| RefusedResource::for_kind(kind, &reason)));
}
