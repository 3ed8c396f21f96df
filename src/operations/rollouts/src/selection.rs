//! Chooses the proxies of a stage: those whose calls show soonest what a change does, and whose failure hurts least.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use call_stats::{CallViewpoint, StageQuery, StageTraffic};
use model::kinds::mesh_rollout::{StageMembers, StageSize};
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
}

/// `query` has the proxies that would change, and `traffic` is its answer. `reach` has an item for each policy.
pub fn rate_candidates(
    query: &StageQuery,
    traffic: &StageTraffic,
    reach: &[PolicyReach],
    is_connected: impl Fn(&str) -> bool,
) -> ZoneCandidates {
    let (rows, mut all, mut sizes) = (list_rows(traffic), ZoneCandidates::default(), BTreeMap::<_, u64>::new());
    query.proxies.values().for_each(|workload| *sizes.entry(workload).or_default() += 1);
    for (name, workload) in &query.proxies {
        let activity = traffic.proxies.get(name).copied().unwrap_or_default();
        let (mut calls, mut http, mut policies) = (0, false, BTreeMap::new());
        for (index, reach) in reach.iter().enumerate().filter(|(_, reach)| reach.proxies.contains(name)) {
            let own = rows.get(&**workload).into_iter().flatten().filter(|row| {
                row.is_reached_by(reach)
                    && if row.viewpoint == CallViewpoint::Sent { activity.sends } else { activity.receives }
            });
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
            let (is_idle, is_quiet) = (it.calls == 0, it.calls < EVIDENCE_CALLS);
            let order =
                (is_idle, it.policies.is_empty(), position, !it.http, is_quiet, replicas.len() == 1, Reverse(it.calls));
            (order, zone, *it)
        }));
    }
    ranked.sort_by_key(|(order, ..)| *order);
    ranked.into_iter().map(|(_, zone, candidate)| (zone, candidate)).collect()
}

/// Adds the proxies of a stage to those of earlier ones, and one for each of the policies in `untested` that has none. Returns
/// how many candidates are members now.
pub(crate) fn add_members(
    members: &mut BTreeMap<String, StageMembers>,
    size: &StageSize,
    zones: &BTreeMap<String, ZoneCandidates>,
    untested: &[usize],
) -> usize {
    let ranked = rank(zones);
    let wanted = match size {
        StageSize::Count(count) => *count as usize,
        StageSize::Percent(percent) => (ranked.len() * usize::from(*percent)).div_ceil(100),
        StageSize::All => ranked.len(),
        StageSize::Zone(named) => {
            let open =
                zones.iter().filter(|(zone, it)| !it.proxies.is_empty() && members.get(*zone).is_none_or(|it| !it.all));
            let smallest = open.min_by_key(|(_, it)| (it.proxies.iter().all(|it| it.calls == 0), it.proxies.len()));
            let zone = named.as_ref().or(smallest.map(|(zone, _)| zone));
            members.extend(zone.map(|zone| (zone.clone(), StageMembers { all: true, proxies: BTreeSet::new() })));
            0
        }
    };
    let (mut chosen, mut rest): (Vec<_>, Vec<_>) =
        ranked.into_iter().partition(|(zone, it)| members.get(*zone).is_some_and(|own| own.contains(&it.name)));
    let known = chosen.len();
    chosen.extend(rest.drain(..wanted.saturating_sub(known).min(rest.len())));
    for policy in untested {
        let fit = |(_, candidate): &(_, &Candidate)| candidate.policies.get(policy).copied();
        let best = rest.iter().map(fit).enumerate().min_by_key(|(_, fit)| Reverse(*fit));
        if let Some((index, _)) = best.filter(|(_, best)| *best > chosen.iter().filter_map(fit).max()) {
            chosen.push(rest.remove(index));
        }
    }
    for (zone, candidate) in &chosen[known..] {
        members.entry((*zone).clone()).or_default().proxies.insert(candidate.name.to_string());
    }
    chosen.len()
}
