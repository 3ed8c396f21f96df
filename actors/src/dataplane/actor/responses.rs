//! Passes the responses of the session to the connection.

use std::time::Instant;

use actix::prelude::*;
use model::Timestamp;
use tokio::sync::mpsc;
use tonic::Status;
use tracing::debug;
use xds::session::{DeltaResponse, RETENTION_TICK, WARMING_TIMEOUT};

use super::DataplaneActor;
use crate::ads::response_body::Outgoing;
use crate::permits::Permit;

impl DataplaneActor {
    /// Sends all responses that may be sent now, and reports the state of the proxy.
    pub(super) fn pump(&mut self, ctx: &mut Context<Self>) {
        self.pump_with(None, ctx);
    }

    fn pump_with(&mut self, mut permit: Option<Permit>, ctx: &mut Context<Self>) {
        // Unless debug logging is on, this costs nothing for each proxy.
        let revision = self.newest.as_ref().map(|published| published.revision.0);
        let _span = tracing::debug_span!("push", proxy = %self.slot.id, revision).entered();
        while let Some(response) = self.next_response(&mut permit, ctx) {
            debug!(type_url = response.ty.type_url(), "sending a response");
            let ty = response.ty;
            match self.out.try_send(Box::new(Outgoing::Response(response, Instant::now(), permit.clone()))) {
                Ok(()) => {
                    self.log.sent(ty, Timestamp::now());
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

    /// The next response. For a large one it takes a permit, or joins the queue for one.
    fn next_response(&mut self, permit: &mut Option<Permit>, ctx: &mut Context<Self>) -> Option<DeltaResponse> {
        if permit.is_none() && !self.awaits_write_permit && self.session.has_large_response() {
            *permit = self.shared.write_permits.try_acquire();
            if permit.is_none() {
                self.awaits_write_permit = true;
                ctx.spawn(self.shared.write_permits.clone().acquire().into_actor(self).map(|permit, actor, ctx| {
                    actor.awaits_write_permit = false;
                    actor.pump_with(permit, ctx);
                }));
            }
        }
        if permit.is_some() { self.session.next_response() } else { self.session.next_small_response() }
    }

    fn expire_retained(&mut self, ctx: &mut Context<Self>) {
        if self.retention_timer.is_none() && self.session.has_retained() {
            self.retention_timer = Some(ctx.run_later(RETENTION_TICK, |actor, ctx| {
                actor.retention_timer = None;
                actor.session.tick_retained();
                actor.pump(ctx);
            }));
        }
    }

    fn limit_wait_for_clusters(&mut self, ctx: &mut Context<Self>) {
        if !self.session.waits_for_clusters() {
            if let Some(timer) = self.warming_timer.take() {
                ctx.cancel_future(timer);
            }
        } else if self.warming_timer.is_none() {
            self.warming_timer = Some(ctx.run_later(WARMING_TIMEOUT, |actor, ctx| {
                actor.warming_timer = None;
                debug!(proxy = %actor.slot.id, "clusters take long to get ready, the rest is sent");
                actor.session.stop_waiting();
                actor.pump(ctx);
            }));
        }
    }
}
