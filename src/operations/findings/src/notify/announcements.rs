//! Tracks the incidents that each webhook knows. An incident is a root cause with its effects. It is announced once when its first finding
//! starts, and once when its last finding ends.

use api_types::RecordedFinding;
use serde::Serialize;

use super::format::MessageFormat;
use crate::ledger::{Announcement, Ledger};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum IncidentState {
    Firing,
    Resolved,
}

/// The findings of an incident. There is at least one, and the root cause comes first.
pub(super) struct Incident<'a> {
    pub(super) id: &'a str,
    pub(super) findings: Vec<&'a RecordedFinding>,
}

impl Announcement {
    fn collect_findings<'a>(&self, ledger: &'a Ledger, format: &MessageFormat) -> Vec<&'a RecordedFinding> {
        let own = ledger.list_all().filter(|it| it.incident == self.incident && format.includes(it));
        let mut findings = Vec::from_iter(own.filter(|it| it.end.is_none() || it.start >= self.start));
        findings.sort_by_key(|finding| (finding.is_effect(), finding.start));
        findings
    }
}

/// Adds an announcement for each open incident and receiver, and removes those of receivers that are no longer set.
pub(super) fn plan(ledger: &mut Ledger, receivers: &[u64], format: &MessageFormat) {
    let mut announcements = std::mem::take(&mut ledger.announcements);
    announcements.retain(|it| receivers.contains(&it.receiver) && !it.collect_findings(ledger, format).is_empty());
    for finding in ledger.open.iter().map(|open| &open.finding).filter(|finding| format.includes(finding)) {
        for &receiver in receivers {
            match announcements.iter_mut().find(|it| it.receiver == receiver && it.incident == finding.incident) {
                Some(known) => known.start = known.start.min(finding.start),
                None => announcements.push(Announcement {
                    receiver,
                    incident: finding.incident.clone(),
                    start: finding.start,
                    is_delivered: false,
                }),
            }
        }
    }
    ledger.announcements = announcements;
}

/// The incidents in this state that a receiver does not know. One that began and ended while the receiver was unreachable is only
/// announced as resolved.
pub(super) fn list_due<'a>(
    ledger: &'a Ledger,
    receiver: u64,
    state: IncidentState,
    format: &MessageFormat,
) -> Vec<Incident<'a>> {
    let own = ledger.announcements.iter().filter(|it| it.receiver == receiver);
    let due = own.filter_map(|announcement| {
        let findings = announcement.collect_findings(ledger, format);
        let is_open = findings.iter().any(|finding| finding.end.is_none());
        let is_due = match state {
            IncidentState::Firing => is_open && !announcement.is_delivered,
            IncidentState::Resolved => !is_open && !findings.is_empty(),
        };
        is_due.then_some(Incident { id: &announcement.incident, findings })
    });
    due.collect()
}

/// Notes that a receiver has accepted the message about some incidents.
pub(super) fn confirm(ledger: &mut Ledger, receiver: u64, state: IncidentState, incidents: &[String]) {
    ledger.announcements.retain_mut(|announcement| {
        let is_meant = announcement.receiver == receiver && incidents.contains(&announcement.incident);
        announcement.is_delivered |= is_meant;
        !(is_meant && state == IncidentState::Resolved)
    });
}
