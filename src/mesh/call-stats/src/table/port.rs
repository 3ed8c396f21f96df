//! Adds reports to the series of one port.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use super::storage::{TrafficTable, lock};
use crate::counters::CallCounter;
use crate::packed::{push_item, take_item};
use crate::report::{CallSide, TargetCalls, sum_endpoints};
use crate::series::{CallingWorkload, OTHER_ROUTES, RecordedFailure, ReportedPort, SeriesSubject};
use crate::tally::CallTally;
use crate::timeline::{RETENTION_S, STEPS_S, StoredTimeline, UnixSeconds, window_start};

/// The samples of a port. The newest one of each caller and cause goes last.
const FAILURES_MAX: usize = 40;
/// How long a series of [`SeriesSubject::FailingCaller`] outlives its last failure.
const FAILING_CALLER_S: u32 = 60;
/// Of reports in which a smaller share of the calls failed, a port keeps the samples of one in a second.
const SAMPLED_SHARE: f64 = 0.05;
/// A larger batch is added before its second is over.
const BATCH_BYTES: usize = 6 << 10;
/// Further routes of a port count as [`OTHER_ROUTES`].
const ROUTES_MAX: usize = 100;

/// The sender of a report, from its Dataplane.
#[derive(Clone, Debug)]
pub struct ReportingProxy {
    pub name: Arc<str>,
    pub workload: Arc<CallingWorkload>,
    /// Whether it runs the policies of a rollout.
    pub is_staged: bool,
}

/// The role of a [`ReportingProxy`] in the calls to a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallRole {
    /// The proxy made the calls. If a route has sent them here, the field has the port that the application called.
    Caller(Option<Arc<ReportedPort>>),
    /// The proxy called an instance by its address. `host` is the passthrough entry for that address. Direct calls are counted as
    /// TCP connections, so they add to the total of the port only if `is_tcp_port` is set.
    DirectCaller { host: Arc<ReportedPort>, is_tcp_port: bool },
    /// The proxy received the calls.
    Server,
}

/// A port in a table. Each has its own lock, so that a query does not delay the reports about other ports.
#[derive(Debug)]
pub struct StoredPort {
    pub port: Arc<ReportedPort>,
    pub(super) series: Mutex<PortSeries>,
}

#[derive(Debug, Default)]
pub(super) struct PortSeries {
    pub(super) series: HashMap<SeriesSubject, Box<StoredTimeline>>,
    pub(super) failures: VecDeque<RecordedFailure>,
    /// The endpoints in the reports of one second, as an item for each report. Callers name the same endpoints, so their
    /// series are looked up once for all of them.
    batch: Vec<u8>,
    batch_time: UnixSeconds,
    /// The number of series of routes.
    routes: usize,
}

impl TrafficTable {
    /// Adds calls to a port. The caller has checked that the proxy has this role.
    pub fn record(
        &self,
        now: UnixSeconds,
        proxy: &ReportingProxy,
        port: &StoredPort,
        role: CallRole,
        calls: &TargetCalls,
    ) {
        let total = calls.read_total();
        self.count(now, proxy, &port.port, &role, calls, &total);
        let mut stored = lock(&port.series);
        let failed_share = total.failed(|_| true) / total.calls().max(1.0);
        if failed_share >= SAMPLED_SHARE || stored.failures.back().is_none_or(|newest| newest.time < now) {
            for sample in calls.read_samples().take(FAILURES_MAX) {
                let caller = (role != CallRole::Server).then(|| proxy.workload.name.clone());
                let proxy = Arc::clone(&proxy.name);
                let sample = sample.sanitize();
                stored.add_failure(RecordedFailure { time: now, proxy, caller, sample });
            }
        }
        if role == CallRole::Server {
            self.add_routes(now, port, &mut stored, calls);
        }
        let is_in_total = !matches!(role, CallRole::DirectCaller { is_tcp_port: false, .. });
        let list_for_caller = |routed_from: Option<Arc<ReportedPort>>| {
            let alone = SeriesSubject::FailingCaller(Arc::clone(&proxy.workload), Arc::clone(&proxy.name));
            let is_failing = failed_share > 0.5 || stored.series.contains_key(&alone);
            let staged =
                proxy.is_staged.then(|| SeriesSubject::StagedCaller(Arc::clone(&proxy.workload), routed_from.clone()));
            let workload = SeriesSubject::Caller(Arc::clone(&proxy.workload), routed_from);
            [is_in_total.then_some(SeriesSubject::Sent), Some(workload), is_failing.then_some(alone), staged]
        };
        let subjects = match role {
            CallRole::Server => {
                [Some(SeriesSubject::Received), Some(SeriesSubject::Instance(Arc::clone(&proxy.name))), None, None]
            }
            CallRole::Caller(routed_from) => list_for_caller(routed_from),
            CallRole::DirectCaller { host, .. } => list_for_caller(Some(host)),
        };
        subjects.into_iter().flatten().for_each(|subject| self.add_tally(now, port, &mut stored, subject, &total));
        // An instance cannot speak for other endpoints.
        if calls.side() != CallSide::Inbound && !calls.endpoints.is_empty() {
            if now > stored.batch_time || stored.batch.len() > BATCH_BYTES {
                self.add_batch(port, &mut stored);
                stored.batch_time = now;
            }
            push_item(&mut stored.batch, &calls.endpoints);
        }
    }

    fn count(
        &self,
        now: UnixSeconds,
        proxy: &ReportingProxy,
        port: &Arc<ReportedPort>,
        role: &CallRole,
        calls: &TargetCalls,
        total: &CallTally,
    ) {
        if *role != CallRole::Server {
            return self.lock_counters().add(
                now,
                port,
                CallCounter::Caller(proxy.workload.name.as_str().into()),
                total,
            );
        }
        let mut rest = total.clone();
        for (route, tally) in calls.read_routes().take(ROUTES_MAX) {
            rest.subtract(&tally);
            self.lock_counters().add(now, port, CallCounter::Server(route.into()), &tally);
        }
        if rest.calls() + rest.failed(|_| true) > 0.0 {
            self.lock_counters().add(now, port, CallCounter::Server("".into()), &rest);
        }
    }

    /// The series of a port, with all that was recorded.
    pub(super) fn lock_series<'a>(&self, port: &'a StoredPort) -> MutexGuard<'a, PortSeries> {
        let mut stored = lock(&port.series);
        self.add_batch(port, &mut stored);
        stored
    }

    fn add_routes(&self, now: UnixSeconds, port: &StoredPort, stored: &mut PortSeries, calls: &TargetCalls) {
        for (route, tally) in calls.read_routes().take(ROUTES_MAX) {
            let mut subject = SeriesSubject::Route(route.into());
            if !stored.series.contains_key(&subject) {
                if stored.routes < ROUTES_MAX && self.has_spare_room() {
                    stored.routes += 1;
                } else {
                    subject = SeriesSubject::Route(OTHER_ROUTES.into());
                }
            }
            self.add_tally(now, port, stored, subject, &tally);
        }
    }

    fn add_batch(&self, port: &StoredPort, stored: &mut PortSeries) {
        let mut rest = &stored.batch[..];
        for (address, tally) in sum_endpoints(std::iter::from_fn(|| take_item(&mut rest))) {
            self.add_tally(stored.batch_time, port, stored, SeriesSubject::Endpoint(address), &tally);
        }
        stored.batch.clear();
        stored.batch.shrink_to(2 * BATCH_BYTES);
    }

    fn add_tally(
        &self,
        now: UnixSeconds,
        port: &StoredPort,
        stored: &mut PortSeries,
        subject: SeriesSubject,
        tally: &CallTally,
    ) {
        // Charts show totals by the minute.
        let is_total = subject.is_total();
        let [_, minute, longest] = STEPS_S;
        let timeline = match stored.series.entry(subject) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) if self.reserve_series(now, &port.port.mesh, is_total) => new.insert(Box::default()),
            Entry::Vacant(_) => return,
        };
        timeline.add(now, tally, if is_total { minute } else { longest });
    }
}

impl PortSeries {
    /// Returns the number of series that it has removed.
    pub(super) fn expire(&mut self, now: UnixSeconds) -> usize {
        let before = self.series.len();
        let oldest = window_start(now, RETENTION_S);
        self.series.retain(|subject, timeline| match subject {
            SeriesSubject::FailingCaller(..) => timeline.last_failure >= window_start(now, FAILING_CALLER_S),
            _ => timeline.last_report() >= oldest,
        });
        self.routes = self.series.keys().filter(|subject| matches!(subject, SeriesSubject::Route(_))).count();
        self.failures.retain(|failure| failure.time >= oldest);
        before - self.series.len()
    }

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
