//! What a zone says about a stage, from the proxies and calls of all its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use call_stats::{CallViewpoint, ProxyActivity, StageQuery, StageTraffic, TrafficThresholds};
use model::kinds::mesh_rollout::{StageCounts, StageMembers};
use serde::{Deserialize, Serialize};
use xds::view::PolicyReach;

use crate::calls::{add_counts, count_successes, list_rows};

/// A proxy whose stream broke has crashed unless it is back within this time, with the configuration that it had.
const RECONNECT_S: u32 = 10;
/// In a large stage, one in so many proxies may be missing or restart for reasons of its own.
pub(crate) const TOLERATED_ONE_IN: usize = 20;
/// A report names at most so many problems.
const PROBLEMS_MAX: usize = 10;

/// Keeps the first problems, and says so if there were others.
pub(crate) fn shorten_problems(problems: &mut Vec<String>) {
    if problems.len() > PROBLEMS_MAX {
        problems.truncate(PROBLEMS_MAX);
        problems.push("There were more problems: see `kumactl top` and `kumactl check`.".to_owned());
    }
}

/// The answers of the zones of a rollout.
#[derive(Debug)]
pub struct ZoneResults<T> {
    pub answers: BTreeMap<String, T>,
    /// Why the others gave none.
    pub missing: BTreeMap<String, String>,
}

/// The stage that zones are asked about.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StageRequest {
    pub mesh: String,
    /// The display name of the rollout.
    pub rollout: String,
    pub members: BTreeMap<String, StageMembers>,
    /// The seconds since the first stage began.
    pub rollout_age_s: u32,
    /// The seconds since the proxies of this stage accepted the change; until then, since they were chosen.
    pub stage_age_s: u32,
}

/// The answer of a zone.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StageObservation {
    /// The number of its proxies that run the change.
    pub(crate) running: usize,
    /// Those that have not accepted it yet, or are reconnecting.
    pub(crate) pending: Vec<Arc<str>>,
    pub(crate) problems: Vec<String>,
    /// Calls that look worse, but are too few to be sure.
    pub(crate) doubt: Option<String>,
    /// Problems of its calls to other zones, by zone and service. They count if the stage includes that service there.
    pub(crate) remote_problems: BTreeMap<String, BTreeMap<String, String>>,
    /// The services that calls from other zones reach through its proxies.
    pub(crate) served: BTreeSet<String>,
    pub(crate) calls: StageCounts,
    /// For each policy, the successful calls that it applies to.
    pub(crate) evidence: Vec<u64>,
}

/// What the replicas of a zone know about a stage.
pub struct StageFacts<'a> {
    pub query: &'a StageQuery,
    pub members: &'a StageMembers,
    pub traffic: &'a StageTraffic,
    /// An item for each policy.
    pub reach: &'a [PolicyReach],
    /// The connected members, and whether they have answered the change.
    pub answered: &'a BTreeMap<Arc<str>, bool>,
    /// What members have rejected, or could not be given, as sentences.
    pub rejections: Vec<String>,
    /// The identifiers of the services of the members.
    pub served: BTreeSet<String>,
    /// The number of proxies that are no members.
    pub others: usize,
    /// Whether the store says that a proxy is connected to any replica.
    pub is_online: &'a dyn Fn(&str) -> bool,
    pub thresholds: TrafficThresholds,
}

impl StageFacts<'_> {
    /// Finds the problems of the stage, and counts the calls that speak for it.
    pub fn observe(mut self) -> StageObservation {
        let (problems, served) = (std::mem::take(&mut self.rejections), std::mem::take(&mut self.served));
        let mut observation = StageObservation { problems, served, ..StageObservation::default() };
        self.observe_streams(&mut observation);
        self.observe_calls(&mut observation);
        shorten_problems(&mut observation.problems);
        observation
    }

    fn observe_streams(&self, observation: &mut StageObservation) {
        let is_running = |name: &str| self.answered.get(name) == Some(&true);
        let is_connected = |name: &str| self.answered.contains_key(name) || (self.is_online)(name);
        let mut pending =
            BTreeSet::from_iter(self.query.proxies.keys().filter(|it| !is_running(it) && is_connected(it)));
        let (mut crashed, mut crashed_others) = (Vec::new(), 0);
        for (name, ProxyActivity { has_started, end, .. }) in &self.traffic.proxies {
            let Some((age_s, false)) = end.filter(|(age_s, _)| *age_s <= self.query.stage_age_s) else { continue };
            let is_back = is_connected(name);
            match (self.members.contains(name), *has_started || (!is_back && age_s >= RECONNECT_S)) {
                (true, true) => crashed.push(name),
                (true, false) => pending.extend((!is_back).then_some(name)),
                (false, has_crashed) => crashed_others += usize::from(has_crashed || !is_back),
            }
        }
        observation.running = self.answered.values().filter(|has_answered| **has_answered).count();
        observation.pending = pending.into_iter().cloned().collect();
        let members = self.query.proxies.len().max(crashed.len());
        if crashed.len() > members / TOLERATED_ONE_IN
            && crashed.len() * self.others.max(1) > 2 * crashed_others * members
        {
            let describe = |name| format!("proxy {name} crashed, or lost its connection to the control plane");
            observation.problems.extend(crashed.into_iter().map(describe));
        }
    }

    fn observe_calls(&self, observation: &mut StageObservation) {
        let rows = list_rows(self.traffic);
        let busy = Vec::from_iter(rows.values().flatten().filter(|row| row.calls.staged != Default::default()));
        let mut named = BTreeSet::new();
        for row in &busy {
            let Some(regression) = row.find_regression(&rows[row.group], &self.thresholds, busy.len()) else {
                continue;
            };
            match (row.viewpoint, regression.is_certain) {
                (CallViewpoint::ReachedZone, true) => {
                    let of_zone = observation.remote_problems.entry(row.group.to_owned()).or_default();
                    of_zone.insert(row.port.service.clone(), regression.message);
                }
                (CallViewpoint::ReachedZone, false) => {}
                (_, true) => {
                    observation.problems.extend(named.insert((row.port, row.group)).then_some(regression.message))
                }
                (_, false) => observation.doubt = Some(regression.message),
            }
        }
        let mut counted = BTreeSet::new();
        for reach in self.reach {
            let reached = self.query.proxies.iter().filter(|(name, _)| reach.proxies.contains(name));
            let workloads = BTreeSet::from_iter(reached.map(|(_, workload)| &**workload));
            let mut successes = 0_u64;
            for row in workloads.iter().filter_map(|it| rows.get(it)).flatten().filter(|row| row.is_reached_by(reach)) {
                // Most calls may fail everywhere, and then say nothing about the change.
                let worked = count_successes(&row.calls.staged);
                successes =
                    successes.saturating_add(if 2.0 * worked as f64 > row.calls.staged.calls() { worked } else { 0 });
                if counted.insert((row.port, row.viewpoint, row.group)) {
                    add_counts(&mut observation.calls, row.count());
                }
            }
            observation.evidence.push(successes);
        }
        let uncounted = rows.values().flatten().filter(|row| !counted.contains(&(row.port, row.viewpoint, row.group)));
        for row in uncounted.filter(|row| row.is_of_gateway()) {
            add_counts(&mut observation.calls, row.count_unrouted());
        }
    }
}
