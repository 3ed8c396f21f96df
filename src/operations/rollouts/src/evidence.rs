//! Counts the calls that speak for a stage, and names the pairs of caller and destination that it has not exercised.

use std::collections::{BTreeMap, BTreeSet};

use call_stats::FailureCause::NoRoute;
use call_stats::{CallTally, CallViewpoint, Measure, StageQuery};
use model::Kri;
use model::kinds::mesh_rollout::{CallCounts, CallPair, StageCounts};
use xds::view::PolicyReach;

use crate::calls::{CallRow, EVIDENCE_CALLS, count_successes};

const IDLE_NAMED_MAX: usize = 5;

/// The rows of a stage by group, and what the rollout says about them.
pub(crate) struct StageCalls<'a> {
    pub(crate) query: &'a StageQuery,
    pub(crate) rows: BTreeMap<&'a str, Vec<CallRow<'a>>>,
    /// An item for each policy.
    pub(crate) reach: &'a [PolicyReach],
    pub(crate) accepted: &'a [CallPair],
    /// Set in a stage with a weight: only the calls to this backend test the change.
    pub(crate) backend: Option<&'a str>,
}

/// The calls that a change applies to, but that have not succeeded with it yet.
#[derive(Default)]
pub(crate) struct UntestedCalls {
    /// As phrases.
    pub(crate) names: BTreeSet<String>,
    /// One of them that is frequent, and so worth waiting for.
    pub(crate) awaited: Option<String>,
}

impl<'a> StageCalls<'a> {
    /// The workloads of the stage that a policy applies to.
    fn list_workloads(&self, reach: &PolicyReach) -> BTreeSet<&'a str> {
        self.query.proxies.iter().filter(|(name, _)| reach.proxies.contains(name)).map(|(_, it)| &**it).collect()
    }

    /// The calls that a policy applies to, as the proxies of the stage report them.
    fn list_own_rows(&self, reach: &'a PolicyReach) -> impl Iterator<Item = &CallRow<'a>> {
        let rows = self.list_workloads(reach).into_iter().filter_map(|it| self.rows.get(it)).flatten();
        rows.filter(|row| {
            matches!(row.viewpoint, CallViewpoint::Sent | CallViewpoint::Received) && row.is_reached_by(reach)
        })
    }

    /// The calls of a row to the backend of a stage with a weight.
    fn select_backend(row: &CallRow<'_>, backend: &str) -> CallTally {
        let own = row
            .calls
            .backends
            .iter()
            .filter(|(port, _)| Kri::parse(&port.service).is_some_and(|it| *it.name == *backend));
        CallTally::sum(own.map(|(_, tally)| tally))
    }

    /// For each policy, the calls that have tested it.
    pub(crate) fn count_evidence(&self) -> Vec<u64> {
        let count = |row: &CallRow<'_>| {
            let tally = self.backend.map_or_else(|| row.calls.staged.clone(), |it| Self::select_backend(row, it));
            let worked = count_successes(&tally);
            if row.is_accepted(self.accepted) {
                // The intended effect of the change can be that there are no more successful calls.
                return EVIDENCE_CALLS;
            }
            // Most calls may fail everywhere, and then say nothing about the change.
            if 2.0 * worked as f64 > tally.calls() { worked } else { 0 }
        };
        self.reach.iter().map(|reach| self.list_own_rows(reach).map(count).fold(0, u64::saturating_add)).collect()
    }

    /// The same calls as the callers report them, if they know of more failures. They may report first, and only they see timeouts.
    fn select_worse<'b>(&'b self, own: &'b CallRow<'a>) -> &'b CallRow<'a> {
        let count_failed = |row: &CallRow<'_>| row.calls.staged.failed(|_| true);
        let is_worse = |it: &&CallRow<'_>| {
            (own.viewpoint, it.viewpoint, it.port) == (CallViewpoint::Received, CallViewpoint::Reached, own.port)
                && count_failed(it) > count_failed(own)
        };
        self.rows.get(own.group).into_iter().flatten().find(is_worse).unwrap_or(own)
    }

    /// The numbers for the report.
    pub(crate) fn count_calls(&self) -> StageCounts {
        let rows = self.reach.iter().flat_map(|reach| self.list_own_rows(reach));
        let counted =
            BTreeMap::from_iter(rows.map(|row| ((row.port, row.viewpoint, row.group), self.select_worse(row))));
        let [mut staged, mut before, mut others] = <[CallTally; 3]>::default();
        for row in counted.values() {
            before.add(&row.calls.before);
            if let Some(backend) = self.backend {
                let own = Self::select_backend(row, backend);
                let mut rest = row.calls.staged.clone();
                rest.subtract(&own);
                staged.add(&own);
                others.add(&rest);
            } else {
                staged.add(&row.calls.staged);
                others.add(row.others);
            }
        }
        // No row of a backend has the requests for which a gateway found no route.
        let gateways = self.rows.values().flatten().filter(|row| row.is_of_gateway());
        for row in gateways.filter(|row| !counted.contains_key(&(row.port, row.viewpoint, row.group))) {
            for (sum, tally) in
                [(&mut staged, &row.calls.staged), (&mut before, &row.calls.before), (&mut others, row.others)]
            {
                let unrouted = tally.failed(|cause| cause == NoRoute) as u64;
                sum.requests = sum.requests.saturating_add(unrouted);
                sum.add_failures(NoRoute, unrouted);
            }
        }
        StageCounts { staged: summarize(&staged), before: summarize(&before), others: summarize(&others) }
    }

    pub(crate) fn list_untested(&self) -> UntestedCalls {
        let mut untested = UntestedCalls::default();
        let mut idle = BTreeSet::new();
        for reach in self.reach {
            let own = Vec::from_iter(self.list_own_rows(reach));
            let callers = self
                .rows
                .values()
                .flatten()
                .filter(|row| row.viewpoint == CallViewpoint::Caller && row.is_reached_by(reach));
            let pairs = own.iter().copied().filter(|row| row.viewpoint == CallViewpoint::Sent).chain(callers);
            for row in pairs.filter(|row| row.calls.tested == 0 && !row.is_accepted(self.accepted)) {
                let is_open = row.calls.staged.open_connections + row.calls.staged.streaming > 0;
                if is_open {
                    untested
                        .names
                        .insert(format!("{} (only connections and streams that were already open)", row.describe()));
                } else if row.calls.before.activity() > 0.0 {
                    untested.names.insert(row.describe());
                    if count_successes(&row.calls.before) >= EVIDENCE_CALLS && row.calls.staged.calls() == 0.0 {
                        untested.awaited = Some(row.describe());
                    }
                }
            }
            let active = BTreeSet::from_iter(own.iter().map(|row| row.group));
            // A policy for some services applies to all workloads that could call them, and most never do.
            if reach.outbound || reach.inbound {
                idle.extend(&self.list_workloads(reach) - &active);
            }
        }
        let named = model::names::list_first(idle, IDLE_NAMED_MAX);
        let line = || format!("workloads without such calls in the last hour: {named}");
        untested.names.extend((!named.is_empty()).then(line));
        untested
    }
}

fn summarize(tally: &CallTally) -> CallCounts {
    let calls = Measure::Failed.count(tally);
    CallCounts {
        total: calls.all as u64,
        failed: calls.bad as u64,
        client_errors: tally.client_errors,
        p90_ms: tally.latency_ms(0.9).map(|millis| millis.ceil() as u32),
    }
}

/// Adds the numbers of another zone.
pub(crate) fn add_counts(sum: &mut StageCounts, StageCounts { staged, before, others }: StageCounts) {
    for (sum, added) in [(&mut sum.staged, staged), (&mut sum.before, before), (&mut sum.others, others)] {
        *sum = CallCounts {
            total: sum.total.saturating_add(added.total),
            failed: sum.failed.saturating_add(added.failed),
            client_errors: sum.client_errors.saturating_add(added.client_errors),
            p90_ms: sum.p90_ms.max(added.p90_ms),
        };
    }
}
