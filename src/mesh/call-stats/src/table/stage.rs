//! Divides calls into those of the proxies in the stages of a rollout, the same calls before it, and those of other proxies.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::storage::{TrafficTable, lock};
use crate::series::{ReportedPort, SeriesSubject};
use crate::symptoms::CURRENT_S;
use crate::symptoms::stops::may_have_stopped;
use crate::tally::CallTally;
use crate::timeline::{UnixSeconds, window_start};

/// So much of the time before a rollout is compared with.
const BASELINE_S: u32 = 600;

/// Which calls belong to a stage. It has ages instead of times, because the clocks of control planes differ.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StageQuery {
    pub mesh: String,
    /// The proxies of the stage, each with its workload.
    pub proxies: BTreeMap<Arc<str>, Arc<str>>,
    /// The addresses that lead to proxies of the stage, each with the viewpoint and the group of its calls.
    pub addresses: BTreeMap<SocketAddr, (CallViewpoint, Arc<str>)>,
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
        // The first report after a change still has calls from before it.
        let current = now.saturating_sub(query.stage_age_s) + self.request().interval_s..u32::MAX;
        let stage_start = [now.saturating_sub(query.stage_age_s)];
        let start = window_start(now, query.rollout_age_s);
        let baseline = start.saturating_sub(BASELINE_S)..if query.rollout_age_s == 0 { u32::MAX } else { start };
        let workloads: BTreeMap<&str, _> = query.proxies.values().map(|name| (&**name, name)).collect();
        let (mut ports, mut proxies) = (BTreeMap::<_, Groups>::new(), self.list_activity(now, query));
        for stored in self.list_ports().iter().filter(|it| *it.port.mesh == query.mesh) {
            for (subject, timeline) in &self.lock_series(stored).series {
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
                let (is_staged, has_baseline) = match subject {
                    SeriesSubject::StagedCaller(..) => (true, false),
                    SeriesSubject::Caller(..) => (false, group.is_some()),
                    _ => (group.is_some(), group.is_some()),
                };
                timeline.add_period_to(if is_staged { &mut calls.staged } else { &mut calls.others }, &current);
                if has_baseline {
                    timeline.add_period_to(&mut calls.before, &baseline);
                    calls.has_stopped |= viewpoint == CallViewpoint::Sent
                        && may_have_stopped(timeline.last_report(), &stage_start, now)
                        && timeline.read_since(baseline.start).find_stop(&stage_start, now).is_some();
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
                    let sum = known.entry(viewpoint).or_default().entry(group).or_default();
                    sum.staged.add(&calls.staged);
                    sum.before.add(&calls.before);
                    sum.others.add(&calls.others);
                    sum.has_stopped |= calls.has_stopped;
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
