//! Handles a NACK: finds the policy that caused the NACK, and excludes that policy from the proxy's configuration until the
//! policy changes.

use std::sync::Arc;

use actix::prelude::*;
use tracing::{info, warn};
use xds::ExcludedPolicies;
use xds::session::Rejection;

use super::DataplaneActor;
use super::busy_addresses::AddressRetries;
use crate::dataplane::nack_diagnosis::{Diagnosed, NackDiagnosis};
use crate::dataplane::nacks::{Nacks, Queue};

/// The state of NACK handling: the rejected resources, the running diagnoses, and the policies excluded as a result.
pub(super) struct Rejections {
    pub(super) nacks: Nacks,
    /// The policies that are excluded from the proxy's configuration because they caused a rejection.
    pub(super) exclusions: ExcludedPolicies,
    pub(super) address_retries: AddressRetries,
    /// Whether a diagnosis is running, indexed by [`Queue`].
    is_diagnosing: [bool; Queue::ALL.len()],
}

impl Rejections {
    /// Creates the state, starting with the policies that were excluded on the proxy's previous stream.
    pub(super) fn new(exclusions: ExcludedPolicies) -> Self {
        Self {
            nacks: Nacks::default(),
            exclusions,
            address_retries: AddressRetries::default(),
            is_diagnosing: Default::default(),
        }
    }

    /// Records the result of a diagnosis. Returns whether the proxy's configuration must be regenerated.
    fn record_diagnosis(&mut self, Diagnosed { blamed, exclusions }: Diagnosed) -> bool {
        let is_new = blamed.is_some_and(|(rejection, causes)| {
            self.nacks.blame(&rejection, Arc::clone(&causes)) && self.exclusions.refused(&rejection, &causes)
        });
        self.exclusions.end_search(exclusions) || is_new
    }
}

impl DataplaneActor {
    /// Updates the list of rejected resources, and searches for the causes of the rejections. Each [`Queue`] runs one diagnosis
    /// at a time, because the first cause that is found often explains the other rejections too.
    pub(super) fn diagnose_rejections(&mut self, ctx: &mut Context<Self>) {
        self.rejections.nacks.update(self.exchange.session.rejections(), self.rejections.exclusions.reasons());
        for queue in Queue::ALL {
            self.search_next(queue, ctx);
        }
        self.retry_addresses_later(ctx);
    }

    fn search_next(&mut self, queue: Queue, ctx: &mut Context<Self>) {
        let Some(published) = self.generator.newest.as_ref().filter(|_| !self.rejections.is_diagnosing[queue as usize])
        else {
            return;
        };
        let rejection = self.rejections.nacks.next_unsearched(queue);
        if let Some(Rejection { ty, name, message, .. }) = &rejection {
            let type_url = ty.type_url();
            warn!(proxy = %self.slot.id, type_url, resource = %name, reason = &**message, "the proxy rejected a resource");
        } else if !self.rejections.exclusions.needs_search() || queue != self.queue_for_exclusions() {
            return;
        }
        let diagnosis = NackDiagnosis {
            changed: rejection
                .as_ref()
                .and_then(|rejection| self.slot.publisher().find_changed_resources(&self.slot.id.name, rejection)),
            rejection,
            exclusions: self.rejections.exclusions.start_search(),
            inputs: self.generator.inputs.clone(),
            view: Arc::clone(published.view.for_proxy(&self.slot.id.name)),
        };
        let owner = self.authorization.owner();
        let finding = diagnosis.run(self.shared.nack_diagnoses.clone(), owner);
        self.rejections.is_diagnosing[queue as usize] = true;
        ctx.spawn(finding.into_actor(self).map(move |diagnosed, actor, ctx| {
            if let Some(diagnosed) = diagnosed {
                actor.apply_diagnosis(diagnosed, ctx);
            }
            actor.rejections.is_diagnosing[queue as usize] = false;
            actor.diagnose_rejections(ctx);
            actor.report();
        }));
    }

    /// Chooses the queue for recomputing which policies to exclude, when there is no new rejection to diagnose.
    /// [`Queue::Access`] is used only if Envoy rejects a resource that controls access.
    fn queue_for_exclusions(&self) -> Queue {
        let mut queues = self.exchange.session.rejections().map(|rejection| Queue::for_resource(&rejection.name));
        queues.find(|queue| *queue == Queue::Access).unwrap_or(Queue::Other)
    }

    /// Handles a finished diagnosis: regenerates the proxy's configuration without the policies that caused the rejections.
    fn apply_diagnosis(&mut self, diagnosed: Diagnosed, ctx: &mut Context<Self>) {
        if self.rejections.record_diagnosis(diagnosed) {
            self.offer_newest(ctx);
            self.remember_exclusions();
            if !self.rejections.exclusions.excluded().is_empty() {
                info!(proxy = %self.slot.id, policies = ?self.rejections.exclusions.excluded(), "the proxy runs without the policies that it rejected");
            }
        }
    }

    /// Stores the exclusions in the publisher, for the next stream of the proxy.
    fn remember_exclusions(&self) {
        // Do not store the exclusions of a standby stream, which an additional Envoy opens during a reload. If a failed reload
        // were retried, the retry would inherit the exclusions. It would then appear to succeed without the rejected policy.
        if !self.slot.is_standby {
            self.slot.publisher().remember_exclusions(
                &self.slot.id.name,
                self.authorization.token_hash,
                &self.rejections.exclusions,
            );
        }
    }

    /// Once the proxy has accepted its configuration, offers the excluded policies one more time, because the cause of the
    /// rejection may have been temporary.
    pub(super) fn retry_excluded(&mut self, ctx: &mut Context<Self>) {
        if !self.exchange.has_accepted_all() {
            return;
        }
        if self.rejections.exclusions.accepted() {
            self.remember_exclusions();
            self.diagnose_rejections(ctx);
            self.report();
        } else if self.rejections.exclusions.try_again() {
            self.offer_newest(ctx);
        }
    }
}
