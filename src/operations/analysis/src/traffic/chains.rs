//! Finds the failures that cause others: a service fails, because its own calls do.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api_types::checks::{CheckSeverity, codes};
use call_stats::FailureCause::{ApplicationError, CircuitBreaker, ConnectionReset, NoResponse, Timeout};
use call_stats::Symptom;

use super::directory::MeshDirectory;
use super::problems::CallProblem;
use super::wording::to_code;

/// A cause can be noticed this much later than its effect: a call is reported when it ends.
const LAG_S: u32 = 60;

/// Marks the problems that others cause, and sorts the deepest first.
pub(super) fn order<'a>(directory: &MeshDirectory, mut problems: Vec<CallProblem<'a>>) -> Vec<CallProblem<'a>> {
    let causes = find_causes(directory, &problems);
    let (mut depths, mut effects) = (vec![0; problems.len()], vec![0; problems.len()]);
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
                (_, Symptom::ClientErrors) => codes::APPLICATION_ERRORS,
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

/// For each problem, those of the calls that its service makes.
fn find_causes(directory: &MeshDirectory, problems: &[CallProblem<'_>]) -> Vec<Vec<usize>> {
    let mut by_caller = BTreeMap::<&str, BTreeSet<usize>>::new();
    for (index, problem) in problems.iter().enumerate() {
        for service in problem.series.iter().filter_map(|it| it.subject.workload()).flat_map(|it| &it.services) {
            by_caller.entry(service).or_default().insert(index);
        }
    }
    let causes_of = |effect: &CallProblem<'_>| {
        let services = directory.with_members(&effect.port.service);
        let calls = services.filter_map(|service| by_caller.get(service)).flatten().copied();
        calls.filter(|index| can_cause(&problems[*index], effect)).collect()
    };
    problems.iter().map(causes_of).collect()
}

fn can_cause(cause: &CallProblem<'_>, effect: &CallProblem<'_>) -> bool {
    let depends_on_application = effect.code == codes::HEALTH_CHECK_FAILED
        || matches!(
            effect.episode.symptom,
            Symptom::Failing(ApplicationError | Timeout | NoResponse | ConnectionReset | CircuitBreaker)
                | Symptom::Waiting
                | Symptom::Slow
        );
    // A warning can be the normal state. It explains only what began with it.
    let is_in_time = cause.episode.since.abs_diff(effect.episode.since) <= LAG_S
        || (cause.code.severity == CheckSeverity::Error && cause.episode.since < effect.episode.since);
    depends_on_application && is_in_time && cause.port.service != effect.port.service
}

/// The nearest problem without a cause, and how many calls away it is. `None` for such a problem, and in a circle.
fn find_root(causes: &[Vec<usize>], start: usize) -> Option<(usize, usize)> {
    let (mut seen, mut level, mut depth) = (BTreeSet::from([start]), vec![start], 0);
    while !level.is_empty() {
        level = level.iter().flat_map(|index| &causes[*index]).copied().filter(|cause| seen.insert(*cause)).collect();
        depth += 1;
        if let Some(root) = level.iter().find(|index| causes[**index].is_empty()) {
            return Some((*root, depth));
        }
    }
    None
}
