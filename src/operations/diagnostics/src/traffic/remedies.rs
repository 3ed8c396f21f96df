//! Tries the rollbacks that may end problems, so that only safe ones are advised.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use analysis::traffic::{CallProblem, NeededCalls, ProblemRequest, TrafficFacts, is_harmless};
use api_types::{RecentChange, ZoneEffects};
use futures::future::BoxFuture;
use model::Key;
use store::{DraftState, State, Txn};
use tokio::time::{Instant, timeout_at};

use super::collect::TrafficInspector;
use crate::explain::Explainer;

/// A rollback whose trial takes longer is not advised.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// Computes the effects of a write in all zones. A preview reads the traffic itself, so this trait breaks the cycle.
pub(crate) trait RemedyPreviewer: Send + Sync {
    /// `None` if a zone does not answer.
    fn preview<'a>(&'a self, txn: &'a Txn) -> BoxFuture<'a, Option<ZoneEffects>>;
}

impl TrafficInspector {
    /// Marks the problems whose rollback is safe. `changes` are the writes in the mesh.
    pub(super) async fn try_rollbacks(
        &self,
        state: &State,
        facts: &TrafficFacts<'_>,
        problems: &mut [CallProblem<'_>],
        changes: &[RecentChange],
    ) {
        let mut suspects = BTreeMap::<_, Vec<_>>::new();
        for (index, problem) in problems.iter().enumerate() {
            for write in facts.list_suspected_writes(problem, changes) {
                suspects.entry(write).or_default().push(index);
            }
        }
        let deadline = Instant::now() + TRIAL_TIMEOUT;
        for ((revision, key), indexes) in suspects.into_iter().rev() {
            let open =
                problems.iter_mut().enumerate().filter(|(at, it)| indexes.contains(at) && it.safe_rollback.is_none());
            let trial = self.try_rollback(state, facts, (revision, &key), open.map(|(_, it)| it).collect(), deadline);
            timeout_at(deadline, trial).await.ok();
        }
    }

    /// `problems` are all that suspect this write.
    async fn try_rollback(
        &self,
        state: &State,
        facts: &TrafficFacts<'_>,
        (revision, key): (u64, &Key),
        problems: Vec<&mut CallProblem<'_>>,
        deadline: Instant,
    ) -> Option<()> {
        let txn = self.changes.history.plan_undo(state, revision, key, &self.site)?;
        let mut draft = DraftState::new(self.store.snapshot(), clock::now());
        draft.apply(&txn).ok()?;
        let explainer = Explainer { draft: Some(Arc::new(draft)), ..self.explainer.clone() };
        let mut repaired = Vec::new();
        let mut needed = Vec::<NeededCalls>::new();
        for problem in problems {
            let mut after = Vec::new();
            for ProblemRequest { from, to, request, .. } in facts.suggest_requests(problem) {
                // No timeout interrupts an explanation that this process computes.
                let explaining = (Instant::now() < deadline)
                    .then(|| explainer.explain_request(state, &key.mesh, &from, to, request))?;
                after.push(explaining.await.ok()?);
            }
            if let Some(calls) = facts.find_repaired_calls(problem, &after) {
                needed.push(calls);
                repaired.push(problem);
            }
        }
        let effects = self.remedies.as_ref().filter(|_| !repaired.is_empty())?.preview(&txn).await?;
        is_harmless(&effects, &needed)
            .then(|| repaired.into_iter().for_each(|problem| problem.safe_rollback = Some((revision, key.clone()))))
    }
}
