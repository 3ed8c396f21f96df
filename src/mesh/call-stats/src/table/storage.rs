//! The ports and proxies of each mesh, and the limit for the size of the table.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use super::port::StoredPort;
use crate::caller_history::CallerHistory;
use crate::counters::CallCounters;
use crate::report::{NoticeKind, ProxyNotice};
use crate::report::{REPORT_INTERVAL_MAX_S, ReportRequest};
use crate::series::{PASSTHROUGH, ReportedPort};
use crate::timeline::{RETENTION_S, UnixSeconds, window_start};

/// A lost proxy may have been replaced, so it is named only for this long.
const LOST_PROXY_S: u32 = 900;
/// Dropped data is named for this long, which covers the pauses of a periodic job.
const DROPPED_DATA_S: u32 = 900;
/// An overload counts for this long, so that repeated ones are a single finding.
const OVERLOAD_S: u32 = 120;
/// The interval of reports is one second, and grows so that a replica gets about this many in a second.
const REPORTS_PER_SECOND: usize = 200;
const INTERVALS_S: [u32; 4] = [1, 5, 10, REPORT_INTERVAL_MAX_S];
const PREVIOUS_TABLES_MAX: usize = 64;
/// The calls to further outside hosts of a mesh are counted together.
const HOSTS_MAX: usize = 1000;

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

/// The calls of the last hour that the proxies of one replica have reported.
#[derive(Debug)]
pub struct TrafficTable {
    pub(super) id: u32,
    series_max: usize,
    series: AtomicUsize,
    pub(super) meshes: Mutex<BTreeMap<Arc<str>, MeshState>>,
    callers: Mutex<CallerHistory>,
    counters: Mutex<CallCounters>,
}

#[derive(Debug, Default)]
pub(super) struct MeshState {
    /// By their identifiers.
    ports: HashMap<String, Arc<StoredPort>>,
    /// How many of them are outside hosts.
    hosts: usize,
    pub(super) proxies: BTreeMap<Arc<str>, ProxyStream>,
    /// When the last stream of each proxy ended, and whether that was announced.
    pub(super) ends: BTreeMap<Arc<str>, (UnixSeconds, bool)>,
    /// The proxies whose streams broke while they had calls, and when.
    pub(super) lost: BTreeMap<Arc<str>, UnixSeconds>,
    /// When each proxy was last short of memory.
    pub(super) overloaded: BTreeMap<Arc<str>, UnixSeconds>,
    /// When each proxy last dropped data, at which port, and of which client.
    pub(super) dropping: BTreeMap<Arc<str>, (UnixSeconds, u32, IpAddr)>,
    /// The problems that each proxy has reported, with the time of their last report.
    pub(super) notices: BTreeMap<Arc<str>, Vec<(UnixSeconds, ProxyNotice)>>,
    /// When each gap last occurred.
    pub(super) gaps: BTreeMap<TrafficGap, UnixSeconds>,
    /// The tables that proxies came from, and when.
    pub(super) previous_tables: BTreeMap<u32, UnixSeconds>,
}

#[derive(Debug)]
pub(super) struct ProxyStream {
    pub(super) reports: bool,
    /// Whether its Envoy is new, and has not only reconnected.
    pub(super) has_started: bool,
    /// When it last reported calls that it made.
    pub(super) last_sent: UnixSeconds,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl TrafficTable {
    /// `id` is random. Beyond `series_max`, only the totals of ports are added.
    pub fn new(id: u32, series_max: usize) -> Self {
        Self {
            id,
            series_max,
            series: AtomicUsize::new(0),
            meshes: Mutex::default(),
            callers: Mutex::default(),
            counters: Mutex::default(),
        }
    }

    /// The callers that the proxies of this replica have accepted recently. Earlier ones are in the store.
    pub fn lock_callers(&self) -> MutexGuard<'_, CallerHistory> {
        lock(&self.callers)
    }

    /// The calls since this replica has started.
    pub fn lock_counters(&self) -> MutexGuard<'_, CallCounters> {
        lock(&self.counters)
    }

    /// Notes that a proxy has connected, and whether it reports. It `has_started` unless it already had a configuration.
    pub fn connect(&self, mesh: &Arc<str>, name: &Arc<str>, reports: bool, has_started: bool) {
        let stream = ProxyStream { reports, has_started, last_sent: 0 };
        self.edit_mesh(mesh, |mesh| (mesh.lost.remove(name), mesh.proxies.insert(Arc::clone(name), stream)));
    }

    /// `is_announced` if the proxy was stopped, or the control plane has ended the stream.
    pub fn disconnect(&self, now: UnixSeconds, mesh: &Arc<str>, name: &Arc<str>, is_announced: bool) {
        self.edit_mesh(mesh, |mesh| {
            (mesh.proxies.remove(name), mesh.ends.insert(Arc::clone(name), (now, is_announced)))
        });
    }

    /// Notes that a proxy makes calls. The series only tell that of its workload.
    pub fn add_sender(&self, now: UnixSeconds, mesh: &Arc<str>, name: &str) {
        self.edit_mesh(mesh, |mesh| mesh.proxies.get_mut(name).map(|stream| stream.last_sent = now));
    }

    /// Notes that a busy proxy has disconnected without being stopped.
    pub fn add_lost(&self, now: UnixSeconds, mesh: &Arc<str>, name: &Arc<str>) {
        self.edit_mesh(mesh, |mesh| mesh.lost.insert(Arc::clone(name), now));
    }

    /// Notes that a proxy is short of memory.
    pub fn add_overloaded(&self, now: UnixSeconds, mesh: &Arc<str>, name: &Arc<str>) {
        self.edit_mesh(mesh, |mesh| mesh.overloaded.insert(Arc::clone(name), now));
    }

    /// Notes that a permissive port of a proxy has dropped the data of a client.
    pub fn add_dropped_data(&self, now: UnixSeconds, mesh: &Arc<str>, name: &Arc<str>, port: u32, client: IpAddr) {
        self.edit_mesh(mesh, |mesh| mesh.dropping.insert(Arc::clone(name), (now, port, client)));
    }

    /// Notes a problem that a proxy has reported. One of an unknown kind is ignored.
    pub fn add_notice(&self, now: UnixSeconds, mesh: &Arc<str>, name: &Arc<str>, notice: &ProxyNotice) {
        let Ok(kind) = NoticeKind::try_from(notice.kind) else { return };
        let notice = ProxyNotice::new(kind, &notice.subject, &notice.detail);
        self.edit_mesh(mesh, |mesh| {
            let own = mesh.notices.entry(Arc::clone(name)).or_default();
            own.retain(|(_, other)| !other.has_same_subject(&notice));
            own.extend((own.len() < ProxyNotice::COUNT_MAX).then_some((now, notice)));
        });
    }

    pub fn add_gap(&self, now: UnixSeconds, mesh: &Arc<str>, gap: TrafficGap) {
        self.edit_mesh(mesh, |mesh| mesh.gaps.insert(gap, now));
    }

    /// Notes that the earlier calls of a proxy are in another table.
    pub fn add_previous_table(&self, now: UnixSeconds, mesh: &Arc<str>, id: u32) {
        self.edit_mesh(mesh, |mesh| {
            if mesh.previous_tables.len() < PREVIOUS_TABLES_MAX {
                mesh.previous_tables.insert(id, now)
            } else {
                mesh.gaps.insert(TrafficGap::Restart, now)
            }
        });
    }

    fn edit_mesh<T>(&self, mesh: &Arc<str>, edit: impl FnOnce(&mut MeshState) -> T) -> T {
        edit(lock(&self.meshes).entry(Arc::clone(mesh)).or_default())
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

    /// Whether routes and outside hosts may get new series. They leave a quarter of the table to callers and instances.
    pub(super) fn has_spare_room(&self) -> bool {
        self.series() < self.series_max - self.series_max / 4
    }

    /// Counts a new series, or notes that the table is full.
    pub(super) fn reserve_series(&self, now: UnixSeconds, mesh: &Arc<str>, is_total: bool) -> bool {
        let has_room = is_total || self.series() < self.series_max;
        if has_room {
            self.series.fetch_add(1, Ordering::Relaxed);
        } else {
            self.add_gap(now, mesh, TrafficGap::TableFull);
        }
        has_room
    }

    /// The port with this identifier, if it had calls in the last hour.
    pub fn find_port(&self, mesh: &str, id: &str) -> Option<Arc<StoredPort>> {
        lock(&self.meshes).get(mesh)?.ports.get(id).cloned()
    }

    /// Finds or adds a port. The caller has checked that it exists.
    pub fn add_port(&self, port: ReportedPort) -> Arc<StoredPort> {
        let mesh = Arc::clone(&port.mesh);
        let id = [&*port.service, &port.section].concat();
        let create = || Arc::new(StoredPort { port: Arc::new(port), series: Mutex::default() });
        self.edit_mesh(&mesh, |mesh| Arc::clone(mesh.ports.entry(id).or_insert_with(create)))
    }

    /// Finds or adds the port for the passthrough's calls to a host. `host` comes from a proxy.
    pub fn add_outside_host(&self, mesh: &Arc<str>, host: &str) -> Arc<StoredPort> {
        if let Some(known) = self.find_port(mesh, &[PASSTHROUGH, host].concat()) {
            return known;
        }
        let reserve = |mesh: &mut MeshState| (mesh.hosts < HOSTS_MAX).then(|| mesh.hosts += 1).is_some();
        let has_room = crate::is_host_name(host) && self.has_spare_room() && self.edit_mesh(mesh, reserve);
        let section = if has_room { host } else { "" }.into();
        self.add_port(ReportedPort { service: PASSTHROUGH.to_owned(), section, mesh: Arc::clone(mesh) })
    }

    pub(super) fn list_ports(&self) -> Vec<Arc<StoredPort>> {
        lock(&self.meshes).values().flat_map(|mesh| mesh.ports.values().cloned()).collect()
    }

    /// Frees what is older than an hour. Call it about once a minute. `is_online` tells by mesh and name whether a proxy is
    /// connected to any replica.
    pub fn expire(&self, now: UnixSeconds, is_online: impl Fn(&str, &str) -> bool) {
        let oldest = window_start(now, RETENTION_S);
        self.lock_counters().expire(now);
        for port in self.list_ports() {
            self.series.fetch_sub(self.lock_series(&port).expire(now), Ordering::Relaxed);
        }
        lock(&self.meshes).retain(
            |mesh,
             MeshState {
                 ports,
                 hosts,
                 proxies,
                 ends,
                 lost,
                 overloaded,
                 dropping,
                 notices,
                 gaps,
                 previous_tables,
             }| {
                ports.retain(|_, port| Arc::get_mut(port).is_none_or(|unused| !lock(&unused.series).series.is_empty()));
                *hosts = ports.keys().filter(|id| id.starts_with(PASSTHROUGH)).count();
                lost.retain(|name, time| now.saturating_sub(*time) < LOST_PROXY_S && !is_online(mesh, name));
                overloaded.retain(|_, time| now.saturating_sub(*time) < OVERLOAD_S);
                dropping.retain(|_, (time, ..)| now.saturating_sub(*time) < DROPPED_DATA_S);
                notices.retain(|_, own| {
                    own.retain(|(time, notice)| now.saturating_sub(*time) < find_retention_s(notice.kind()));
                    !own.is_empty()
                });
                ends.retain(|_, (time, _)| now.saturating_sub(*time) < LOST_PROXY_S);
                gaps.retain(|_, time| *time >= oldest);
                previous_tables.retain(|_, time| *time >= oldest);
                ports.len()
                    + proxies.len()
                    + ends.len()
                    + lost.len()
                    + overloaded.len()
                    + dropping.len()
                    + notices.len()
                    + gaps.len()
                    + previous_tables.len()
                    > 0
            },
        );
    }
}

/// How long a notice counts. That covers the usual intervals of exports, and two of a proxy's looks at its health checks.
fn find_retention_s(kind: NoticeKind) -> u32 {
    match kind {
        NoticeKind::TelemetryLoss => 180,
        NoticeKind::FailedHealthChecks => 40,
    }
}
