//! Adds reports to the table, and bounds its size.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use crate::report::{ReportRequest, TargetCalls};
use crate::series::{CallingWorkload, RecordedFailure, ReportedPort, SeriesSubject};
use crate::tally::CallTally;
use crate::timeline::{RETENTION_S, STEPS_S, StoredTimeline, window_start};

/// The samples of a port. The newest one of each caller and cause goes last.
const FAILURES_MAX: usize = 40;
/// How long a series of [`SeriesSubject::FailingCaller`] outlives its last failure.
const FAILING_CALLER_S: u32 = 60;
/// A lost proxy may have been replaced, so it is named only for this long.
const LOST_PROXY_S: u32 = 900;
/// The interval of reports is one second, and grows so that a replica gets about this many in a second.
const REPORTS_PER_SECOND: usize = 200;
const INTERVALS_S: [u32; 3] = [1, 5, 10];
/// An IPv6 address with its port is shorter.
const ADDRESS_LEN_MAX: usize = 64;
const PREVIOUS_TABLES_MAX: usize = 64;

/// Why calls are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TrafficGap {
    /// A replica has started or is gone.
    Restart,
    /// A proxy had no control plane.
    Disconnected,
    /// The table had no room for a series.
    TableFull,
    /// The answer had no room for a series.
    Truncated,
}

/// The sender of a report, from its Dataplane.
#[derive(Clone, Debug)]
pub struct ReportingProxy {
    pub name: Arc<str>,
    pub workload: Arc<CallingWorkload>,
}

/// What that proxy is in the calls to a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallRole {
    /// It made them; to this other port, if a route has led them here.
    Caller(Option<Arc<ReportedPort>>),
    /// It received them.
    Server,
}

/// The calls of the last hour that the proxies of one replica have reported. Each port has its own lock, so that a query
/// does not delay reports.
#[derive(Debug)]
pub struct TrafficTable {
    pub(super) id: u32,
    series_max: usize,
    series: AtomicUsize,
    ports: Mutex<BTreeMap<Arc<ReportedPort>, Arc<Mutex<PortSeries>>>>,
    pub(super) meshes: Mutex<BTreeMap<Arc<str>, MeshState>>,
}

#[derive(Debug, Default)]
pub(super) struct PortSeries {
    pub(super) series: HashMap<SeriesSubject, Box<StoredTimeline>>,
    pub(super) failures: VecDeque<RecordedFailure>,
}

#[derive(Debug, Default)]
pub(super) struct MeshState {
    /// The connected proxies, and whether they report.
    pub(super) proxies: BTreeMap<Arc<str>, bool>,
    /// The proxies whose streams broke while they had calls, and when.
    pub(super) lost: BTreeMap<Arc<str>, u32>,
    /// When each gap last occurred.
    pub(super) gaps: BTreeMap<TrafficGap, u32>,
    /// The tables that proxies came from, and when.
    pub(super) previous_tables: BTreeMap<u32, u32>,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl TrafficTable {
    /// `id` is random. Beyond `series_max`, only the totals of ports are added.
    pub fn new(id: u32, series_max: usize) -> Self {
        Self { id, series_max, series: AtomicUsize::new(0), ports: Mutex::default(), meshes: Mutex::default() }
    }

    /// Notes that a proxy has connected, and whether it reports.
    pub fn connect(&self, mesh: &Arc<str>, name: &Arc<str>, reports: bool) {
        self.edit_mesh(mesh, |mesh| (mesh.lost.remove(name), mesh.proxies.insert(Arc::clone(name), reports)));
    }

    pub fn disconnect(&self, mesh: &Arc<str>, name: &str) {
        self.edit_mesh(mesh, |mesh| mesh.proxies.remove(name));
    }

    /// Notes that a busy proxy has disconnected without being stopped.
    pub fn add_lost(&self, now: u32, mesh: &Arc<str>, name: &Arc<str>) {
        self.edit_mesh(mesh, |mesh| mesh.lost.insert(Arc::clone(name), now));
    }

    pub fn add_gap(&self, now: u32, mesh: &Arc<str>, gap: TrafficGap) {
        self.edit_mesh(mesh, |mesh| mesh.gaps.insert(gap, now));
    }

    /// Notes that the earlier calls of a proxy are in another table.
    pub fn add_previous_table(&self, now: u32, mesh: &Arc<str>, id: u32) {
        self.edit_mesh(mesh, |mesh| {
            if mesh.previous_tables.len() < PREVIOUS_TABLES_MAX {
                mesh.previous_tables.insert(id, now)
            } else {
                mesh.gaps.insert(TrafficGap::Restart, now)
            }
        });
    }

    fn edit_mesh<T>(&self, mesh: &Arc<str>, edit: impl FnOnce(&mut MeshState) -> T) {
        edit(lock(&self.meshes).entry(Arc::clone(mesh)).or_default());
    }

    /// How proxies should report now.
    pub fn request(&self) -> ReportRequest {
        let proxies: usize = lock(&self.meshes).values().map(|mesh| mesh.proxies.len()).sum();
        let [shorter @ .., longest] = INTERVALS_S;
        let enough = shorter.into_iter().find(|interval| proxies <= *interval as usize * REPORTS_PER_SECOND);
        ReportRequest { interval_s: enough.unwrap_or(longest), table: self.id }
    }

    /// The number of series in use.
    pub fn series(&self) -> usize {
        self.series.load(Ordering::Relaxed)
    }

    /// Adds calls to a port. The caller has checked that the port exists, and that the proxy has this role.
    pub fn record(&self, now: u32, proxy: &ReportingProxy, port: ReportedPort, role: CallRole, calls: &TargetCalls) {
        let mesh = Arc::clone(&port.mesh);
        let stored = Arc::clone(lock(&self.ports).entry(Arc::new(port)).or_default());
        let mut stored = lock(&stored);
        for sample in calls.samples.iter().take(FAILURES_MAX) {
            let caller = (role != CallRole::Server).then(|| proxy.workload.name.clone());
            stored.add_failure(RecordedFailure {
                time: now,
                proxy: Arc::clone(&proxy.name),
                caller,
                sample: sample.sanitize(),
            });
        }
        let total = CallTally::sum(calls.peers.iter().map(|peer| &peer.tally));
        let subjects = match role {
            CallRole::Server => {
                [Some(SeriesSubject::Received), Some(SeriesSubject::Instance(Arc::clone(&proxy.name))), None]
            }
            CallRole::Caller(routed_from) => {
                let alone = SeriesSubject::FailingCaller(Arc::clone(&proxy.workload), Arc::clone(&proxy.name));
                let is_failing = 2.0 * total.failed(|_| true) > total.calls() || stored.series.contains_key(&alone);
                let workload = SeriesSubject::Caller(Arc::clone(&proxy.workload), routed_from);
                [Some(SeriesSubject::Sent), Some(workload), is_failing.then_some(alone)]
            }
        };
        let peers = calls.peers.iter().filter(|peer| (1..=ADDRESS_LEN_MAX).contains(&peer.address.len()));
        let peers = peers.map(|peer| (SeriesSubject::Endpoint(peer.address.clone()), &peer.tally));
        for (subject, tally) in subjects.into_iter().flatten().map(|subject| (subject, &total)).chain(peers) {
            // Charts show totals by the minute.
            let (is_total, [_, minute, longest]) = (subject.is_total(), STEPS_S);
            let timeline = match stored.series.entry(subject) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) if is_total || self.series() < self.series_max => {
                    self.series.fetch_add(1, Ordering::Relaxed);
                    new.insert(Box::default())
                }
                Entry::Vacant(_) => {
                    self.add_gap(now, &mesh, TrafficGap::TableFull);
                    continue;
                }
            };
            timeline.add(now, tally, if is_total { minute } else { longest });
        }
    }

    pub(super) fn list_ports(&self) -> Vec<(Arc<ReportedPort>, Arc<Mutex<PortSeries>>)> {
        lock(&self.ports).iter().map(|(port, series)| (Arc::clone(port), Arc::clone(series))).collect()
    }

    /// Frees what is older than an hour. Call it about once a minute. `is_online` tells by mesh and name whether a proxy is
    /// connected to any replica.
    pub fn expire(&self, now: u32, is_online: impl Fn(&str, &str) -> bool) {
        let oldest = window_start(now, RETENTION_S);
        for (_, port) in self.list_ports() {
            let PortSeries { series, failures } = &mut *lock(&port);
            let before = series.len();
            series.retain(|subject, timeline| match subject {
                SeriesSubject::FailingCaller(..) => timeline.last_failure >= window_start(now, FAILING_CALLER_S),
                _ => timeline.last_report() >= oldest,
            });
            self.series.fetch_sub(before - series.len(), Ordering::Relaxed);
            failures.retain(|failure| failure.time >= oldest);
        }
        lock(&self.ports).retain(|_, port| Arc::get_mut(port).is_none_or(|port| !lock(port).series.is_empty()));
        lock(&self.meshes).retain(|mesh, MeshState { proxies, lost, gaps, previous_tables }| {
            lost.retain(|name, time| now.saturating_sub(*time) < LOST_PROXY_S && !is_online(mesh, name));
            gaps.retain(|_, time| *time >= oldest);
            previous_tables.retain(|_, time| *time >= oldest);
            proxies.len() + lost.len() + gaps.len() + previous_tables.len() > 0
        });
    }
}

impl PortSeries {
    fn add_failure(&mut self, new: RecordedFailure) {
        if self.failures.len() >= FAILURES_MAX {
            let has_successor = |(index, old): (usize, &RecordedFailure)| {
                self.failures
                    .range(index + 1..)
                    .any(|it| it.sample.cause == old.sample.cause && it.caller == old.caller)
            };
            self.failures.remove(self.failures.iter().enumerate().position(has_successor).unwrap_or_default());
        }
        self.failures.push_back(new);
    }
}
