//! The problems of the calls in a mesh, for `top`, explanations and the web interface. They come from the evaluation of `/check`,
//! which reads the tables of all replicas, so requests that follow each other share one result.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use api_types::TrafficProblem;
use store::State;

use crate::inspector::Inspector;

/// Shorter than the interval at which proxies report.
const LIFETIME: Duration = Duration::from_secs(2);

type CachedProblems = BTreeMap<String, (Instant, Arc<[TrafficProblem]>)>;

/// The last result for each mesh. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct ProblemCache(Arc<Mutex<CachedProblems>>);

impl ProblemCache {
    fn lock_current(&self) -> MutexGuard<'_, CachedProblems> {
        let mut meshes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        meshes.retain(|_, (time, _)| time.elapsed() < LIFETIME);
        meshes
    }

    /// After this, no page shows a result that is older than a check.
    pub(super) fn clear(&self) {
        self.lock_current().clear();
    }
}

impl Inspector {
    /// Errors first, and of those the root causes.
    pub async fn list_call_problems(&self, state: &State, mesh: &str) -> Arc<[TrafficProblem]> {
        if let Some((_, problems)) = self.problem_cache.lock_current().get(mesh) {
            return Arc::clone(problems);
        }
        let problems = Box::pin(self.evaluate_traffic(state, Some(mesh))).await.problems;
        let problems = Arc::from_iter(problems.into_iter().map(|(_, problem)| problem));
        self.problem_cache.lock_current().insert(mesh.to_owned(), (Instant::now(), Arc::clone(&problems)));
        problems
    }
}
