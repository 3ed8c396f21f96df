//! The open and the ended findings of one control plane.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api_types::RecordedFinding;
use api_types::checks::CheckSeverity;
use call_stats::{PASSTHROUGH, PortSnapshot, RETENTION_S, ReportedPort, SeriesSubject, Timeline};
use model::Timestamp;
use serde::{Deserialize, Serialize};

/// The limits apply to each severity, so that warnings never displace errors.
pub(crate) const OPEN_MAX: usize = 100;
/// The share of one zone at its global control plane, and of the outside hosts of one mesh.
const OPEN_UNTRUSTED_MAX: usize = 20;
/// Each mesh and zone, and the control plane itself, may have so many even beyond [`OPEN_MAX`].
const OPEN_RESERVED: usize = 3;
/// An end may not have been delivered yet, so it is kept for this long whatever the size of the ledger is.
const ENDED_KEPT_S: i64 = 600;
const ENDED_MAX: usize = 150;
/// The JSON must fit into a ConfigMap.
const BYTES_MAX: usize = 800 << 10;
/// Findings about one service that began further apart are separate incidents.
const TOGETHER_S: i64 = 60;
const BASELINES_MAX: usize = 8;

/// The stored findings of a control plane. Replicas of different releases read this JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    pub(crate) open: Vec<OpenFinding>,
    /// In the order of their ends.
    pub(crate) ended: Vec<RecordedFinding>,
    pub(crate) announcements: Vec<Announcement>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct OpenFinding {
    pub(crate) finding: RecordedFinding,
    pub(crate) source: FindingSource,
    pub(crate) baselines: Option<PortBaselines>,
}

/// The evaluation that has started a finding. Only the same one can end it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum FindingSource {
    Calls,
    /// The checks of replicas, zones, proxies and resources.
    Status,
    Receivers,
    /// The ledger of a zone that leaves its notifications to the global control plane.
    Zone(String),
}

impl FindingSource {
    /// Whether a finding of this source comes from a zone, and is not about the limits of the global control plane.
    pub(crate) fn has_copied(&self, finding: &RecordedFinding) -> bool {
        matches!(self, Self::Zone(zone) if *zone == finding.zone)
    }
}

/// An incident whose end one receiver has not been told yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Announcement {
    /// The fingerprint of the receiver.
    pub(crate) receiver: u64,
    pub(crate) incident: String,
    /// Findings that started before this time belong to an earlier incident with the same ID.
    pub(crate) start: Timestamp,
    /// Whether the receiver knows the start.
    pub(crate) is_delivered: bool,
}

/// The calls to a port before a finding. Without them, an outage would become the normal state after an hour or
/// a restart.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PortBaselines {
    port: ReportedPort,
    series: Vec<(SeriesSubject, Timeline)>,
}

impl PortBaselines {
    pub(crate) fn new(port: ReportedPort, series: &[(SeriesSubject, Timeline)]) -> Self {
        let mut baselines = Self { port, series: Vec::new() };
        baselines.add(series);
        baselines
    }

    pub(crate) fn add(&mut self, series: &[(SeriesSubject, Timeline)]) {
        self.series.extend(series.iter().take(BASELINES_MAX.saturating_sub(self.series.len())).cloned());
    }
}

impl Ledger {
    /// The open findings that this control plane has found itself.
    pub fn list_open(&self) -> impl Iterator<Item = &RecordedFinding> {
        self.open.iter().filter(|open| !open.source.has_copied(&open.finding)).map(|open| &open.finding)
    }

    /// The ended findings that the control plane of this zone has found itself. `zone` is empty for a global one.
    pub fn list_ended<'a>(&'a self, zone: &'a str) -> impl Iterator<Item = &'a RecordedFinding> {
        self.ended.iter().filter(move |finding| !zone.is_empty() || finding.zone.is_empty())
    }

    /// The open and the ended findings, including copies of those of zones.
    pub(crate) fn list_all(&self) -> impl Iterator<Item = &RecordedFinding> {
        self.open.iter().map(|open| &open.finding).chain(&self.ended)
    }

    /// Puts open findings first, and of those errors and root causes. Ended ones follow, newest first.
    pub fn sort_for_readers(findings: &mut [RecordedFinding]) {
        findings.sort_by_key(|it| {
            (it.end.is_some(), it.end.is_none().then(|| (it.severity, it.is_effect())), Reverse(it.start))
        });
    }

    /// Adds the baselines of open findings to the calls of their ports, and marks those as suspect. After an hour, the calls
    /// with a warning are the new normal state.
    pub fn attach_baselines(&self, ports: &mut [PortSnapshot], now: Timestamp) {
        let is_current = |finding: &RecordedFinding| {
            finding.severity == CheckSeverity::Error || now.as_second() - finding.start.as_second() < RETENTION_S.into()
        };
        let current = self.open.iter().filter(|open| is_current(&open.finding));
        // Of two baselines for one series, the older one is attached last and wins.
        for PortBaselines { port, series } in current.filter_map(|open| open.baselines.as_ref()).rev() {
            if let Some(snapshot) = ports.iter_mut().find(|it| *it.port == *port) {
                let reported =
                    series.iter().filter(|(subject, _)| snapshot.series.iter().any(|(own, _)| own == subject));
                snapshot.baselines.extend(Vec::from_iter(reported.cloned()));
                snapshot.is_suspect = true;
            }
        }
    }

    pub(crate) fn is_open(&self, id: &str) -> bool {
        self.open.iter().any(|open| open.finding.id == id)
    }

    /// Whether a finding may start. One mesh or zone, and the outside hosts that a proxy names, cannot displace the others.
    pub(crate) fn has_room(&self, source: &FindingSource, new: &RecordedFinding) -> bool {
        let is_outside = |finding: &RecordedFinding| finding.service.as_deref() == Some(PASSTHROUGH);
        let is_copy = matches!(source, FindingSource::Zone(_));
        let alike = Vec::from_iter(self.open.iter().filter(|open| open.finding.severity == new.severity));
        let of_group = alike.iter().filter(|open| {
            open.source == *source
                && (is_copy || (&open.finding.mesh, is_outside(&open.finding)) == (&new.mesh, is_outside(new)))
        });
        let group_max = if is_copy || is_outside(new) { OPEN_UNTRUSTED_MAX } else { OPEN_MAX };
        let count = of_group.count();
        count < OPEN_RESERVED || (count < group_max && alike.len() < OPEN_MAX)
    }

    /// Opens a finding. It joins the incident of an open finding about its root cause, or of one about its own service that began with it.
    pub(crate) fn start(&mut self, mut new: OpenFinding) {
        let own_service = new.finding.service.as_ref().filter(|service| *service != PASSTHROUGH);
        let service = new.finding.root_cause.as_ref().or(own_service);
        let distance_s = |open: &&RecordedFinding| (open.start.as_second() - new.finding.start.as_second()).abs();
        let related = self.open.iter().map(|open| &open.finding).filter(|open| {
            (&open.zone, &open.mesh) == (&new.finding.zone, &new.finding.mesh)
                && open.severity <= new.finding.severity
                && service.is_some()
                && open.service.as_ref() == service
                && (new.finding.root_cause.is_some() || distance_s(open) <= TOGETHER_S)
        });
        let root = related.min_by_key(distance_s);
        if let Some(root) = root.filter(|_| !matches!(new.source, FindingSource::Zone(_))) {
            new.finding.incident.clone_from(&root.incident);
        }
        self.open.push(new);
    }

    pub(crate) fn end(&mut self, id: &str, time: Timestamp) {
        let ended = self.open.extract_if(.., |open| open.finding.id == id);
        self.ended
            .extend(ended.map(|open| RecordedFinding { end: Some(time.max(open.finding.start)), ..open.finding }));
    }

    /// Drops the oldest ended findings until it is within its limits, and if that is not enough the baselines.
    pub(crate) fn shrink(&mut self) {
        for severity in [CheckSeverity::Warning, CheckSeverity::Error] {
            let excess = self.ended.iter().filter(|it| it.severity == severity).count().saturating_sub(ENDED_MAX);
            self.ended.extract_if(.., |it| it.severity == severity).take(excess).for_each(drop);
        }
        let mut bytes = measure_json(self);
        let last_end = self.ended.iter().filter_map(|it| it.end).max().unwrap_or_default();
        let is_old = |finding: &RecordedFinding| {
            finding.end.is_some_and(|end| last_end.as_second() - end.as_second() > ENDED_KEPT_S)
        };
        for severity in [CheckSeverity::Warning, CheckSeverity::Error] {
            self.ended.retain(|finding| {
                let is_dropped = bytes > BYTES_MAX && finding.severity == severity && is_old(finding);
                bytes -= if is_dropped { measure_json(finding) } else { 0 };
                !is_dropped
            });
        }
        if bytes > BYTES_MAX {
            self.open.iter_mut().for_each(|open| open.baselines = None);
        }
    }

    /// Applies the changes from `base` to this ledger to the one that another replica has stored in the meantime.
    #[must_use]
    pub(crate) fn rebase(&self, base: &Self, stored: &Self) -> Self {
        let mut merged = Self {
            open: rebase_items(&self.open, &base.open, &stored.open),
            ended: rebase_items(&self.ended, &base.ended, &stored.ended),
            announcements: rebase_items(&self.announcements, &base.announcements, &stored.announcements),
        };
        // Both replicas may have started, ended or announced the same problem.
        let mut ended = BTreeSet::new();
        merged.ended.retain(|finding| ended.insert((finding.id.clone(), finding.start)));
        let mut open = BTreeSet::new();
        merged.open.retain(|it| open.insert(it.finding.id.clone()));
        let mut announced = BTreeSet::new();
        merged.announcements.sort_by_key(|it| !it.is_delivered);
        merged.announcements.retain(|it| announced.insert((it.receiver, it.incident.clone())));
        merged
    }
}

fn rebase_items<T: Clone + PartialEq>(own: &[T], base: &[T], stored: &[T]) -> Vec<T> {
    let kept = stored.iter().filter(|item| own.contains(item) || !base.contains(item));
    let added = own.iter().filter(|item| !base.contains(item) && !stored.contains(item));
    kept.chain(added).cloned().collect()
}

fn measure_json(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |json| json.len())
}
