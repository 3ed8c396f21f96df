//! Reports the state of the proxy: ACKs, NACKs and faults go to the mesh's publisher, and message counts go to the
//! DataplaneInsight.

use std::sync::Arc;

use model::{Fault, FaultReason};
use store::Revision;

use super::DataplaneActor;
use crate::admission::ConnectionSlot;
use crate::dataplane::propagation_timer::PropagationTimer;
use crate::propagation::RejectedResource;

/// The status that was last reported to the publisher, kept so that only changes are reported.
#[derive(Default)]
pub(super) struct ReportedStatus {
    /// The newest revision that the proxy has ACKed or NACKed.
    answered: Option<u64>,
    /// The resources that could not be applied to the proxy.
    unapplied: Option<Box<[Fault]>>,
    pub(super) propagation_timer: PropagationTimer,
}

impl ReportedStatus {
    /// Reports the newest ACKed or NACKed revision, and new rejections. Returns `false` if there was nothing new.
    fn update_answers(
        &mut self,
        slot: &ConnectionSlot,
        answered: Option<u64>,
        rejections: Option<Arc<[RejectedResource]>>,
    ) -> bool {
        if answered == self.answered && rejections.is_none() {
            return false;
        }
        self.answered = answered;
        slot.publisher().record_answers(&slot.id.name, slot.stream, answered.map(Revision), rejections);
        true
    }

    fn has_unapplied(&self, item: &Fault) -> bool {
        self.unapplied.as_ref().is_some_and(|reported| reported.contains(item))
    }

    /// Reports the faults in `items` to the publisher, unless they equal the faults that were last reported.
    fn update_unapplied<'a>(&mut self, slot: &ConnectionSlot, items: impl Iterator<Item = &'a Fault> + Clone) {
        if !self.unapplied.as_ref().is_some_and(|reported| reported.iter().eq(items.clone())) {
            let unapplied: Box<[_]> = items.cloned().collect();
            slot.publisher().record_unapplied(&slot.id.name, slot.stream, &unapplied);
            self.unapplied = Some(unapplied);
        }
    }
}

impl DataplaneActor {
    /// Reports ACKs and NACKs to the publisher, and message counts to the DataplaneInsight.
    pub(super) fn report(&mut self) {
        self.shared.insights.record_counts(self.slot.stream, self.exchange.log);
        let (answered, rejections) = self.collect_answers();
        if self.status.update_answers(&self.slot, answered, rejections)
            && let Some(revision) = answered
        {
            self.counted.start_permit = None;
            self.status.propagation_timer.record_answer(revision, &self.shared.commit_latency);
        }
    }

    /// Reports `unapplied`, together with problems of the ingress replica, of the certificate, and of Envoy's memory use.
    pub(super) fn report_unapplied(&mut self, unapplied: &[Fault]) {
        let key = self.slot.id.dataplane();
        let certificate =
            self.certificates.identity.problem().map(|(reason, message)| Fault::new(&key, reason, message));
        let memory =
            self.generator.memory_warning().map(|message| Fault::new(&key, FaultReason::HighMemoryUse, message));
        if let Some(new) = memory.as_ref().filter(|new| !self.status.has_unapplied(new)) {
            tracing::warn!(proxy = %self.slot.id, "{}", new.message);
        }
        let replica = self.replica_problem().map(|(reason, message)| Fault::new(&key, reason, message));
        self.status.update_unapplied(&self.slot, unapplied.iter().chain(&replica).chain(&certificate).chain(&memory));
    }
}
