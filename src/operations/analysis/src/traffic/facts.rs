//! Combines the answers of zones. A zone speaks only for its own callers and instances.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_types::TrafficProblem;
use call_stats::{
    CURRENT_S, CallTally, FailureCause, PortSnapshot, REPORT_INTERVAL_MAX_S, RecordedFailure, ReportedPort,
    SeriesSubject, Timeline, TrafficThresholds, UnixSeconds, bucket_length_s, window_start,
};
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_GATEWAY, MESH_SERVICE};
use model::{Kri, Timestamp};

use super::directory::MeshDirectory;

/// The present, by the clock of the table and by the system clock.
#[derive(Clone, Copy, Debug)]
pub struct TrafficClock {
    pub now: UnixSeconds,
    pub system: Timestamp,
}

impl TrafficClock {
    /// Converts a time of the table.
    pub fn to_timestamp(self, time: UnixSeconds) -> Timestamp {
        let now = Timestamp::from_second(self.system.as_second()).unwrap_or(self.system);
        now.checked_sub(Duration::from_secs(self.now.saturating_sub(time).into())).unwrap_or(now)
    }

    /// Converts a time of the system clock.
    pub fn to_table_time(self, time: Timestamp) -> UnixSeconds {
        let age_s = self.system.as_second() - time.as_second();
        UnixSeconds::try_from(i64::from(self.now) - age_s).unwrap_or_default()
    }

    /// The start of a window that ends now.
    pub fn start_of(self, window_s: u32) -> UnixSeconds {
        window_start(self.now, window_s)
    }
}

/// A series, and the zone of the proxies that reported it.
#[derive(Debug)]
pub(super) struct ZoneSeries {
    pub(super) zone: Arc<str>,
    pub(super) subject: SeriesSubject,
    pub(super) timeline: Timeline,
    /// The calls of the series before an open finding began.
    baseline: Option<Timeline>,
}

impl ZoneSeries {
    /// The timeline for finding symptoms. The baseline replaces earlier calls that have expired or were lost in a restart.
    pub(super) fn with_baseline(&self) -> Cow<'_, Timeline> {
        self.baseline.as_ref().map_or(Cow::Borrowed(&self.timeline), |past| Cow::Owned(self.timeline.with_past(past)))
    }
}

#[derive(Debug, Default)]
pub(super) struct PortFacts {
    pub(super) series: Vec<ZoneSeries>,
    /// With their zones, oldest first.
    pub(super) failures: Vec<(Arc<str>, RecordedFailure)>,
}

/// The reported calls to some services of a mesh.
#[derive(Debug)]
pub struct TrafficFacts<'a> {
    pub(super) directory: &'a MeshDirectory,
    pub(super) thresholds: TrafficThresholds,
    pub(super) clock: TrafficClock,
    pub(super) ports: BTreeMap<Arc<ReportedPort>, PortFacts>,
    /// The problems of the mesh, from which summaries take their severities.
    pub(super) known_problems: &'a [TrafficProblem],
}

impl<'a> TrafficFacts<'a> {
    /// `reported` has each port at most once for each zone.
    pub fn new(
        directory: &'a MeshDirectory,
        thresholds: TrafficThresholds,
        clock: TrafficClock,
        reported: Vec<(Arc<str>, PortSnapshot)>,
    ) -> Self {
        let mut ports = BTreeMap::<_, PortFacts>::new();
        for (zone, mut snapshot) in reported {
            if directory.zone.is_none() {
                keep_own(&zone, &mut snapshot);
            }
            let PortFacts { series, failures } = ports.entry(snapshot.port).or_default();
            let mut baselines = BTreeMap::from_iter(snapshot.baselines);
            let in_zone = |(subject, timeline)| {
                let baseline = baselines.remove(&subject);
                ZoneSeries { zone: Arc::clone(&zone), subject, timeline, baseline }
            };
            series.extend(snapshot.series.into_iter().map(in_zone));
            let sanitize =
                |it: RecordedFailure| (Arc::clone(&zone), RecordedFailure { sample: it.sample.sanitize(), ..it });
            failures.extend(snapshot.failures.into_iter().map(sanitize));
            failures.sort_by_key(|(_, failure)| failure.time);
        }
        let mut facts = Self { directory, thresholds, clock, ports, known_problems: &[] };
        facts.attribute_refusals();
        facts
    }

    /// Gives the rows of summaries the severities of these problems.
    #[must_use]
    pub fn with_problems(self, known_problems: &'a [TrafficProblem]) -> Self {
        Self { known_problems, ..self }
    }

    /// The calls of a series in the last minute.
    pub(super) fn sum_current(&self, series: &ZoneSeries) -> CallTally {
        series.timeline.sum_since(self.clock.start_of(CURRENT_S))
    }

    /// The ports of a service.
    pub(super) fn ports_of(&self, service: &str) -> impl Iterator<Item = (&ReportedPort, &PortFacts)> + use<'_> {
        let first = ReportedPort { service: service.to_owned(), section: "".into(), mesh: "".into() };
        let later = self.ports.range::<ReportedPort, _>(&first..).map(|(port, facts)| (&**port, facts));
        later.take_while(move |(port, _)| port.service == first.service)
    }

    /// The ports at which the calls to this one arrive: itself, and those of its members.
    pub(super) fn list_serving(&self, port: &ReportedPort) -> Vec<(&ReportedPort, &PortFacts)> {
        self.directory
            .with_members(&port.service)
            .flat_map(|service| self.ports_of(service))
            .filter(|(it, _)| {
                *it.section == *self.directory.find_section(&it.service, &port.section).unwrap_or(&port.section)
            })
            .collect()
    }

    /// The proxy of a server can refuse a TCP connection after the caller has counted it as open. So connections that ended
    /// without an answer count as failed, as far as the servers reported failures at that time.
    fn attribute_refusals(&mut self) {
        let collect_received = |port: &Arc<ReportedPort>| {
            let series = self.list_serving(port).into_iter().flat_map(|(_, facts)| &facts.series);
            let buckets = series.filter(|it| it.subject == SeriesSubject::Received).flat_map(|it| &it.timeline.0);
            Timeline::regroup(buckets.filter(|it| it.tally.requests == 0 && !it.tally.failures.is_empty()), |it| it)
        };
        let received: Vec<_> = self.ports.keys().map(collect_received).collect();
        for (facts, refused) in self.ports.values_mut().zip(received) {
            for series in facts.series.iter_mut().filter(|_| !refused.0.is_empty()) {
                blame_refusals(&mut series.timeline, &refused, self.clock.now);
            }
        }
    }
}

fn blame_refusals(timeline: &mut Timeline, refused: &Timeline, now: UnixSeconds) {
    // Scanners fail TLS handshakes all the time.
    let is_meant = |cause| cause != FailureCause::Tls;
    let mut blamed = Vec::new();
    let mut others = CallTally::default();
    for bucket in &mut timeline.0 {
        // The two ends of a connection report it at different times.
        let end = bucket.start.saturating_add(bucket_length_s(now, bucket.start) + REPORT_INTERVAL_MAX_S);
        let near =
            refused.since(bucket.start.saturating_sub(REPORT_INTERVAL_MAX_S)).iter().take_while(|it| it.start < end);
        let near = CallTally::sum(near.map(|it| &it.tally));
        match near.main_cause(is_meant) {
            Some(cause) => blamed.push((&mut bucket.tally, cause, near.failed(is_meant) as u64)),
            None => others.add(&bucket.tally),
        }
    }
    // A client that only writes never gets an answer.
    if others.unanswered <= others.connections / 2 {
        for (tally, cause, refusals) in blamed {
            let count = tally.unanswered.min(refusals);
            tally.unanswered -= count;
            tally.add_failures(cause, count);
        }
    }
}

/// Removes what a zone claims about the instances and workloads of others.
fn keep_own(zone: &str, PortSnapshot { port, series, failures, .. }: &mut PortSnapshot) {
    let can_serve = |service: &String| {
        let kri = Kri::parse(service);
        kri.is_some_and(|it| {
            it.kind == MESH_EXTERNAL_SERVICE
                || ([MESH_SERVICE, MESH_GATEWAY].contains(&it.kind) && ["", zone].contains(&&*it.zone))
        })
    };
    let is_served = can_serve(&port.service);
    failures.retain(|failure| is_served || failure.caller.is_some());
    series.retain(|(subject, _)| match subject {
        SeriesSubject::Received | SeriesSubject::Instance(_) | SeriesSubject::Route(_) => is_served,
        _ => subject.workload().is_none_or(|caller| caller.services.iter().all(can_serve)),
    });
}
