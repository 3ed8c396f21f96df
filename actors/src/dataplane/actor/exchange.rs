//! The xDS exchange with Envoy: passes Envoy's requests to the session, and the session's responses to the connection.

use actix::prelude::*;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;
use tracing::debug;
use xds::session::{DeltaRequest, DeltaResponse, RETENTION_TICK, RequestKind, WARMING_TIMEOUT};
use xds::{ResourceType, Session, names};

use super::DataplaneActor;
use crate::insights::ExchangeLog;
use crate::permits::Permit;
use crate::transport::{Outgoing, OutgoingSender};

/// The xDS session of the stream, with its timers and its queue of responses.
pub(super) struct Exchange {
    pub(super) session: Session,
    pub(super) out: OutgoingSender,
    /// The message counts that are recorded in the DataplaneInsight.
    pub(super) log: ExchangeLog,
    /// The timer that limits how long the session waits for clusters to warm.
    warming_timer: Option<SpawnHandle>,
    /// The session retains removed clusters and runtime keys for a while. This timer ends their retention.
    retention_timer: Option<SpawnHandle>,
    /// Whether the actor is queued for a permit to send large responses.
    awaits_write_permit: bool,
}

impl Exchange {
    pub(super) fn new(out: OutgoingSender) -> Self {
        Self {
            session: Session::with_seed(clock::now().as_microsecond().unsigned_abs()),
            out,
            log: ExchangeLog::default(),
            warming_timer: None,
            retention_timer: None,
            awaits_write_permit: false,
        }
    }

    /// Passes a request to the session, and counts the request for the DataplaneInsight and the metrics.
    ///
    /// # Errors
    /// The request exceeds a limit of the session, and the stream must end.
    pub(super) fn receive(&mut self, request: &DeltaRequest) -> Result<RequestKind, Status> {
        let kind = self.session.request(request).map_err(|reason| Status::resource_exhausted(reason.to_string()))?;
        self.log.count_request(request.ty, kind, clock::now());
        let requests = match kind {
            RequestKind::Ack => &crate::metrics::ACKS,
            RequestKind::Nack => &crate::metrics::NACKS,
            RequestKind::Subscription | RequestKind::Stale => &crate::metrics::OTHER_REQUESTS,
        };
        requests.for_type(request.ty).increment(1);
        Ok(kind)
    }

    /// Whether Envoy has accepted the listeners and secrets that it needs to answer calls.
    pub(super) fn has_accepted_listeners(&self) -> bool {
        self.session.answered().is_some()
            && !self.session.has_warming_listeners()
            && !self.session.rejections().any(|it| it.ty == ResourceType::Secret || names::takes_calls(&it.name))
    }

    /// Whether Envoy has ACKed or NACKed every offered configuration, and currently rejects no resource.
    pub(super) fn has_accepted_all(&self) -> bool {
        self.session.answered().is_some() && !self.session.is_busy() && self.session.rejections().next().is_none()
    }
}

impl DataplaneActor {
    /// Sends all responses that may be sent now, and reports the state of the proxy.
    pub(super) fn send_responses(&mut self, ctx: &mut Context<Self>) {
        self.send_responses_with(None, ctx);
    }

    fn send_responses_with(&mut self, mut permit: Option<Permit>, ctx: &mut Context<Self>) {
        // The span is at debug level, so it normally costs nothing.
        let revision = self.generator.newest.as_ref().map(|published| published.revision.0);
        let _span = tracing::debug_span!("push", proxy = %self.slot.id, revision).entered();
        while let Some(response) = self.next_response(&mut permit, ctx) {
            debug!(type_url = response.ty.type_url(), "sending a response");
            let ty = response.ty;
            match self.exchange.out.try_send(Box::new(Outgoing::Response(response, Instant::now(), permit.clone()))) {
                Ok(()) => {
                    self.exchange.log.sent(ty, clock::now());
                    crate::metrics::RESPONSES_SENT.for_type(ty).increment(1);
                }
                Err(mpsc::error::TrySendError::Full(_)) => {
                    let status = Status::resource_exhausted("the proxy does not read its responses");
                    return self.end(status, ctx);
                }
                Err(mpsc::error::TrySendError::Closed(_)) => return ctx.stop(),
            }
        }
        self.limit_wait_for_clusters(ctx);
        self.expire_retained(ctx);
        self.report();
        self.report_presence(ctx);
    }

    /// Takes the next response from the session. A large response needs a write permit: if no permit is free, the actor joins
    /// the queue for permits.
    fn next_response(&mut self, permit: &mut Option<Permit>, ctx: &mut Context<Self>) -> Option<DeltaResponse> {
        if permit.is_none() && !self.exchange.awaits_write_permit && self.exchange.session.has_large_response() {
            *permit = self.shared.write_permits.try_acquire();
            if permit.is_none() {
                self.exchange.awaits_write_permit = true;
                ctx.spawn(self.shared.write_permits.clone().acquire().into_actor(self).map(|permit, actor, ctx| {
                    actor.exchange.awaits_write_permit = false;
                    actor.send_responses_with(permit, ctx);
                }));
            }
        }
        if permit.is_some() {
            self.exchange.session.next_response()
        } else {
            self.exchange.session.next_small_response()
        }
    }

    fn expire_retained(&mut self, ctx: &mut Context<Self>) {
        if self.exchange.retention_timer.is_none() && self.exchange.session.has_retained() {
            self.exchange.retention_timer = Some(ctx.run_later(RETENTION_TICK, |actor, ctx| {
                actor.exchange.retention_timer = None;
                actor.exchange.session.tick_retained();
                actor.send_responses(ctx);
            }));
        }
    }

    fn limit_wait_for_clusters(&mut self, ctx: &mut Context<Self>) {
        if !self.exchange.session.waits_for_clusters() {
            if let Some(timer) = self.exchange.warming_timer.take() {
                ctx.cancel_future(timer);
            }
        } else if self.exchange.warming_timer.is_none() {
            self.exchange.warming_timer = Some(ctx.run_later(WARMING_TIMEOUT, |actor, ctx| {
                actor.exchange.warming_timer = None;
                debug!(proxy = %actor.slot.id, "timed out waiting for clusters to warm, sending the remaining resources");
                actor.exchange.session.stop_waiting();
                actor.send_responses(ctx);
            }));
        }
    }
}
