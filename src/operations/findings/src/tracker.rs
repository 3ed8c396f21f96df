//! Decides when a problem has lasted long enough to start a finding, and when that has ended. Its state is only in memory, so a
//! problem that passes quickly causes no write.

use std::collections::BTreeMap;

use api_types::checks::{CheckCode, codes};
use model::Timestamp;

use crate::ledger::{FindingSource, Ledger, OpenFinding};
use crate::observation::Observation;

const OVERFLOW_CODES: [CheckCode; 2] = [codes::ERRORS_OMITTED, codes::WARNINGS_OMITTED];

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
        observations.extend(describe_omitted(ledger, &source, &observations, time));
        self.end_absent(ledger, &source, &observations, time, may_end);

        let earlier = self.first_seen.remove(&source).unwrap_or_default();
        let mut waiting = BTreeMap::new();
        for Observation { mut finding, baselines, is_brief } in observations {
            if ledger.is_open(&finding.id) {
                continue;
            }
            let first_seen = earlier.get(&finding.id).copied().unwrap_or(time);
            let has_lasted = !is_brief && time.as_second() - first_seen.as_second() >= source.delays().start_s;
            let is_overflow =
                OVERFLOW_CODES.iter().any(|code| code.name == finding.code) && !source.has_copied(&finding);
            if has_lasted && (is_overflow || ledger.has_room(&source, &finding)) {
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
            let delay_s = if *source == FindingSource::Calls && is_flapping(ledger, &id, now) {
                FLAPPING_END_S
            } else {
                source.delays().end_s
            };
            if now.as_second() - absent_since.as_second() >= delay_s && may_end(&id) {
                ledger.end(&id, absent_since);
            }
        }
        self.absent_since.retain(|id, _| ledger.is_open(id));
    }
}

fn is_flapping(ledger: &Ledger, id: &str, now: Timestamp) -> bool {
    let ends = ledger.ended.iter().filter(|finding| finding.id == id).filter_map(|finding| finding.end);
    ends.filter(|end| now.as_second() - end.as_second() < FLAPPING_WINDOW_S).count() >= 2
}

/// One problem for each severity of which there is no room for all.
fn describe_omitted(
    ledger: &Ledger,
    source: &FindingSource,
    observations: &[Observation],
    now: Timestamp,
) -> Vec<Observation> {
    let describe = |code: CheckCode| {
        let alike = observations.iter().map(|it| &it.finding).filter(|it| it.severity == code.severity);
        let omitted = Vec::from_iter(alike.filter(|it| !ledger.is_open(&it.id) && !ledger.has_room(source, it)));
        let first = omitted.first()?;
        let message = format!("{} further findings are not recorded, such as {}", omitted.len(), first.code);
        let own_zone = if source.has_copied(first) { "" } else { &first.zone };
        Some(Observation::from_code(code, own_zone, "", message, now))
    };
    OVERFLOW_CODES.into_iter().filter_map(describe).collect()
}
