//! What happens after a NACK: the policy that caused it is searched, and the proxy runs without that policy until it
//! changes.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use model::Key;
use tracing::{info, warn};
use xds::session::Rejection;

use super::DataplaneActor;
use crate::dataplane::nack_diagnosis::NackDiagnosis;
use crate::dataplane::nacks::Queue;

/// What a search takes from the budget for searches, besides its time.
const DIAGNOSIS_COST: Duration = Duration::from_millis(50);

impl DataplaneActor {
    /// Updates the list of rejected resources, and searches their causes, one of each queue at a time. The first cause often ends the others.
    pub(super) fn diagnose_rejections(&mut self, ctx: &mut Context<Self>) {
        self.rejections.update(self.session.rejections(), self.exclusions.reasons());
        for queue in Queue::ALL {
            self.search_next(queue, ctx);
        }
    }

    fn search_next(&mut self, queue: Queue, ctx: &mut Context<Self>) {
        let Some(published) = self.newest.as_ref().filter(|_| !self.is_diagnosing[queue as usize]) else { return };
        let Some(rejection) = self.rejections.next_unsearched(queue) else { return };
        let (type_url, name, message) = (rejection.ty.type_url(), &rejection.name, &rejection.message);
        warn!(proxy = %self.slot.id, type_url, resource = %name, reason = &**message, "the proxy rejected a resource");
        let excluded = self.exclusions.excluded();
        let changed = self.slot.publisher().changed(&self.slot, &rejection).map(|mut changed| {
            changed.retain(|key| !excluded.contains(key));
            changed
        });
        let diagnosis = NackDiagnosis {
            // If all changed policies are excluded already, the cause is older: then all policies are searched.
            changed: changed.filter(|changed| !changed.is_empty()),
            former: self.exclusions.former().clone(),
            inputs: self.inputs.clone(),
            rejection: rejection.clone(),
            view: if excluded.is_empty() { Arc::clone(&published.view) } else { published.view.without(excluded) },
        };
        // Others can cause rejections. So searches have their own budgets, and the requests of the proxy do not wait for them.
        let (shared, budget) =
            (Arc::clone(&self.shared), self.shared.budget_of(&format!("rejections in {queue:?} of {}", self.slot.id)));
        let finding = async move {
            budget.spend(DIAGNOSIS_COST).await;
            diagnosis.run(&shared, budget).await
        };
        self.is_diagnosing[queue as usize] = true;
        ctx.spawn(finding.into_actor(self).map(move |causes, actor, ctx| actor.found(&rejection, &causes, ctx)));
    }

    /// The causes of a rejection were found. The proxy gets its configuration without these policies.
    fn found(&mut self, rejection: &Rejection, causes: &Arc<[Key]>, ctx: &mut Context<Self>) {
        let is_refused = self.rejections.blame(rejection, Arc::clone(causes));
        if is_refused && self.exclusions.refused(rejection, causes) {
            self.offer_newest(ctx);
            self.slot.publisher().exclude(&self.slot.id.name, self.token_hash, &self.exclusions);
            if !self.exclusions.excluded().is_empty() {
                info!(proxy = %self.slot.id, policies = ?self.exclusions.excluded(), "the proxy runs without the policies that it rejected");
            }
        }
        self.is_diagnosing[Queue::of(&rejection.name) as usize] = false;
        self.diagnose_rejections(ctx);
        self.report();
    }

    /// Once the proxy runs its configuration, it is offered all policies once more: the cause may have been
    /// temporary.
    pub(super) fn retry_excluded(&mut self, ctx: &mut Context<Self>) {
        let runs_what_it_was_offered = self.session.answered().is_some() && !self.session.is_busy();
        if self.exclusions.is_empty() || !runs_what_it_was_offered || self.session.rejections().next().is_some() {
            return;
        }
        if self.exclusions.accepted() {
            self.slot.publisher().exclude(&self.slot.id.name, self.token_hash, &self.exclusions);
            self.diagnose_rejections(ctx);
            self.report();
        } else if self.exclusions.try_again() {
            self.offer_newest(ctx);
        }
    }
}
