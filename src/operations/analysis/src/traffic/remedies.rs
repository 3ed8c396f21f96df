//! Judges the trial of a rollback. It is advised only if it repairs the failing calls, breaks no others, and grants no more.

use std::collections::BTreeSet;

use api_types::{BrokenCalls, CallChange, MeshEffect, RecentChange, RequestExplanation, RequestVerdict, ZoneEffects};
use call_stats::FailureCause::{Blocked, Denied, NoRoute};
use call_stats::Symptom;
use model::Key;
use model::registry::MESH_PASSTHROUGH;
use xds::view::name_workload;

use super::facts::TrafficFacts;
use super::problems::CallProblem;
use super::severity::has_worked;

/// One write can change many policies of the kind that decides about a problem.
const SUSPECTS_MAX: usize = 5;

/// The failing calls of one problem, with the names that a preview has for their ends.
#[derive(Debug, Default)]
pub struct NeededCalls {
    /// Workloads and SPIFFE IDs.
    callers: BTreeSet<String>,
    /// Workloads.
    servers: BTreeSet<String>,
}

impl TrafficFacts<'_> {
    /// The revisions and resources of the writes whose rollback is worth a trial. `changes` are the writes in the mesh.
    pub fn list_suspected_writes(&self, problem: &CallProblem<'_>, changes: &[RecentChange]) -> Vec<(u64, Key)> {
        let is_accident = problem.root.is_none() && problem.intended_denials == 0;
        let ranked = if is_accident { self.rank_changes(problem, changes) } else { Vec::new() };
        let decisive = ranked.into_iter().filter(|it| it.is_decisive).map(|it| it.change).take(SUSPECTS_MAX);
        // A preview does not tell which outside hosts a MeshPassthrough opens.
        let own = decisive.filter(|it| it.zone.is_none() && it.resource.kind != MESH_PASSTHROUGH.name);
        own.filter_map(|it| it.revision.zip(it.resource.key())).collect()
    }

    /// The calls of a problem, if its cause is gone in the explanations of all of [`Self::suggest_requests`].
    pub fn find_repaired_calls(&self, problem: &CallProblem<'_>, after: &[RequestExplanation]) -> Option<NeededCalls> {
        let is_repaired = |explanation: &RequestExplanation| {
            let mut rest = CallProblem { policies: Vec::new(), ..problem.clone() };
            self.add_explanation(&mut rest, explanation);
            explanation.verdict == RequestVerdict::Allowed
                && !rest.policies.iter().any(|it| problem.policies.contains(it))
        };
        // Only the past tells whether the former value of a limit is enough.
        let is_refusal = matches!(problem.episode.symptom, Symptom::Failing(Denied | Blocked | NoRoute));
        let has_cause = !problem.policies.is_empty() && (is_refusal || has_worked(&problem.episode));
        (has_cause && !after.is_empty() && after.iter().all(is_repaired)).then(|| {
            let workloads = problem.series.iter().filter_map(|it| Some(it.subject.workload()?.name.clone()));
            let servers = problem.endpoints.keys().filter_map(|it| {
                Some(name_workload(&self.directory.find_dataplane(&it.zone, &it.name)?.meta.labels, &it.name))
            });
            let ids = after.iter().filter_map(|it| it.from.spiffe_id.clone());
            NeededCalls { callers: workloads.chain(ids).collect(), servers: servers.collect() }
        })
    }
}

/// Whether a write with these effects is known to break no call that was seen, and to allow only the `needed` ones.
pub fn is_harmless(effects: &ZoneEffects, needed: &[NeededCalls]) -> bool {
    let is_needed = |caller: &String, server: &String| {
        let workload = server.rsplit(' ').next().and_then(|it| it.split(':').next()).unwrap_or_default();
        needed.iter().any(|it| it.callers.contains(caller) && it.servers.contains(workload))
    };
    let are_needed = |CallChange { callers, servers, .. }: &CallChange| {
        (callers.total, servers.total) == (callers.items.len(), servers.items.len())
            && callers.items.iter().all(|caller| servers.items.iter().all(|server| is_needed(caller, server)))
    };
    // Servers know their foreign callers, and `denied_callers` has them. Nobody knows the clients of a gateway.
    let may_be_made = |BrokenCalls { callers, service, measured, .. }: &BrokenCalls| {
        let mut known = callers.items.iter().filter(|caller| !caller.foreign || service.contains("://"));
        *measured || known.any(|caller| caller.calls_per_second != Some(0.0))
    };
    let is_harmless = |MeshEffect { allowed_calls, broken_calls, denied_callers, unchecked_calls, .. }: &MeshEffect| {
        (allowed_calls.total, denied_callers.total) == (allowed_calls.items.len(), 0)
            && allowed_calls.items.iter().all(are_needed)
            && !broken_calls.items.iter().any(may_be_made)
            && unchecked_calls.is_empty()
    };
    effects.unapplied.is_empty() && effects.meshes.iter().all(|mesh| is_harmless(&mesh.effect))
}
