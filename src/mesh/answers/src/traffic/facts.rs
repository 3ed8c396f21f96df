//! Combines the answers of zones. A zone speaks only for its own callers and instances.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::registry::MESH_SERVICE;
use model::{Kri, Timestamp};
use traffic::{CallTally, CalledPort, PortSnapshot, RecordedFailure, SeriesSubject, Timeline, window_start};

use super::directory::MeshDirectory;

/// How far apart the two ends of a connection may report it.
const REPORT_SKEW_S: u32 = 10;

/// The present, by the clock of the table and by the system clock.
#[derive(Clone, Copy, Debug)]
pub struct TrafficClock {
    pub now: u32,
    pub system: Timestamp,
}

impl TrafficClock {
    /// Converts a time of the table.
    pub fn to_timestamp(self, time: u32) -> Timestamp {
        let now = Timestamp::from_second(self.system.as_second()).unwrap_or(self.system);
        now.checked_sub(Duration::from_secs(self.now.saturating_sub(time).into())).unwrap_or(now)
    }

    /// The start of a window that ends now.
    pub fn start_of(self, window_s: u32) -> u32 {
        window_start(self.now, window_s)
    }
}

/// A series, and the zone of the proxies that reported it.
#[derive(Debug)]
pub(super) struct ZoneSeries {
    pub(super) zone: Arc<str>,
    pub(super) subject: SeriesSubject,
    pub(super) timeline: Timeline,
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
    pub(super) clock: TrafficClock,
    pub(super) ports: BTreeMap<Arc<CalledPort>, PortFacts>,
}

impl<'a> TrafficFacts<'a> {
    /// `reported` has each port at most once for each zone.
    pub fn new(directory: &'a MeshDirectory, clock: TrafficClock, reported: Vec<(Arc<str>, PortSnapshot)>) -> Self {
        let mut ports = BTreeMap::<_, PortFacts>::new();
        for (zone, mut snapshot) in reported {
            let is_foreign = |kri: Kri| kri.kind == MESH_SERVICE && !kri.zone.is_empty() && kri.zone != zone;
            if directory.zone.is_none() && Kri::parse(&snapshot.port.service).is_some_and(is_foreign) {
                snapshot.series.retain(|(it, _)| !matches!(it, SeriesSubject::Received | SeriesSubject::Instance(_)));
                snapshot.failures.retain(|failure| failure.caller.is_some());
            }
            let PortFacts { series, failures } = ports.entry(snapshot.port).or_default();
            let in_zone = |(subject, timeline)| ZoneSeries { zone: Arc::clone(&zone), subject, timeline };
            series.extend(snapshot.series.into_iter().map(in_zone));
            let sanitize =
                |it: RecordedFailure| (Arc::clone(&zone), RecordedFailure { sample: it.sample.sanitize(), ..it });
            failures.extend(snapshot.failures.into_iter().map(sanitize));
            failures.sort_by_key(|(_, failure)| failure.time);
        }
        let mut facts = Self { directory, clock, ports };
        facts.attribute_refusals();
        facts
    }

    /// The ports of a service.
    pub(super) fn ports_of(&self, service: &str) -> impl Iterator<Item = (&CalledPort, &PortFacts)> + use<'_> {
        let first = CalledPort { service: service.to_owned(), section: "".into(), mesh: "".into() };
        let later = self.ports.range::<CalledPort, _>(&first..).map(|(port, facts)| (&**port, facts));
        later.take_while(move |(port, _)| port.service == first.service)
    }

    /// The ports at which the calls to this one arrive: itself, and those of its members.
    pub(super) fn list_serving(&self, port: &CalledPort) -> Vec<(&CalledPort, &PortFacts)> {
        let services = self.directory.list_members(&port.service).chain([port.service.clone()]);
        services.flat_map(|service| self.ports_of(&service)).filter(|(it, _)| it.section == port.section).collect()
    }

    /// The proxy of a server can refuse a TCP connection after the caller has counted it as open. So connections that ended
    /// without an answer count as failed, as far as the servers reported failures at that time.
    fn attribute_refusals(&mut self) {
        let collect_received = |port: &Arc<CalledPort>| {
            let series = self.list_serving(port).into_iter().flat_map(|(_, facts)| &facts.series);
            let buckets = series.filter(|it| it.subject == SeriesSubject::Received).flat_map(|it| &it.timeline.0);
            Timeline::regroup(buckets.filter(|it| it.tally.requests == 0 && !it.tally.failures.is_empty()), |it| it)
        };
        let received: Vec<_> = self.ports.keys().map(collect_received).collect();
        for (facts, refused) in self.ports.values_mut().zip(received) {
            let buckets = facts.series.iter_mut().flat_map(|series| &mut series.timeline.0);
            for bucket in buckets.filter(|bucket| bucket.tally.unanswered > 0) {
                // Old buckets are up to five minutes long.
                let end =
                    bucket.start.saturating_add(traffic::bucket_length_s(self.clock.now, bucket.start) + REPORT_SKEW_S);
                let near =
                    refused.since(bucket.start.saturating_sub(REPORT_SKEW_S)).iter().take_while(|it| it.start < end);
                let near = CallTally::sum(near.map(|it| &it.tally));
                if let Some(cause) = near.main_cause(|_| true) {
                    bucket.tally.add_failures(cause, bucket.tally.unanswered.min(near.failed(|_| true) as u64));
                }
            }
        }
    }
}
