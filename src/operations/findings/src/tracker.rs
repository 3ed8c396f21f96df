//! Decides when a problem has lasted long enough to start a finding, and when that has ended. Its state is only in memory, so a
//! problem that passes quickly causes no write.

use std::collections::BTreeMap;

use api_types::checks::codes;
use model::Timestamp;

use crate::ledger::{FindingSource, Ledger, OpenFinding};
use crate::observation::Observation;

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

/// The problems of one source, at one time.
pub(crate) struct Evaluation {
    pub(crate) source: FindingSource,
    pub(crate) observations: Vec<Observation>,
    pub(crate) time: Timestamp,
}

#[derive(Debug, Default)]
pub(crate) struct Tracker {
    /// When each problem without a finding was first seen, by source and ID.
    first_seen: BTreeMap<FindingSource, BTreeMap<String, Timestamp>>,
    /// Since when each open finding has not been seen.
    absent_since: BTreeMap<String, Timestamp>,
}

impl Tracker {
    /// Starts and ends the findings of a source. `may_end` tells whether the absence of a finding proves anything.
    pub(crate) fn advance(&mut self, ledger: &mut Ledger, evaluation: Evaluation, may_end: impl Fn(&str) -> bool) {
        let Evaluation { source, mut observations, time } = evaluation;
        let omitted = observations.iter().map(|it| &it.finding);
        let omitted = Vec::from_iter(omitted.filter(|it| !ledger.is_open(&it.id) && !ledger.has_room(it.severity)));
        if let Some(first) = omitted.first() {
            let message = format!("{} further findings are not recorded, such as {}", omitted.len(), first.code);
            observations.extend(Observation::from_code(codes::FINDINGS_OMITTED, &first.zone, message, time));
        }
        self.end_absent(ledger, &source, &observations, time, may_end);

        let earlier = self.first_seen.remove(&source).unwrap_or_default();
        let mut waiting = BTreeMap::new();
        for Observation { mut finding, baselines, is_brief } in observations {
            if ledger.is_open(&finding.id) {
                continue;
            }
            let first_seen = earlier.get(&finding.id).copied().unwrap_or(time);
            let has_lasted = !is_brief && time.as_second() - first_seen.as_second() >= source.delays().start_s;
            if has_lasted && (ledger.has_room(finding.severity) || finding.code == codes::FINDINGS_OMITTED.name) {
                finding.start = finding.start.min(first_seen);
                ledger.start(OpenFinding { finding, source: source.clone(), baselines });
            } else {
                waiting.insert(finding.id, first_seen);
            }
        }
        self.first_seen.insert(source, waiting);
    }

    fn end_absent(
        &mut self,
        ledger: &mut Ledger,
        source: &FindingSource,
        observations: &[Observation],
        now: Timestamp,
        may_end: impl Fn(&str) -> bool,
    ) {
        let own = ledger.open.iter().filter(|open| open.source == *source);
        for id in Vec::from_iter(own.map(|open| open.finding.id.clone())) {
            if observations.iter().any(|it| it.finding.id == id) {
                self.absent_since.remove(&id);
                continue;
            }
            let absent_since = *self.absent_since.entry(id.clone()).or_insert(now);
            if now.as_second() - absent_since.as_second() >= source.delays().end_s && may_end(&id) {
                ledger.end(&id, absent_since);
            }
        }
        self.absent_since.retain(|id, _| ledger.is_open(id));
    }
}
