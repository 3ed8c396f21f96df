//! Compares each backend of a route with the others. A bad canary with a small weight hardly changes the sum of all calls.
//!
//! Backends also differ for good reasons, as when a route sends a slow path to one of them. So the sum must have become worse too.

use call_stats::{CallTally, CallViewpoint, ComparedCalls, Measure, ReportedPort, TrafficThresholds};

use crate::calls::{
    CallRow, ControlGroup, LOG_RATIO_MIN, REFERENCE_CALLS_MIN, Regression, choose_rise_min, compute_log_ratio,
};

/// The backends get the same calls at the same time, so this part of the usual rise is already meaningful.
const RISE_FACTOR: f64 = 0.25;

impl<'a> CallRow<'a> {
    /// The parts of these calls that went to each backend. A gateway reports its calls by backend, so of its `group` the rows
    /// of new backends are taken.
    fn list_backends(&self, group: &[Self]) -> Vec<(&'a ReportedPort, &'a CallTally)> {
        if self.is_of_gateway() {
            let new =
                group.iter().filter(|row| row.viewpoint == CallViewpoint::Sent && row.calls.before.calls() == 0.0);
            return new.map(|row| (row.port, &row.calls.staged)).collect();
        }
        let backends = Some(&self.calls.backends).filter(|backends| backends.len() > 1).into_iter().flatten();
        backends.map(|(port, tally)| (&**port, tally)).collect()
    }

    /// The arguments are those of [`Self::find_regression`].
    pub(crate) fn find_bad_backend(
        &self,
        group: &[Self],
        thresholds: &TrafficThresholds,
        rows: usize,
    ) -> Option<Regression> {
        let mut found = Vec::new();
        for (port, own) in self.list_backends(group) {
            let mut others = self.calls.staged.clone();
            others.subtract(own);
            let calls = ComparedCalls { staged: own.clone(), before: self.calls.before.clone(), ..Default::default() };
            let backend =
                CallRow { port, calls: &calls, control: ControlGroup::Backends(self.port), others: &others, ..*self };
            let measures = [Measure::Failed, Measure::ClientError, Measure::Waiting];
            // A slow backend is better than the outage to which a revert would return.
            let is_only_option =
                others.calls() >= REFERENCE_CALLS_MIN && 2.0 * others.failed(|_| true) > others.calls();
            let slow = backend.find_slow_measure(thresholds).filter(|_| !is_only_option);
            for measure in measures.into_iter().chain(slow) {
                let regression = backend.compare(measure, RISE_FACTOR * choose_rise_min(measure), thresholds, rows);
                found.extend(regression.and_then(|it| self.confirm_in_sum(it, measure, own)));
            }
        }
        found.into_iter().min_by_key(|regression| !regression.is_certain)
    }

    /// Drops the regression of a backend if its bad calls were already bad before the route led them there.
    fn confirm_in_sum(&self, regression: Regression, measure: Measure, backend: &CallTally) -> Option<Regression> {
        let [staged, before] = [&self.calls.staged, &self.calls.before].map(|tally| measure.count(tally));
        if before.all < REFERENCE_CALLS_MIN {
            return Some(regression);
        }
        let has_risen = 2.0 * (staged.share() - before.share()) >= measure.count(backend).bad / staged.all;
        let log_ratio = compute_log_ratio(staged, before);
        let is_certain = regression.is_certain && log_ratio > LOG_RATIO_MIN / 2.0;
        (has_risen && log_ratio > LOG_RATIO_MIN / 4.0).then_some(Regression { is_certain, ..regression })
    }
}
