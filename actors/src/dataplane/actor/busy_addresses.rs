//! Resends a listener that Envoy rejected because another program on the same machine is using the listener's address. No event
//! signals that the address is free again, so the listener is retried with exponential backoff.

use std::time::Duration;

use actix::prelude::*;
use xds::session::Rejection;

use super::DataplaneActor;

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct AddressRetries {
    /// The most recent backoff delay. Reset to zero when a retry finds that no address is in use any more.
    pause: Duration,
    is_scheduled: bool,
}

impl DataplaneActor {
    /// Schedules the next retry, if an address is in use.
    pub(super) fn retry_addresses_later(&mut self, ctx: &mut Context<Self>) {
        if self.rejections.address_retries.is_scheduled || !self.waits_for_addresses() {
            return;
        }
        let pause = (2 * self.rejections.address_retries.pause).clamp(PAUSE_MIN, PAUSE_MAX);
        self.rejections.address_retries = AddressRetries { pause, is_scheduled: true };
        ctx.run_later(pause, |actor, ctx| {
            actor.rejections.address_retries.is_scheduled = false;
            if !actor.waits_for_addresses() {
                actor.rejections.address_retries.pause = Duration::ZERO;
                return;
            }
            actor.exchange.session.retry_addresses();
            actor.rejections.exclusions.retry_addresses();
            actor.send_responses(ctx);
            actor.retry_excluded(ctx);
            actor.retry_addresses_later(ctx);
        });
    }

    fn waits_for_addresses(&self) -> bool {
        self.exchange.session.rejections().any(Rejection::is_about_address)
            || self.rejections.exclusions.waits_for_addresses()
    }
}
