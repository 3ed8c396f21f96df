//! Completes problems with the policies behind them, and the changes before them.

use std::time::Duration;

use analysis::traffic::{ProblemRequest, TrafficFacts};
use api_types::TrafficProblem;
use api_types::checks::{CheckCode, codes};
use futures::stream::{self, StreamExt};
use store::State;
use tokio::time::{Instant, timeout_at};

use super::collect::TrafficInspector;

/// Each explanation generates the configuration of a proxy. Further problems, and those that take longer, name no policy.
/// New denials have only the time limit, because they are errors unless their explanation shows a `deny`.
const EXPLAINED_MAX: usize = 20;
const EXPLAIN_TIMEOUT: Duration = Duration::from_secs(3);

impl TrafficInspector {
    /// The problems of some calls in a mesh.
    pub(super) async fn diagnose(
        &self,
        state: &State,
        mesh: &str,
        facts: &TrafficFacts<'_>,
    ) -> Vec<(CheckCode, TrafficProblem)> {
        let changes = self.changes.list_changes(state, mesh).await;
        let mut problems = facts.find_problems(&changes);
        let mut requests = Vec::new();
        for (index, problem) in problems.iter().enumerate() {
            requests.extend(facts.suggest_requests(problem).into_iter().enumerate().map(|it| (index, it)));
        }
        requests.sort_by_key(|(_, (caller, request))| (*caller > 0, !request.is_likely));
        let deadline = Instant::now() + EXPLAIN_TIMEOUT;
        let mut asked = Vec::new();
        for (index, (_, ProblemRequest { from, to, request, .. })) in requests {
            if asked.len() < EXPLAINED_MAX || problems[index].code == codes::CALLS_NEWLY_DENIED {
                asked.push(async move {
                    // No timeout interrupts an explanation that this process computes.
                    let explaining = (Instant::now() < deadline)
                        .then(|| self.explainer.explain_request(state, mesh, &from, to, request))?;
                    Some((index, timeout_at(deadline, explaining).await.ok()?.ok()?))
                });
            }
        }
        let explanations: Vec<_> = stream::iter(asked).buffer_unordered(EXPLAINED_MAX).collect().await;
        for (index, explanation) in explanations.into_iter().flatten() {
            facts.add_explanation(&mut problems[index], &explanation);
        }
        Box::pin(self.try_rollbacks(state, facts, &mut problems, &changes)).await;
        facts.tolerate(&self.tolerated_services, &mut problems);
        problems.iter().map(|problem| (problem.code, facts.describe_problem(problem, &changes))).collect()
    }
}
