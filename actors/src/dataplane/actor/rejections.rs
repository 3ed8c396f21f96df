//! What happens after a NACK: the policy that caused it is searched, and the proxy runs without that policy until it
//! changes.

use std::sync::Arc;

use actix::prelude::*;
use tracing::{info, warn};
use xds::session::Rejection;

use super::DataplaneActor;
use crate::dataplane::nack_diagnosis::{Diagnosed, NackDiagnosis};
use crate::dataplane::nacks::Queue;

impl DataplaneActor {
    /// Updates the list of rejected resources, and searches their causes, one of each queue at a time. The first cause often ends the others.
    pub(super) fn diagnose_rejections(&mut self, ctx: &mut Context<Self>) {
        self.rejections.update(self.session.rejections(), self.exclusions.reasons());
        for queue in Queue::ALL {
            self.search_next(queue, ctx);
        }
        self.retry_addresses_later(ctx);
    }

    fn search_next(&mut self, queue: Queue, ctx: &mut Context<Self>) {
        let Some(published) = self.newest.as_ref().filter(|_| !self.is_diagnosing[queue as usize]) else { return };
        let rejection = self.rejections.next_unsearched(queue);
        if let Some(Rejection { ty, name, message, .. }) = &rejection {
            let type_url = ty.type_url();
            warn!(proxy = %self.slot.id, type_url, resource = %name, reason = &**message, "the proxy rejected a resource");
        } else if !self.exclusions.needs_search() || queue != self.queue_for_exclusions() {
            return;
        }
        let diagnosis = NackDiagnosis {
            changed: rejection.as_ref().and_then(|rejection| self.slot.publisher().changed(&self.slot, rejection)),
            rejection,
            exclusions: self.exclusions.start_search(),
            inputs: self.inputs.clone(),
            view: Arc::clone(published.view.for_proxy(&self.slot.id.name)),
        };
        let owner = self.grants.owner(self.token_hash);
        let finding = diagnosis.run(self.shared.nack_diagnoses.clone(), owner);
        self.is_diagnosing[queue as usize] = true;
        ctx.spawn(finding.into_actor(self).map(move |diagnosed, actor, ctx| {
            if let Some(diagnosed) = diagnosed {
                actor.found(diagnosed, ctx);
            }
            actor.is_diagnosing[queue as usize] = false;
            actor.diagnose_rejections(ctx);
            actor.report();
        }));
    }

    /// The queue in which the policies to leave out are searched again. It is the urgent one only if a permission may depend on it.
    fn queue_for_exclusions(&self) -> Queue {
        let mut queues = self.session.rejections().map(|rejection| Queue::for_resource(&rejection.name));
        queues.find(|queue| *queue == Queue::Access).unwrap_or(Queue::Other)
    }

    /// A search has ended. The proxy gets its configuration without the policies that were found.
    fn found(&mut self, Diagnosed { blamed, exclusions }: Diagnosed, ctx: &mut Context<Self>) {
        let is_new = blamed.is_some_and(|(rejection, causes)| {
            self.rejections.blame(&rejection, Arc::clone(&causes)) && self.exclusions.refused(&rejection, &causes)
        });
        if self.exclusions.end_search(exclusions) || is_new {
            self.offer_newest(ctx);
            self.slot.publisher().exclude(&self.slot, self.token_hash, &self.exclusions);
            if !self.exclusions.excluded().is_empty() {
                info!(proxy = %self.slot.id, policies = ?self.exclusions.excluded(), "the proxy runs without the policies that it rejected");
            }
        }
    }

    /// Once the proxy runs its configuration, it is offered all policies once more: the cause may have been
    /// temporary.
    pub(super) fn retry_excluded(&mut self, ctx: &mut Context<Self>) {
        let runs_what_it_was_offered = self.session.answered().is_some() && !self.session.is_busy();
        if !runs_what_it_was_offered || self.session.rejections().next().is_some() {
            return;
        }
        if self.exclusions.accepted() {
            self.slot.publisher().exclude(&self.slot, self.token_hash, &self.exclusions);
            self.diagnose_rejections(ctx);
            self.report();
        } else if self.exclusions.try_again() {
            self.offer_newest(ctx);
        }
    }
}
