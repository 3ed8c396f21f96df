//! Chooses the proxies of a stage: those whose calls show soonest what a change does, and whose failure hurts least.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use call_stats::{CallViewpoint, StageQuery, StageTraffic};
use model::kinds::mesh_rollout::{CallPair, StageMembers, StageSize};
use serde::{Deserialize, Serialize};
use xds::view::PolicyReach;

use crate::calls::{EVIDENCE_CALLS, count_successes, list_rows};

/// The proxies of a zone whose configuration a rollout changes. Policies are given by their indexes in it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ZoneCandidates {
    /// Those that are connected.
    pub(crate) proxies: Vec<Candidate>,
    /// The policies that change any proxy, connected or not.
    pub(crate) policies: BTreeSet<usize>,
    /// The calls that were seen and that the policies would break, each with the reason.
    #[serde(default)]
    pub broken: Vec<(CallPair, String)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Candidate {
    pub(crate) name: Arc<str>,
    pub(crate) workload: Arc<str>,
    /// About how many of its recent calls the change applies to.
    pub(crate) calls: u64,
    /// Whether there are HTTP requests among them, which test more of a policy than connections do.
    pub(crate) http: bool,
    /// The policies that apply to it, and whether it has calls for them.
    pub(crate) policies: BTreeMap<usize, bool>,
    /// Whether its workload had calls in the last hour that the change applies to.
    #[serde(default)]
    pub(crate) is_used: bool,
}

/// `query` has the proxies that would change, and `traffic` is its answer. `reach` has an item for each policy.
pub fn rate_candidates(
    query: &StageQuery,
    traffic: &StageTraffic,
    reach: &[PolicyReach],
    is_connected: impl Fn(&str) -> bool,
) -> ZoneCandidates {
    let rows = list_rows(traffic);
    let mut all = ZoneCandidates::default();
    let mut sizes = BTreeMap::<_, u64>::new();
    query.proxies.values().for_each(|workload| *sizes.entry(workload).or_default() += 1);
    for (name, workload) in &query.proxies {
        let activity = traffic.proxies.get(name).copied().unwrap_or_default();
        let mut calls = 0;
        let mut http = false;
        let mut is_used = false;
        let mut policies = BTreeMap::new();
        for (index, reach) in reach.iter().enumerate().filter(|(_, reach)| reach.proxies.contains(name)) {
            let reached = rows.get(&**workload).into_iter().flatten().filter(|row| row.is_reached_by(reach));
            is_used |= reached.clone().next().is_some();
            let own = reached
                .filter(|row| if row.viewpoint == CallViewpoint::Sent { activity.sends } else { activity.receives });
            let sum = call_stats::CallTally::sum(own.map(|row| &row.calls.before));
            (calls, http) = (count_successes(&sum).div_ceil(sizes[workload]).max(calls), http || sum.requests > 0);
            policies.insert(index, count_successes(&sum) > 0);
        }
        all.policies.extend(policies.keys());
        if is_connected(name) {
            all.proxies.push(Candidate {
                name: Arc::clone(name),
                workload: Arc::clone(workload),
                calls,
                http,
                policies,
                is_used,
            });
        }
    }
    all
}

/// The candidates of all zones, the best first: with calls, from as many workloads as possible, and not alone in theirs.
fn rank(zones: &BTreeMap<String, ZoneCandidates>) -> Vec<(&String, &Candidate)> {
    let mut workloads = BTreeMap::<_, Vec<_>>::new();
    for (zone, candidates) in zones {
        candidates.proxies.iter().for_each(|it| workloads.entry((zone, &it.workload)).or_default().push(it));
    }
    let mut ranked = Vec::new();
    for ((zone, _), mut replicas) in workloads {
        replicas.sort_by_key(|it| Reverse(it.calls));
        ranked.extend(replicas.iter().enumerate().map(|(position, it)| {
            let is_idle = it.calls == 0;
            let is_quiet = it.calls < EVIDENCE_CALLS;
            let order =
                (is_idle, it.policies.is_empty(), position, !it.http, is_quiet, replicas.len() == 1, Reverse(it.calls));
            (order, zone, *it)
        }));
    }
    ranked.sort_by_key(|(order, ..)| *order);
    ranked.into_iter().map(|(_, zone, candidate)| (zone, candidate)).collect()
}

/// Which proxies a stage gets besides those of earlier stages.
pub(crate) struct StageSelection<'a> {
    pub(crate) size: &'a StageSize,
    /// It gets a proxy for each of these policies, unless it has one with calls.
    pub(crate) untested: &'a [usize],
    /// Whether it gets a proxy of each zone, and of each workload with calls in each zone.
    pub(crate) is_covering: bool,
}

impl StageSelection<'_> {
    /// Adds the proxies to the members. Returns how many candidates were members before, and how many are now.
    pub(crate) fn add_members(
        &self,
        members: &mut BTreeMap<String, StageMembers>,
        zones: &BTreeMap<String, ZoneCandidates>,
    ) -> [usize; 2] {
        let (mut chosen, mut rest): (Vec<_>, Vec<_>) = rank(zones)
            .into_iter()
            .partition(|(zone, it)| members.get(*zone).is_some_and(|own| own.contains(&it.name)));
        let known = chosen.len();
        let whole_zones = self.choose_zones(&rest, zones);
        let wanted = match self.size {
            StageSize::Count(count) => *count as usize,
            StageSize::Percent(percent) => ((known + rest.len()) * usize::from(*percent)).div_ceil(100),
            StageSize::Zone(_) | StageSize::All => 0,
        };
        if self.is_covering {
            let mut workloads = BTreeSet::from_iter(chosen.iter().map(|(zone, it)| (*zone, &it.workload)));
            chosen.extend(rest.extract_if(.., |(zone, it)| it.is_used && workloads.insert((*zone, &it.workload))));
            let mut covered = BTreeSet::from_iter(chosen.iter().map(|(zone, _)| *zone));
            chosen.extend(rest.extract_if(.., |(zone, _)| covered.insert(*zone)));
        }
        let missing = wanted.saturating_sub(chosen.len()).min(rest.len());
        chosen.extend(rest.drain(..missing));
        chosen.extend(rest.extract_if(.., |(zone, _)| whole_zones.contains(zone)));
        for policy in self.untested {
            let fit = |(_, candidate): &(_, &Candidate)| candidate.policies.get(policy).copied();
            let best = rest.iter().map(fit).enumerate().min_by_key(|(_, fit)| Reverse(*fit));
            if let Some((index, _)) = best.filter(|(_, best)| *best > chosen.iter().filter_map(fit).max()) {
                chosen.push(rest.remove(index));
            }
        }
        for (zone, candidate) in chosen[known..].iter().filter(|(zone, _)| !whole_zones.contains(zone)) {
            members.entry((*zone).clone()).or_default().proxies.insert(candidate.name.to_string());
        }
        for zone in whole_zones {
            members.entry(zone.clone()).or_default().all = true;
        }
        [known, chosen.len()]
    }

    /// The zones that get the change as a whole. `rest` has the candidates that are no members yet.
    fn choose_zones<'z>(
        &self,
        rest: &[(&'z String, &Candidate)],
        zones: &'z BTreeMap<String, ZoneCandidates>,
    ) -> BTreeSet<&'z String> {
        let open = BTreeSet::from_iter(rest.iter().map(|(zone, _)| *zone));
        match self.size {
            StageSize::Count(_) | StageSize::Percent(_) => BTreeSet::new(),
            StageSize::All => open,
            StageSize::Zone(Some(named)) => zones.keys().filter(|zone| *zone == named).collect(),
            StageSize::Zone(None) => {
                let open = zones.iter().filter(|(zone, _)| open.contains(zone));
                let smallest = open.min_by_key(|(_, it)| (it.proxies.iter().all(|it| it.calls == 0), it.proxies.len()));
                smallest.map(|(zone, _)| zone).into_iter().collect()
            }
        }
    }
}
