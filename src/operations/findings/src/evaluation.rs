//! The problems that one source sees at one time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::RecordedFinding;
use api_types::checks::Finding;
use model::Timestamp;
use store::State;

use crate::ledger::{FindingSource, OpenFinding, PortBaselines};
use crate::record::{identify, record};

/// Calls that fail for a shorter time start no finding, such as those of an instance that is replaced.
const CALLS_DURATION_MIN_S: u32 = 15;

/// The input of the tracker.
pub(crate) struct Evaluation {
    pub(crate) source: FindingSource,
    /// The findings that start if they last.
    pub(crate) candidates: Vec<OpenFinding>,
    /// The IDs of the candidates whose calls have failed too briefly to start a finding. They still keep an open one from ending.
    pub(crate) brief_ids: BTreeSet<String>,
    /// When the calls of candidates were last reported to fail. A problem is seen for a while after that.
    pub(crate) last_failures: BTreeMap<String, Timestamp>,
    pub(crate) time: Timestamp,
}

impl Evaluation {
    /// The result of checks. Findings with the same identity become one. `zone` is empty on a global control plane.
    pub(crate) fn from_checks(
        source: FindingSource,
        mut findings: Vec<Finding>,
        zone: &str,
        state: &State,
        time: Timestamp,
    ) -> Self {
        findings.retain(|finding| !finding.code.is_never_recorded);
        Finding::sort_by_code(&mut findings);
        let mut evaluation = Self::from_records(source, [], time);
        let mut positions = BTreeMap::new();
        for finding in &findings {
            let id = identify(finding, zone);
            let calls = finding.evidence.calls.as_deref();
            let is_brief = calls.is_some_and(|calls| calls.duration_s < CALLS_DURATION_MIN_S);
            let lasted = calls.map(|calls| Duration::from_secs(calls.duration_s.into()));
            if let Some(last) = finding.evidence.since.zip(lasted).and_then(|(since, it)| since.checked_add(it).ok()) {
                evaluation.last_failures.entry(id.clone()).and_modify(|it| *it = last.max(*it)).or_insert(last);
            }
            let position = *positions.entry(id.clone()).or_insert(evaluation.candidates.len());
            if let Some(known) = evaluation.candidates.get_mut(position) {
                known.finding.count += 1;
                if let (Some(baselines), Some(calls)) = (&mut known.baselines, calls) {
                    baselines.add(&calls.baselines);
                }
                if !is_brief {
                    evaluation.brief_ids.remove(&id);
                }
            } else {
                evaluation.brief_ids.extend(is_brief.then(|| id.clone()));
                let baselines = calls.map(|calls| PortBaselines::new(calls.port.clone(), &calls.baselines));
                evaluation.add(record(id, finding, zone, state, time), baselines);
            }
        }
        evaluation
    }

    /// The findings of a zone, or those of the monitor itself.
    pub(crate) fn from_records(
        source: FindingSource,
        records: impl IntoIterator<Item = RecordedFinding>,
        time: Timestamp,
    ) -> Self {
        let mut evaluation =
            Self { source, candidates: Vec::new(), brief_ids: BTreeSet::new(), last_failures: BTreeMap::new(), time };
        records.into_iter().for_each(|finding| evaluation.add(finding, None));
        evaluation
    }

    pub(crate) fn add(&mut self, finding: RecordedFinding, baselines: Option<PortBaselines>) {
        self.candidates.push(OpenFinding { finding, source: self.source.clone(), baselines });
    }
}
