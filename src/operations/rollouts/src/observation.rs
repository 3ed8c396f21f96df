//! What a zone says about a stage, from the proxies and calls of all its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use call_stats::{CallViewpoint, ProxyActivity, StageQuery, StageTraffic, TrafficThresholds};
use model::kinds::mesh_rollout::{CallPair, RolloutStatus, StageCounts, StageMembers};
use serde::{Deserialize, Serialize};
use xds::view::PolicyReach;

use crate::calls::{CallRow, ControlGroup, Regression, list_rows};
use crate::drains::{DrainStage, allow_distance};
use crate::evidence::{StageCalls, UntestedCalls};

/// A proxy whose stream broke has crashed unless it is back within this time, with the configuration that it had.
const RECONNECT_S: u32 = 10;
/// In a large stage, one in so many proxies may be missing or restart for reasons of its own.
pub(crate) const TOLERATED_ONE_IN: usize = 20;
/// A report names at most so many problems.
const PROBLEMS_MAX: usize = 10;
/// The same for the calls that were not exercised.
pub(crate) const UNTESTED_MAX: usize = 20;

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
    /// The calls that may fail.
    #[serde(default)]
    pub accept: Vec<CallPair>,
    /// The backend whose weight this stage has raised.
    #[serde(default)]
    pub backend: Option<String>,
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
    /// The first of the calls that the change applies to, and that were not exercised.
    pub(crate) untested: Vec<String>,
    /// The number of all these.
    pub(crate) untested_total: usize,
    /// One of them that is frequent.
    pub(crate) awaited: Option<String>,
}

impl StageObservation {
    /// The answer of a zone that has taken the stage back by itself, from the status of its stop.
    pub fn from_stop(stop: &RolloutStatus) -> Self {
        let aborted = || vec!["a user of the zone aborted the rollout".to_owned()];
        let problems = if stop.problems.is_empty() { aborted() } else { stop.problems.clone() };
        Self { problems, calls: stop.stages.last().map(|stage| stage.calls).unwrap_or_default(), ..Self::default() }
    }
}

/// What the replicas of a zone know about a stage.
pub struct StageFacts<'a> {
    pub request: &'a StageRequest,
    /// It has the members that the change affects.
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
    /// Set if the rollout only changes MeshDrains.
    pub drain: Option<DrainStage>,
}

impl StageFacts<'_> {
    /// Finds the problems of the stage, and counts the calls that speak for it.
    pub fn observe(mut self) -> StageObservation {
        let problems = std::mem::take(&mut self.rejections);
        let served = std::mem::take(&mut self.served);
        let mut observation = StageObservation { problems, served, ..StageObservation::default() };
        let rejected = observation.problems.len();
        self.observe_streams(&mut observation);
        // A zone is often drained because its machines are failing.
        if self.drain == Some(DrainStage::LeavesOwnZone) {
            observation.pending.clear();
            observation.problems.truncate(rejected);
        }
        self.observe_calls(&mut observation);
        shorten_problems(&mut observation.problems);
        observation
    }

    fn observe_streams(&self, observation: &mut StageObservation) {
        let is_running = |name: &str| self.answered.get(name) == Some(&true);
        let is_connected = |name: &str| self.answered.contains_key(name) || (self.is_online)(name);
        let mut pending =
            BTreeSet::from_iter(self.query.proxies.keys().filter(|it| !is_running(it) && is_connected(it)));
        let mut crashed = Vec::new();
        let mut crashed_others = 0;
        for (name, ProxyActivity { has_started, end, .. }) in &self.traffic.proxies {
            let Some((age_s, false)) = end.filter(|(age_s, _)| *age_s <= self.query.stage_age_s) else { continue };
            let is_back = is_connected(name);
            let is_affected = self.members.proxies.contains(&**name)
                || self.members.all && self.reach.iter().any(|reach| reach.proxies.contains(name));
            match (is_affected, *has_started || (!is_back && age_s >= RECONNECT_S)) {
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
        let calls = StageCalls {
            query: self.query,
            rows: list_rows(self.traffic),
            reach: self.reach,
            accepted: &self.request.accept,
            backend: self.request.backend.as_deref(),
        };
        let mut judged = Vec::from_iter(calls.rows.values().flatten().filter(|row| self.is_judged(row)));
        // The report of a proxy in the stage names more than that of its callers.
        judged.sort_by_key(|row| row.viewpoint);
        let busy = judged.iter().filter(|row| row.calls.staged != Default::default()).count().max(1);
        let mut named = BTreeSet::new();
        let drained = self.drain.as_ref().map(|drain| drain.sum_drained_calls(calls.rows.values().flatten()));
        for row in judged {
            let group = &calls.rows[row.group];
            let regression = match &drained {
                Some(drained) => {
                    let others = &drained.get(row.port).cloned().unwrap_or_default();
                    let row = CallRow { others, control: ControlGroup::DrainedZone, ..*row };
                    row.find_regression(&[], &allow_distance(self.thresholds), busy)
                }
                None => self.find_regression(row, group, busy),
            };
            let Some(regression) = regression else { continue };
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
        // A drain applies to all workloads, but moves the calls of only a few.
        let untested = if self.drain.is_some() { UntestedCalls::default() } else { calls.list_untested() };
        observation.untested_total = untested.names.len();
        observation.untested = untested.names.into_iter().take(UNTESTED_MAX).collect();
        observation.awaited = untested.awaited;
        observation.evidence = calls.count_evidence();
        observation.calls = calls.count_calls();
    }

    /// Calls that the change does not apply to count only if other proxies show that they would otherwise work. In a large
    /// stage, some application is always failing for reasons of its own.
    fn is_judged(&self, row: &CallRow<'_>) -> bool {
        if self.drain.is_some() && row.viewpoint != CallViewpoint::Sent {
            return false;
        }
        let is_reached = self.reach.iter().any(|reach| row.is_reached_by(reach)) || row.is_of_gateway();
        let is_compared = row.viewpoint == CallViewpoint::ReachedZone || row.others.calls() > 0.0;
        (is_reached || is_compared) && !row.is_accepted(&self.request.accept)
    }

    fn find_regression<'a>(&self, row: &CallRow<'a>, group: &[CallRow<'a>], rows: usize) -> Option<Regression> {
        let may_stop = self.reach.iter().any(|reach| reach.may_stop_calls && row.is_reached_by(reach));
        let found = [
            row.find_bad_backend(group, &self.thresholds, rows),
            row.find_regression(group, &self.thresholds, rows),
            row.find_stop().filter(|_| may_stop),
        ];
        found.into_iter().flatten().min_by_key(|regression| !regression.is_certain)
    }
}
