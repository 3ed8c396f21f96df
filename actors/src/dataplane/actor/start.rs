//! Changes wait while an Envoy starts in a mesh with health checks.
//!
//! Envoy asks for its listeners only when each cluster has had its first health check. A service that does not answer, and
//! whose ports keep changing, would keep every new proxy from getting ready.

use std::time::Duration;

use actix::prelude::*;
use model::registry::MESH_HEALTH_CHECK;

use super::DataplaneActor;

/// How long changes wait at most: one of them may repair what keeps the proxy from starting. A health check takes 15 s by default.
const WAIT_MAX: Duration = Duration::from_secs(60);

impl DataplaneActor {
    /// Whether the proxy keeps its configuration for now. It then gets the newest one when it asks for listeners, or after
    /// [`WAIT_MAX`].
    pub(super) fn waits_for_start(&mut self, ctx: &mut Context<Self>) -> bool {
        let is_starting = self.offered.is_some() && !self.session.has_asked_for_listeners();
        let newest = self.newest.as_ref().filter(|_| is_starting);
        if newest.is_none_or(|published| published.view.policies().book(MESH_HEALTH_CHECK).is_none()) {
            return false;
        }
        self.start_timer.get_or_insert_with(|| ctx.run_later(WAIT_MAX, Self::end_wait_for_start));
        true
    }

    /// Offers the changes that have waited, if there are any. They do not wait for a turn: the first listeners must have
    /// the newest permissions.
    pub(super) fn end_wait_for_start(&mut self, ctx: &mut Context<Self>) {
        if let Some(timer) = self.start_timer.take() {
            ctx.cancel_future(timer);
            self.offer_now(ctx);
        }
    }
}
