//! Offers configurations as fast as the memory of the proxy allows, see [`xds::proxy_config::DrainLimit`].

use std::sync::Arc;

use actix::prelude::*;
use tokio::time::Instant;
use xds::{PolicyFault, ProxyConfig};

use super::DataplaneActor;

impl DataplaneActor {
    /// Passes a configuration to the session, without the changes that must wait.
    pub(super) fn offer(&mut self, revision: u64, config: Arc<ProxyConfig>) {
        let (revision, config) = match self.drain_limit.as_mut().zip(self.newest.as_ref()) {
            Some((limit, newest)) => limit.next(revision, config, newest.view.settings(), Instant::now().into_std()),
            None => (revision, config),
        };
        self.session.offer(revision, config);
    }

    /// Offers the changes that wait again later. A time before the attempt that was `started` means that no configuration could be
    /// generated; the event that mends that leads to a new offer.
    pub(super) fn offer_after_draining(&mut self, started: Instant, ctx: &mut Context<Self>) {
        let retry_at = self.drain_limit.as_ref().and_then(|limit| limit.retry_at());
        let Some(wait) = retry_at.and_then(|at| at.checked_duration_since(started.into_std())) else { return };
        let timer = ctx.run_later(wait, |actor, ctx| {
            actor.drain_timer = None;
            actor.offer_newest(ctx);
        });
        if let Some(former) = self.drain_timer.replace(timer) {
            ctx.cancel_future(former);
        }
    }

    pub(super) fn fault_of_draining(&self) -> Option<PolicyFault> {
        self.drain_limit.as_ref()?.retry_at()?;
        let message = "changes of services wait until former listeners are drained, because they fill the memory of this Envoy: \
                       change services less often, name fewer in reachableBackends, or give the proxy more memory";
        Some(PolicyFault { key: self.slot.id.dataplane(), message: message.to_owned() })
    }
}
