//! Finds out when a proxy can answer calls.

use std::time::Duration;

use actix::prelude::*;
use model::kinds::dataplane::Presence;

use super::DataplaneActor;

/// How long after its ACK a proxy is assumed to start listening. Envoy acknowledges its first listeners before it requests the
/// listeners' secrets and starts its worker threads, and does not report when these steps are done. If a proxy needs longer,
/// its callers retry at another instance.
const LISTEN_DELAY: Duration = Duration::from_millis(200);

/// The startup progress of a stream's proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Startup {
    /// The proxy has not accepted its listeners and secrets yet.
    Waiting,
    /// The proxy accepted its listeners and secrets less than [`LISTEN_DELAY`] ago.
    Acknowledged,
    /// The proxy can answer calls.
    Configured,
}

impl DataplaneActor {
    /// Advances the startup state. If the presence in the stored Dataplane (pending, serving or offline) is wrong, asks the
    /// insight writer to correct it.
    pub(super) fn report_presence(&mut self, ctx: &mut Context<Self>) {
        if self.startup == Startup::Waiting && self.has_accepted_listeners() {
            self.startup = Startup::Acknowledged;
            ctx.run_later(LISTEN_DELAY, |actor, _| {
                actor.startup = if actor.has_accepted_listeners() { Startup::Configured } else { Startup::Waiting };
                actor.record_presence();
            });
        }
        // The stored presence can be wrong if the leader mistakenly considered this replica dead, or if a user recreated the
        // Dataplane.
        match self.stored_presence() {
            Presence::Offline(_) => self.record_presence(),
            Presence::Pending if self.startup == Startup::Configured => self.record_presence(),
            Presence::Pending | Presence::Serving => {}
        }
    }

    pub(super) fn has_accepted_listeners(&self) -> bool {
        if let super::Delivery::ToReplica(feed) = &self.delivery {
            return feed.is_listening();
        }
        self.exchange.has_accepted_listeners()
    }

    fn stored_presence(&self) -> Presence {
        self.authorization.checked_dataplane().map(|entry| entry.presence()).unwrap_or_default()
    }

    fn record_presence(&self) {
        let Some(entry) = self.authorization.checked_dataplane() else { return };
        self.shared.insights.record_configured(self.slot.stream, self.startup == Startup::Configured, entry.presence());
    }
}
