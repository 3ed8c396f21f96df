//! Reads a part of the table, and adds up the parts of several replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, MutexGuard};

use serde::{Deserialize, Serialize};

use super::port::PortSeries;
use super::storage::{TrafficGap, TrafficTable, lock};
use crate::report::ProxyNotice;
use crate::series::{RecordedFailure, ReportedPort, SeriesSubject};
use crate::symptoms::stops::may_have_stopped;
use crate::symptoms::{CURRENT_S, LOOK_BACK_S, TrafficThresholds};
use crate::timeline::{RETENTION_S, STEPS_S, Timeline, UnixSeconds, bucket_length_s, window_start};

/// When an answer has about this many bytes, it gets only totals and series with current failures; at twice as many, only totals.
const ANSWER_BYTES: usize = 5 << 20;
/// About the size of the name of a series.
const SUBJECT_BYTES: usize = 150;
const EXAMPLES_MAX: usize = 3;

/// What a replica or a zone is asked for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TrafficQuery {
    /// `None` for all.
    pub mesh: Option<String>,
    /// Identifiers of services; `None` for all.
    pub services: Option<BTreeSet<String>>,
    pub series: SeriesFilter,
    /// The clock of the one who asks. The times of the answer refer to it.
    pub now: UnixSeconds,
    /// For [`SeriesFilter::Suspects`], the times of recent changes. Calls that stop with one of them are a symptom.
    #[serde(default)]
    pub changes: Vec<UnixSeconds>,
    /// Always true. It is sent because the previous release omits [`SeriesSubject::Route`] without it.
    #[serde(default, rename = "withRoutes")]
    pub with_routes: bool,
    /// How far [`SeriesFilter::History`] goes back. Tables have only the last hour, and the archive adds the rest.
    #[serde(default = "default_history_s")]
    pub history_s: u32,
}

fn default_history_s() -> u32 {
    RETENTION_S
}

/// Which series of those services are wanted.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum SeriesFilter {
    /// The totals, and optionally the callers, each as one bucket for the window.
    Sums { window_s: u32, with_callers: bool },
    /// The calls that each instance has received, as one bucket for the window.
    Instances { window_s: u32 },
    /// The totals over time.
    History,
    /// All series and samples. With `with_outgoing`, also the calls that the services make, and those that routes lead away
    /// from them.
    Details { with_outgoing: bool },
    /// The totals of the last minute, and whether any series has a symptom.
    Suspects(TrafficThresholds),
}

/// The answer to a [`TrafficQuery`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficSnapshot {
    pub ports: Vec<PortSnapshot>,
    pub coverage: MeshCoverage,
    /// When each gap last occurred.
    pub gaps: BTreeMap<TrafficGap, UnixSeconds>,
    /// The proxies whose streams broke while they had calls. Only for [`SeriesFilter::Suspects`].
    pub lost: Vec<ProxyEvent>,
    /// The proxies that were short of memory. Only for [`SeriesFilter::Suspects`].
    #[serde(default)]
    pub overloaded: Vec<ProxyEvent>,
    /// The proxies whose permissive ports have dropped data. Only for [`SeriesFilter::Suspects`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropping: Vec<DroppedData>,
    /// The problems that proxies have reported. Only for [`SeriesFilter::Suspects`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<(ProxyEvent, ProxyNotice)>,
    /// The table that has answered.
    table: u32,
    /// Tables with earlier calls of its proxies, and until when.
    previous_tables: Vec<(u32, UnixSeconds)>,
}

/// The last loss of data at a permissive port of a proxy.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DroppedData {
    pub proxy: ProxyEvent,
    pub port: u32,
    pub client: IpAddr,
}

/// A proxy, and when something last happened to it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProxyEvent {
    pub mesh: Arc<str>,
    pub name: Arc<str>,
    pub time: UnixSeconds,
}

/// The selected series of a port.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PortSnapshot {
    pub port: Arc<ReportedPort>,
    pub series: Vec<(SeriesSubject, Timeline)>,
    pub failures: Vec<RecordedFailure>,
    pub is_suspect: bool,
    /// For the series of open findings, the result of [`crate::Episode::to_baseline`]. They come from the store, not from a table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub baselines: Vec<(SeriesSubject, Timeline)>,
}

impl PortSnapshot {
    /// A port without calls.
    pub fn new(port: Arc<ReportedPort>) -> Self {
        Self { port, series: Vec::new(), failures: Vec::new(), is_suspect: false, baselines: Vec::new() }
    }
}

/// The connected proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeshCoverage {
    pub reporting: usize,
    /// Those that cannot report.
    pub unsupported: usize,
    /// The names of a few of them.
    pub examples: Vec<Arc<str>>,
}

impl MeshCoverage {
    pub fn add(&mut self, other: &Self) {
        self.reporting = self.reporting.saturating_add(other.reporting);
        self.unsupported = self.unsupported.saturating_add(other.unsupported);
        self.examples.extend(other.examples.iter().take(EXAMPLES_MAX.saturating_sub(self.examples.len())).cloned());
    }
}

impl TrafficQuery {
    /// A query about all services of all meshes.
    pub fn new(series: SeriesFilter, now: UnixSeconds) -> Self {
        Self { mesh: None, services: None, series, now, changes: Vec::new(), with_routes: true, history_s: RETENTION_S }
    }

    pub(super) fn has_mesh(&self, mesh: &str) -> bool {
        self.mesh.as_ref().is_none_or(|wanted| wanted == mesh)
    }

    pub(super) fn has_service(&self, service: &String) -> bool {
        self.services.as_ref().is_none_or(|wanted| wanted.contains(service))
    }

    fn has_series(&self, has_port: bool, subject: &SeriesSubject) -> bool {
        use SeriesFilter::{Details, Sums};
        match (self.series, subject) {
            (_, SeriesSubject::StagedCaller(..)) => false,
            (Details { with_outgoing: true }, SeriesSubject::Caller(workload, _))
                if workload.services.iter().any(|service| self.has_service(service)) =>
            {
                true
            }
            (
                Details { with_outgoing: true } | Sums { with_callers: true, .. },
                SeriesSubject::Caller(_, routed_from),
            ) => has_port || routed_from.as_ref().is_some_and(|called| self.has_service(&called.service)),
            (Details { .. }, _) | (SeriesFilter::Instances { .. }, SeriesSubject::Instance(_)) => has_port,
            _ => has_port && subject.is_total(),
        }
    }
}

/// One query on one table.
struct Reader<'a> {
    query: &'a TrafficQuery,
    now: UnixSeconds,
    bytes: usize,
    is_truncated: bool,
}

impl Reader<'_> {
    /// Converts a time of this table to the clock of the query, by whole buckets.
    fn shift(&self, time: UnixSeconds) -> UnixSeconds {
        let skew = i64::from(self.query.now) - i64::from(self.now);
        u32::try_from(i64::from(time) + skew - skew % i64::from(STEPS_S[0])).unwrap_or_default()
    }

    fn read_port(&mut self, port: Arc<ReportedPort>, stored: MutexGuard<'_, PortSeries>) -> PortSnapshot {
        let query = self.query;
        let now = self.now;
        let current = window_start(self.now, CURRENT_S);
        let window_s = match query.series {
            SeriesFilter::Sums { window_s, .. } | SeriesFilter::Instances { window_s } => Some(window_s),
            SeriesFilter::Suspects(_) => Some(CURRENT_S),
            SeriesFilter::History | SeriesFilter::Details { .. } => None,
        };
        let has_port = query.has_service(&port.service);
        let start = window_start(now, window_s.unwrap_or(query.history_s.min(RETENTION_S)));
        let mut snapshot = PortSnapshot::new(port);
        // Whether the TCP connections of a caller were refused is known only to the servers.
        let has_any = stored.series.keys().any(|subject| query.has_series(has_port, subject));
        for (subject, timeline) in stored.series.iter().filter(|_| has_any) {
            if !(query.has_series(has_port, subject) || *subject == SeriesSubject::Received)
                || timeline.last_report() < start
            {
                continue;
            }
            if !subject.is_total() && self.bytes > ANSWER_BYTES << usize::from(timeline.last_failure >= current) {
                self.is_truncated = true;
                continue;
            }
            // The window of the one who asks may begin one bucket earlier.
            let margin_s = window_s.map_or(0, |_| bucket_length_s(now, start));
            let mut timeline = timeline.read_since(start.saturating_sub(margin_s));
            timeline.0.iter_mut().for_each(|bucket| bucket.start = self.shift(bucket.start));
            if let Some(start) = window_s.map(|length| window_start(query.now, length)) {
                timeline = Timeline::regroup(timeline.since(start), |_| start);
            }
            self.bytes += SUBJECT_BYTES + timeline.pack().len();
            snapshot.series.push((subject.clone(), timeline));
        }
        match query.series {
            SeriesFilter::Details { .. } if has_port => {
                let shifted = |it: &RecordedFailure| RecordedFailure { time: self.shift(it.time), ..it.clone() };
                snapshot.failures = stored.failures.iter().map(shifted).collect();
            }
            SeriesFilter::Suspects(thresholds) => {
                snapshot.is_suspect = self.has_stopped_caller(&stored) || has_symptom(stored, &thresholds, now);
            }
            _ => {}
        }
        snapshot
    }

    /// The calls of one workload may be steady only in the sum of all replicas, so that is not checked here.
    fn has_stopped_caller(&self, stored: &PortSeries) -> bool {
        let TrafficQuery { changes, now, .. } = self.query;
        let mut callers = stored.series.iter().filter(|(subject, _)| matches!(subject, SeriesSubject::Caller(..)));
        !changes.is_empty() && callers.any(|(_, it)| may_have_stopped(self.shift(it.last_report()), changes, *now))
    }
}

/// Unpacks only the series that may have a symptom, and the instances that they are compared with.
fn has_symptom(stored: MutexGuard<'_, PortSeries>, thresholds: &TrafficThresholds, now: UnixSeconds) -> bool {
    let [current, recent, oldest] = [CURRENT_S, LOOK_BACK_S, RETENTION_S].map(|length| window_start(now, length));
    let active = stored.series.iter().filter(|(_, timeline)| timeline.last_report() >= current);
    let (mut wanted, healthy): (Vec<_>, Vec<_>) =
        active.partition(|(_, timeline)| timeline.has_recent_sum(recent, |sum| thresholds.may_have_symptom(sum)));
    let is_instance = |(subject, _): &(&SeriesSubject, _)| matches!(subject, SeriesSubject::Instance(_));
    if wanted.iter().any(is_instance) {
        wanted.extend(healthy.into_iter().filter(is_instance));
    }
    let series = Vec::from_iter(wanted.into_iter().map(|(subject, it)| (subject.clone(), it.read_since(oldest))));
    drop(stored);
    !thresholds.find_symptoms(&Vec::from_iter(series.iter().map(|(subject, it)| (subject, it))), now).is_empty()
}

impl TrafficTable {
    /// With [`SeriesFilter::Suspects`] it reads the whole table, so call it on a blocking thread.
    pub fn query(&self, now: UnixSeconds, query: &TrafficQuery) -> TrafficSnapshot {
        let mut reader = Reader { query, now, bytes: 0, is_truncated: false };
        let ports = self.list_ports().into_iter().filter(|it| query.has_mesh(&it.port.mesh));
        let ports = ports.map(|it| reader.read_port(Arc::clone(&it.port), self.lock_series(&it)));
        let ports = ports.filter(|port| port.is_suspect || !port.series.is_empty()).collect();
        let mut snapshot = TrafficSnapshot { ports, table: self.id, ..TrafficSnapshot::default() };
        snapshot.gaps.extend(reader.is_truncated.then_some((TrafficGap::Truncated, query.now)));
        for (mesh_name, mesh) in lock(&self.meshes).iter().filter(|(name, _)| query.has_mesh(name)) {
            let examples: Vec<_> =
                mesh.proxies.iter().filter(|(_, proxy)| !proxy.reports).map(|(name, _)| Arc::clone(name)).collect();
            let unsupported = examples.len();
            snapshot.coverage.add(&MeshCoverage { reporting: mesh.proxies.len() - unsupported, unsupported, examples });
            if matches!(query.series, SeriesFilter::Suspects(_)) {
                let describe = |(name, time): (&Arc<str>, &UnixSeconds)| ProxyEvent {
                    mesh: Arc::clone(mesh_name),
                    name: Arc::clone(name),
                    time: reader.shift(*time),
                };
                snapshot.lost.extend(mesh.lost.iter().map(describe));
                snapshot.overloaded.extend(mesh.overloaded.iter().map(describe));
                for (name, own) in &mesh.notices {
                    snapshot.notices.extend(own.iter().map(|(time, notice)| (describe((name, time)), notice.clone())));
                }
                snapshot.dropping.extend(mesh.dropping.iter().map(|(name, (time, port, client))| DroppedData {
                    proxy: describe((name, time)),
                    port: *port,
                    client: *client,
                }));
            }
            mesh.gaps.iter().for_each(|(gap, time)| snapshot.add_gap(*gap, reader.shift(*time)));
            snapshot.previous_tables.extend(mesh.previous_tables.iter().map(|(id, time)| (*id, reader.shift(*time))));
        }
        snapshot
    }
}

impl TrafficSnapshot {
    /// The answer of a zone, from those of its replicas.
    pub fn merge(replicas: Vec<Self>) -> Self {
        let tables: BTreeSet<_> = replicas.iter().map(|replica| replica.table).collect();
        let mut all = Self::default();
        let mut ports = BTreeMap::<_, (BTreeMap<_, Timeline>, Vec<_>, bool)>::new();
        for replica in replicas {
            all.coverage.add(&replica.coverage);
            all.lost.extend(replica.lost);
            all.overloaded.extend(replica.overloaded);
            all.dropping.extend(replica.dropping);
            all.notices.extend(replica.notices);
            let gone = replica.previous_tables.into_iter().filter(|(id, _)| !tables.contains(id));
            gone.map(|(_, time)| (TrafficGap::Restart, time))
                .chain(replica.gaps)
                .for_each(|(gap, time)| all.add_gap(gap, time));
            for part in replica.ports {
                let (series, failures, is_suspect) = ports.entry(part.port).or_default();
                for (subject, timeline) in part.series {
                    let merge =
                        |known: &mut Timeline| *known = Timeline::regroup(known.0.iter().chain(&timeline.0), |it| it);
                    series.entry(subject).and_modify(merge).or_insert(timeline);
                }
                failures.extend(part.failures);
                *is_suspect |= part.is_suspect;
            }
        }
        all.ports.extend(ports.into_iter().map(|(port, (series, failures, is_suspect))| PortSnapshot {
            series: series.into_iter().collect(),
            failures,
            is_suspect,
            ..PortSnapshot::new(port)
        }));
        all
    }

    fn add_gap(&mut self, gap: TrafficGap, time: UnixSeconds) {
        self.gaps.entry(gap).and_modify(|known| *known = time.max(*known)).or_insert(time);
    }
}
