//! Decides when a problem has lasted long enough to start a finding, and when that has ended. Its state is only in memory, so a
//! problem that passes quickly causes no write.

use std::collections::BTreeMap;

use model::Timestamp;

use crate::evaluation::Evaluation;
use crate::ledger::{FindingSource, Ledger};
use crate::self_check::{is_overflow, record_omitted};

/// A problem flaps if it has ended twice within this time. It then stays open until it has been absent for `FLAPPING_END_S`.
const FLAPPING_WINDOW_S: i64 = 1800;
const FLAPPING_END_S: i64 = 300;

/// For how many seconds a problem must be seen before it starts, and be absent before it ends.
struct Delays {
    start_s: i64,
    end_s: i64,
}

impl FindingSource {
    const fn delays(&self) -> Delays {
        match self {
            // Two evaluations. The calls themselves must have failed for longer.
            Self::Calls => Delays { start_s: 5, end_s: 25 },
            // Restarts of replicas, zones and proxies take less.
            Self::Status => Delays { start_s: 35, end_s: 15 },
            Self::Receivers => Delays { start_s: 15, end_s: 0 },
            Self::Zone(_) => Delays { start_s: 0, end_s: 0 },
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Tracker {
    /// When each problem without a finding was first seen, by source and ID.
    first_seen: BTreeMap<FindingSource, BTreeMap<String, Timestamp>>,
    /// Since when each open finding has not been seen.
    absent_since: BTreeMap<String, Timestamp>,
    /// When the calls of each open finding last failed.
    last_failures: BTreeMap<String, Timestamp>,
}

impl Tracker {
    /// Starts and ends the findings of a source. `may_end` tells whether the absence of a finding proves anything.
    pub(crate) fn advance(&mut self, ledger: &mut Ledger, mut evaluation: Evaluation, may_end: impl Fn(&str) -> bool) {
        for omitted in record_omitted(ledger, &evaluation) {
            evaluation.add(omitted, None);
        }
        self.end_absent(ledger, &evaluation, may_end);

        let Evaluation { source, candidates, brief_ids, last_failures, time } = evaluation;
        self.last_failures.extend(last_failures);
        let earlier = self.first_seen.remove(&source).unwrap_or_default();
        let mut waiting = BTreeMap::new();
        for mut candidate in candidates {
            let finding = &mut candidate.finding;
            if ledger.is_open(&finding.id) {
                continue;
            }
            let first_seen = earlier.get(&finding.id).copied().unwrap_or(time);
            let has_lasted = !brief_ids.contains(&finding.id)
                && time.as_second() - first_seen.as_second() >= source.delays().start_s;
            let is_own_overflow = is_overflow(finding) && !source.has_copied(finding);
            if has_lasted && (is_own_overflow || ledger.has_room(&source, finding)) {
                finding.start = finding.start.min(first_seen);
                ledger.start(candidate);
            } else {
                waiting.insert(candidate.finding.id, first_seen);
            }
        }
        self.first_seen.insert(source, waiting);
        self.last_failures.retain(|id, _| ledger.is_open(id));
    }

    fn end_absent(&mut self, ledger: &mut Ledger, evaluation: &Evaluation, may_end: impl Fn(&str) -> bool) {
        let Evaluation { ref source, ref candidates, time: now, .. } = *evaluation;
        let own = ledger.open.iter().filter(|open| open.source == *source);
        for id in Vec::from_iter(own.map(|open| open.finding.id.clone())) {
            if candidates.iter().any(|it| it.finding.id == id) {
                self.absent_since.remove(&id);
                continue;
            }
            let absent_since = *self.absent_since.entry(id.clone()).or_insert(now);
            let delay_s = if *source == FindingSource::Calls && is_flapping(ledger, &id, now) {
                FLAPPING_END_S
            } else {
                source.delays().end_s
            };
            if now.as_second() - absent_since.as_second() >= delay_s && may_end(&id) {
                ledger.end(&id, self.last_failures.get(&id).map_or(absent_since, |last| absent_since.min(*last)));
            }
        }
        self.absent_since.retain(|id, _| ledger.is_open(id));
    }
}

fn is_flapping(ledger: &Ledger, id: &str, now: Timestamp) -> bool {
    let ends = ledger.ended.iter().filter(|finding| finding.id == id).filter_map(|finding| finding.end);
    ends.filter(|end| now.as_second() - end.as_second() < FLAPPING_WINDOW_S).count() >= 2
}
