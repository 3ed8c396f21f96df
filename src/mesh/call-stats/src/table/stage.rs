//! Divides calls into those of the proxies in the stages of a rollout, the same calls before it, and those of other proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::storage::{TrafficTable, lock};
use crate::series::{ReportedPort, SeriesSubject};
use crate::symptoms::CURRENT_S;
use crate::symptoms::stops::may_have_stopped;
use crate::tally::CallTally;
use crate::timeline::{RETENTION_S, StoredTimeline, UnixSeconds, window_start};

/// So much of the time before a rollout is compared with.
const BASELINE_S: u32 = 600;
/// The last seconds before a rollout show an outage that has just begun.
const PRECEDING_S: u32 = 10;
/// With fewer calls in that time, all earlier calls are used.
const BASELINE_CALLS_MIN: f64 = 10.0;

/// Which calls belong to a stage. It has ages instead of times, because the clocks of control planes differ.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StageQuery {
    pub mesh: String,
    /// The proxies of the stage, each with its workload.
    pub proxies: BTreeMap<Arc<str>, Arc<str>>,
    /// The addresses that lead to proxies of the stage, each with the viewpoint and the group of its calls.
    pub addresses: BTreeMap<SocketAddr, (CallViewpoint, Arc<str>)>,
    /// The services whose calls are also compared for each caller, because the change applies to their instances.
    #[serde(default)]
    pub served: BTreeSet<String>,
    /// The seconds since the proxies got the change.
    pub stage_age_s: u32,
    /// The seconds since the first stage began.
    pub rollout_age_s: u32,
}

/// Who has seen calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CallViewpoint {
    /// The proxies that made them.
    Sent,
    /// The proxies that received them.
    Received,
    /// The callers of those proxies in the same zone.
    Reached,
    /// Callers that only see the ingress of the zone of those proxies.
    ReachedZone,
    /// One calling workload of the same zone, with its calls to all instances of the service.
    Caller,
}

/// The calls of one group to one port. For [`CallViewpoint::Sent`] that is the called port, wherever routes led them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparedCalls {
    pub staged: CallTally,
    pub before: CallTally,
    /// Those that proxies outside the stage had at the same time.
    pub others: CallTally,
    /// Whether a replica had steady calls of the workload until the stage began, and none since.
    #[serde(default, rename = "hasStopped", skip_serializing_if = "std::ops::Not::not")]
    pub has_stopped: bool,
    /// The last seconds of `before`.
    #[serde(default)]
    pub preceding: CallTally,
    /// The successful calls of the proxies that ran the change, in all stages.
    #[serde(default)]
    pub tested: u64,
    /// The parts of `staged` that a route has led to each backend.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backends: Vec<(Arc<ReportedPort>, CallTally)>,
}

impl ComparedCalls {
    fn add_backend(&mut self, backend: &Arc<ReportedPort>, tally: &CallTally) {
        match self.backends.iter_mut().find(|(known, _)| known == backend) {
            Some((_, sum)) => sum.add(tally),
            None => self.backends.push((Arc::clone(backend), tally.clone())),
        }
    }

    fn add(&mut self, other: &Self) {
        self.staged.add(&other.staged);
        self.before.add(&other.before);
        self.others.add(&other.others);
        self.preceding.add(&other.preceding);
        self.has_stopped |= other.has_stopped;
        self.tested = self.tested.saturating_add(other.tested);
        other.backends.iter().for_each(|(backend, tally)| self.add_backend(backend, tally));
    }
}

/// The periods of a query, by the clock of the table.
struct Periods {
    now: UnixSeconds,
    stage_start: UnixSeconds,
    /// The calls by which the stage is judged.
    current: Range<UnixSeconds>,
    preceding: Range<UnixSeconds>,
    /// The calls of all stages.
    rollout: Range<UnixSeconds>,
    baseline: Range<UnixSeconds>,
}

impl Periods {
    fn new(now: UnixSeconds, query: &StageQuery, report_interval_s: u32) -> Self {
        let stage_start = now.saturating_sub(query.stage_age_s);
        // The first report after a change still has calls from before it.
        let current = stage_start + report_interval_s..u32::MAX;
        let start = window_start(now, query.rollout_age_s);
        Self {
            now,
            stage_start,
            preceding: start.saturating_sub(PRECEDING_S)..start,
            current,
            rollout: now.saturating_sub(query.rollout_age_s) + report_interval_s..u32::MAX,
            baseline: start.saturating_sub(BASELINE_S)..if query.rollout_age_s == 0 { u32::MAX } else { start },
        }
    }

    /// Adds the calls of proxies that run the change, and returns those of the current stage.
    fn add_staged(
        &self,
        timeline: &StoredTimeline,
        calls: &mut ComparedCalls,
        tested: &Range<UnixSeconds>,
    ) -> CallTally {
        let [current, tested] = [&self.current, tested].map(|period| timeline.sum_period(period));
        calls.staged.add(&current);
        calls.tested = calls.tested.saturating_add((tested.calls() - tested.failed(|_| true)) as u64);
        current
    }

    fn add_baseline(&self, timeline: &StoredTimeline, calls: &mut ComparedCalls) {
        let mut before = timeline.sum_period(&self.baseline);
        if before.calls() < BASELINE_CALLS_MIN {
            timeline.add_period_to(&mut before, &(window_start(self.now, RETENTION_S)..self.baseline.start));
        }
        calls.before.add(&before);
        timeline.add_period_to(&mut calls.preceding, &self.preceding);
    }

    fn has_stopped(&self, timeline: &StoredTimeline) -> bool {
        let changes = [self.stage_start];
        may_have_stopped(timeline.last_report(), &changes, self.now)
            && timeline.read_since(self.baseline.start).find_stop(&changes, self.now).is_some()
    }
}

/// By viewpoint and group: a workload, or for [`CallViewpoint::ReachedZone`] a zone. The group without a name has all others.
type Groups = BTreeMap<CallViewpoint, BTreeMap<Arc<str>, ComparedCalls>>;

/// What a replica has seen of a proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProxyActivity {
    /// Whether it made calls in the last minute.
    pub sends: bool,
    /// Whether it received any.
    pub receives: bool,
    /// Whether its stream is that of a new Envoy; not if it is offline, or has only reconnected.
    #[serde(default)]
    pub has_started: bool,
    /// The seconds since its previous stream ended, and whether that was announced.
    pub end: Option<(u32, bool)>,
}

/// The answer to a [`StageQuery`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StageTraffic {
    pub ports: Vec<(Arc<ReportedPort>, Groups)>,
    /// The proxies of the stage, and the others whose streams have ended lately.
    pub proxies: BTreeMap<Arc<str>, ProxyActivity>,
}

impl TrafficTable {
    /// It reads all series of a mesh, so call it on a blocking thread.
    pub fn compare_stage(&self, now: UnixSeconds, query: &StageQuery) -> StageTraffic {
        let periods = Periods::new(now, query, self.request().interval_s);
        let workloads: BTreeMap<&str, _> = query.proxies.values().map(|name| (&**name, name)).collect();
        let mut ports = BTreeMap::<_, Groups>::new();
        let mut proxies = self.list_activity(now, query);
        for stored in self.list_ports().iter().filter(|it| *it.port.mesh == query.mesh) {
            for (subject, timeline) in &self.lock_series(stored).series {
                if let SeriesSubject::Caller(workload, _) = subject
                    && query.served.contains(&stored.port.service)
                {
                    let callers = ports.entry(Arc::clone(&stored.port)).or_default().entry(CallViewpoint::Caller);
                    let calls = callers.or_default().entry(workload.name.as_str().into()).or_default();
                    periods.add_staged(timeline, calls, &periods.current);
                    periods.add_baseline(timeline, calls);
                }
                let (viewpoint, group, called) = match subject {
                    SeriesSubject::Caller(workload, called) | SeriesSubject::StagedCaller(workload, called) => {
                        (CallViewpoint::Sent, workloads.get(&*workload.name).copied(), called.as_ref())
                    }
                    SeriesSubject::Instance(name) => {
                        if let Some(proxy) = proxies.get_mut(name) {
                            proxy.receives |= timeline.last_report() >= window_start(now, CURRENT_S);
                        }
                        (CallViewpoint::Received, query.proxies.get(name), None)
                    }
                    SeriesSubject::Endpoint(address) => match query.addresses.get(address) {
                        Some((viewpoint, group)) => (*viewpoint, Some(group), None),
                        None => (CallViewpoint::Reached, None, None),
                    },
                    SeriesSubject::Sent
                    | SeriesSubject::Received
                    | SeriesSubject::FailingCaller(..)
                    | SeriesSubject::Route(_) => continue,
                };
                let groups = ports.entry(Arc::clone(called.unwrap_or(&stored.port))).or_default();
                let calls = groups.entry(viewpoint).or_default().entry(group.cloned().unwrap_or_default()).or_default();
                match (subject, group) {
                    (SeriesSubject::StagedCaller(..), _) => {
                        let current = periods.add_staged(timeline, calls, &periods.rollout);
                        calls.add_backend(&stored.port, &current);
                    }
                    (_, None) => timeline.add_period_to(&mut calls.others, &periods.current),
                    (SeriesSubject::Caller(..), Some(_)) => {
                        timeline.add_period_to(&mut calls.others, &periods.current);
                        periods.add_baseline(timeline, calls);
                        calls.has_stopped |= periods.has_stopped(timeline);
                    }
                    (_, Some(_)) => {
                        periods.add_staged(timeline, calls, &periods.current);
                        periods.add_baseline(timeline, calls);
                    }
                }
            }
        }
        let sent = ports.values_mut().filter_map(|groups| groups.get_mut(&CallViewpoint::Sent));
        sent.flat_map(BTreeMap::values_mut).for_each(|calls| calls.others.subtract(&calls.staged));
        StageTraffic { ports: ports.into_iter().collect(), proxies }
    }

    fn list_activity(&self, now: UnixSeconds, query: &StageQuery) -> BTreeMap<Arc<str>, ProxyActivity> {
        let meshes = lock(&self.meshes);
        let Some(mesh) = meshes.get(&*query.mesh) else { return BTreeMap::new() };
        let connected = query.proxies.keys().filter(|name| mesh.proxies.contains_key(*name));
        let describe = |name: &Arc<str>| {
            let stream = mesh.proxies.get(name);
            let activity = ProxyActivity {
                sends: stream.is_some_and(|it| it.last_sent >= window_start(now, CURRENT_S)),
                receives: false,
                has_started: stream.is_some_and(|it| it.has_started),
                end: mesh.ends.get(name).map(|(time, is_announced)| (now.saturating_sub(*time), *is_announced)),
            };
            (Arc::clone(name), activity)
        };
        connected.chain(mesh.ends.keys()).map(describe).collect()
    }
}

impl StageTraffic {
    /// Adds the answer of another replica.
    pub fn add(&mut self, other: Self) {
        let mut ports = BTreeMap::from_iter(std::mem::take(&mut self.ports));
        for (port, viewpoints) in other.ports {
            let known = ports.entry(port).or_default();
            for (viewpoint, groups) in viewpoints {
                for (group, calls) in groups {
                    known.entry(viewpoint).or_default().entry(group).or_default().add(&calls);
                }
            }
        }
        self.ports = ports.into_iter().collect();
        for (name, added) in other.proxies {
            let known = self.proxies.entry(name).or_default();
            *known = ProxyActivity {
                sends: known.sends || added.sends,
                receives: known.receives || added.receives,
                has_started: known.has_started || added.has_started,
                end: known.end.into_iter().chain(added.end).min(),
            };
        }
    }
}
