//! The alerts for `POST /api/v2/alerts` of Alertmanager: <https://prometheus.io/docs/alerting/latest/alerts_api/>.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::RecordedFinding;
use api_types::checks::CheckSeverity;
use model::Timestamp;
use serde::Serialize;

use super::format::MessageFormat;
use crate::ledger::Ledger;

/// Alertmanager resolves an alert that is not repeated within this time. It is long, because a control plane that is down has not
/// fixed anything.
const LEASE: Duration = Duration::from_hours(1);
/// Alertmanager forgets its alerts when it restarts.
const REPEAT_S: u64 = 30;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Alert<'a> {
    labels: BTreeMap<&'static str, &'a str>,
    annotations: BTreeMap<&'static str, String>,
    starts_at: Timestamp,
    ends_at: Timestamp,
    #[serde(rename = "generatorURL")]
    generator_url: String,
}

/// The alerts that one Alertmanager has accepted from this replica.
#[derive(Default)]
pub(super) struct PostedAlerts {
    /// The ID, the start and the end of each finding.
    known: BTreeSet<(String, Timestamp, Option<Timestamp>)>,
    last_post: Option<Timestamp>,
}

impl PostedAlerts {
    /// The findings that have ended since the last post, and all open ones; nothing if there is no news and no repeat is due.
    pub(super) fn list_due<'a>(
        &self,
        ledger: &'a Ledger,
        format: &MessageFormat,
        now: Timestamp,
    ) -> Vec<&'a RecordedFinding> {
        let is_repeat_due = self.last_post.is_none_or(|last| now.as_second().abs_diff(last.as_second()) >= REPEAT_S);
        let is_new =
            |finding: &RecordedFinding| !self.known.contains(&(finding.id.clone(), finding.start, finding.end));
        let is_due = |finding: &&RecordedFinding| match finding.end {
            None => true,
            // A problem that has returned has the same labels, so its earlier end would resolve it.
            Some(end) => {
                is_new(finding) && now.duration_since(end).unsigned_abs() < LEASE && !has_returned(ledger, finding)
            }
        };
        let due = Vec::from_iter(ledger.list_all().filter(|finding| format.includes(finding)).filter(is_due));
        if is_repeat_due || due.iter().any(|finding| is_new(finding)) { due } else { Vec::new() }
    }

    pub(super) fn confirm(&mut self, ledger: &Ledger, now: Timestamp) {
        self.known = ledger.list_all().map(|finding| (finding.id.clone(), finding.start, finding.end)).collect();
        self.last_post = Some(now);
    }
}

fn has_returned(ledger: &Ledger, ended: &RecordedFinding) -> bool {
    ledger.open.iter().any(|open| list_labels(&open.finding) == list_labels(ended))
}

/// The labels identify an alert, so they come only from fields that never change.
fn list_labels(finding: &RecordedFinding) -> BTreeMap<&'static str, &str> {
    let service = finding.service.as_deref();
    let labels = [
        ("alertname", finding.code.as_str()),
        ("severity", if finding.severity == CheckSeverity::Error { "critical" } else { "warning" }),
        ("source", "kuma"),
        ("zone", &finding.zone),
        ("mesh", &finding.mesh),
        ("service", service.unwrap_or_default()),
        ("resource", finding.resource.as_ref().map_or("", |resource| &resource.name)),
        ("root_cause", finding.name_root_cause()),
        ("finding", &finding.id),
    ];
    labels.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}

pub(super) fn to_alert<'a>(finding: &'a RecordedFinding, format: &MessageFormat, now: Timestamp) -> Alert<'a> {
    let lines = finding.details.iter().map(ToString::to_string).chain([format!("Remedy: {}", finding.remedy)]);
    let annotations = [
        ("summary", finding.summarize()),
        ("description", Vec::from_iter(lines).join("\n")),
        ("runbook", finding.manual.clone()),
    ];
    Alert {
        labels: list_labels(finding),
        annotations: annotations.into(),
        starts_at: finding.start,
        ends_at: finding.end.unwrap_or_else(|| now.max(finding.start).checked_add(LEASE).unwrap_or(now)),
        generator_url: format.link(),
    }
}
