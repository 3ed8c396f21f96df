//! Finds the failures that cause others: a service fails, because its own calls do.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api_types::checks::{CheckSeverity, codes};
use call_stats::FailureCause::{
    ApplicationError, CircuitBreaker, ConnectionReset, Denied, NoResponse, RateLimit, Timeout,
};
use call_stats::Symptom;

use super::facts::{TrafficFacts, ZoneSeries};
use super::problems::CallProblem;
use super::severity::to_code;

/// A cause can be noticed this much later than its effect: a call is reported when it ends.
const LAG_S: u32 = 60;
/// Requests that are refused or denied explain the failures of their caller only if they are this share of them.
const EXPLAINED_SHARE: f64 = 0.25;

/// Marks the problems that others cause, and sorts the deepest first.
pub(super) fn order<'a>(facts: &TrafficFacts<'_>, mut problems: Vec<CallProblem<'a>>) -> Vec<CallProblem<'a>> {
    let causes = find_causes(facts, &problems);
    let mut depths = vec![0; problems.len()];
    let mut effects = vec![0; problems.len()];
    for index in 0..problems.len() {
        let Some((root, depth)) = find_root(&causes, index) else { continue };
        (depths[index], effects[root]) = (depth, effects[root] + 1);
        problems[index].root = Some(&problems[root].port.service);
        if problems[index].code.severity == CheckSeverity::Error {
            // Whether or not the first failure was intended, it breaks a service.
            let root = &mut problems[root];
            root.code = match (root.code.severity, root.episode.symptom) {
                (CheckSeverity::Error, _) => root.code,
                (_, Symptom::Failing(cause)) => to_code(cause),
                (_, Symptom::Unanswered) => codes::CONNECTION_RESET,
                (_, Symptom::ClientErrors) => codes::ONLY_CLIENT_ERRORS,
                (_, Symptom::Stalled) => codes::NO_RESPONSE,
                _ => codes::DEPENDENCY_SLOW,
            };
            root.has_effects = true;
            problems[index].code = codes::DEPENDENCY_FAILING;
        }
    }
    let mut ranked: Vec<_> = problems.into_iter().enumerate().collect();
    ranked.sort_by_key(|(index, it)| {
        (it.code.severity, depths[*index], Reverse(effects[*index]), Reverse(it.episode.recent.failed(|_| true) as u64))
    });
    ranked.into_iter().map(|(_, problem)| problem).collect()
}

/// For each problem, those of the calls that its service makes. The most likely cause comes first.
fn find_causes(facts: &TrafficFacts<'_>, problems: &[CallProblem<'_>]) -> Vec<Vec<usize>> {
    let count_bad =
        |problem: &CallProblem<'_>, series: &ZoneSeries| problem.episode.count(&facts.sum_current(series)).bad;
    // For each service, the problems of its own calls, and how many of those calls have them.
    let mut by_caller = BTreeMap::<&str, BTreeMap<usize, f64>>::new();
    for (index, problem) in problems.iter().enumerate() {
        for series in &problem.series {
            for service in series.subject.workload().into_iter().flat_map(|it| &it.services) {
                *by_caller.entry(service).or_default().entry(index).or_default() += count_bad(problem, series);
            }
        }
    }
    let rank_causes = |effect: &CallProblem<'_>| {
        let failed: f64 = effect.series.iter().map(|series| count_bad(effect, series)).sum();
        let services = facts.directory.with_members(&effect.port.service);
        let calls = services.filter_map(|service| by_caller.get(service)).flatten();
        let possible = calls.filter(|(index, bad)| {
            let cause = &problems[**index];
            can_cause(cause, effect) && (!is_refusal(cause) || **bad >= EXPLAINED_SHARE * failed)
        });
        // Failures come before refusals, and then the count that is nearest to that of the effect.
        let mut ranked = Vec::from_iter(possible.map(|(index, bad)| {
            let is_other_kind = is_refusal(&problems[*index]) != (effect.episode.symptom == Symptom::ClientErrors);
            (is_other_kind, ((bad + 1.0) / (failed + 1.0)).ln().abs(), *index)
        }));
        ranked.sort_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        ranked.into_iter().map(|(.., index)| index).collect()
    };
    problems.iter().map(rank_causes).collect()
}

/// Whether requests get an answer that their caller may expect and handle.
fn is_refusal(CallProblem { episode, code, .. }: &CallProblem<'_>) -> bool {
    episode.symptom == Symptom::ClientErrors || (*code == codes::CALLS_DENIED && episode.recent.requests > 0)
}

fn can_cause(cause: &CallProblem<'_>, effect: &CallProblem<'_>) -> bool {
    let is_possible = match effect.episode.symptom {
        _ if cause.episode.symptom == Symptom::Stopped => false,
        Symptom::Failing(ApplicationError | Timeout | NoResponse | ConnectionReset | CircuitBreaker)
        | Symptom::Waiting
        | Symptom::Cancelled
        | Symptom::Stalled
        | Symptom::Slow => true,
        // An application passes on the status that it gets.
        Symptom::ClientErrors => {
            matches!(cause.episode.symptom, Symptom::ClientErrors | Symptom::Failing(Denied | RateLimit))
        }
        _ => effect.code == codes::HEALTH_CHECK_FAILED,
    };
    // A warning can be the normal state. It explains only what began with it.
    let is_in_time = cause.episode.since.abs_diff(effect.episode.since) <= LAG_S
        || (cause.code.severity == CheckSeverity::Error && cause.episode.since < effect.episode.since);
    is_possible && is_in_time && cause.port.service != effect.port.service
}

/// Follows the most likely causes to a problem that has none, and returns it with the number of calls to it. `None` for such a
/// problem, and in a circle.
fn find_root(causes: &[Vec<usize>], start: usize) -> Option<(usize, usize)> {
    let mut seen = BTreeSet::new();
    let mut pending = vec![(start, 0)];
    while let Some((index, depth)) = pending.pop() {
        if depth > 0 && causes[index].is_empty() {
            return Some((index, depth));
        }
        if seen.insert(index) {
            pending.extend(causes[index].iter().rev().map(|cause| (*cause, depth + 1)));
        }
    }
    None
}
