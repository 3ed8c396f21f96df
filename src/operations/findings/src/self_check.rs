//! The problems of the monitor itself: a receiver that fails, and more findings than the ledger has room for.

use api_types::RecordedFinding;
use api_types::checks::{CheckCode, Finding};
use model::Timestamp;
use store::State;

use crate::evaluation::Evaluation;
use crate::ledger::Ledger;
use crate::record::{derive_id, record};

api_types::declare_codes! {
    /// The codes of the monitor itself.
    pub const CODES;
    RECEIVER_UNREACHABLE = Error "ReceiverUnreachable":
        "a receiver of notifications is unreachable or refuses them, so nobody may be paged",
        "check the receiver, the network to it, and its URL in the settings `notifications`; the control plane keeps retrying",
        "operate/monitoring.md#get-paged";
    ERRORS_OMITTED = Error "ErrorsOmitted":
        "there are too many errors to record and notify them all",
        "run `kumactl check` for the whole list, and fix the first errors";
    WARNINGS_OMITTED = Warning "WarningsOmitted":
        "there are too many warnings to record and notify them all",
        "run `kumactl check` for the whole list";
}

const OVERFLOW_CODES: [CheckCode; 2] = [ERRORS_OMITTED, WARNINGS_OMITTED];

/// `receiver` is the fingerprint of the receiver.
pub(crate) fn record_failed_receiver(receiver: u64, message: String, zone: &str, now: Timestamp) -> RecordedFinding {
    record_own(&Finding::new(RECEIVER_UNREACHABLE, message), &receiver.to_string(), zone, now)
}

/// Only the replica that notifies knows about its receivers, so a check takes their failures from the open findings.
pub fn check_receivers(open: Vec<RecordedFinding>) -> Vec<Finding> {
    let failures = open.into_iter().filter(|finding| finding.code == RECEIVER_UNREACHABLE.name);
    failures.map(|it| Finding::new(RECEIVER_UNREACHABLE, it.message).in_zone(&it.zone).since(Some(it.start))).collect()
}

/// A finding for each severity of which there is no room for all candidates.
pub(crate) fn record_omitted(ledger: &Ledger, evaluation: &Evaluation) -> Vec<RecordedFinding> {
    let Evaluation { source, candidates, time, .. } = evaluation;
    let describe = |code: CheckCode| {
        let alike = candidates.iter().map(|it| &it.finding).filter(|it| it.severity == code.severity);
        let omitted = Vec::from_iter(alike.filter(|it| !ledger.is_open(&it.id) && !ledger.has_room(source, it)));
        let first = omitted.first()?;
        let message = format!("{} further findings are not recorded, such as {}", omitted.len(), first.code);
        let own_zone = if source.has_copied(first) { "" } else { &first.zone };
        Some(record_own(&Finding::new(code, message), "", own_zone, *time))
    };
    OVERFLOW_CODES.into_iter().filter_map(describe).collect()
}

/// Whether a finding says that others are omitted.
pub(crate) fn is_overflow(finding: &RecordedFinding) -> bool {
    OVERFLOW_CODES.iter().any(|code| code.name == finding.code)
}

/// `subject` tells the finding apart from others with its code.
fn record_own(finding: &Finding, subject: &str, zone: &str, now: Timestamp) -> RecordedFinding {
    let id = derive_id(zone, &format!("{} {subject}", finding.code.name));
    record(id, finding, zone, &State::default(), now)
}
