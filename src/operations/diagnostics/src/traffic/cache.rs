//! Keeps the problems of calls for a moment.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api_types::TrafficProblem;
use tokio::time::Instant;

type CachedProblems = BTreeMap<String, (Instant, Arc<[TrafficProblem]>)>;

/// The problems of the calls in each mesh, and when they were found. Their evaluation reads the tables of all replicas, so
/// requests that follow each other share one result. Clones share it too.
#[derive(Clone, Default)]
pub(crate) struct ProblemCache(Arc<Mutex<CachedProblems>>);

impl ProblemCache {
    const LIFETIME: Duration = Duration::from_secs(2);

    /// Drops the results that have expired.
    pub(crate) fn lock(&self) -> MutexGuard<'_, CachedProblems> {
        let mut meshes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        meshes.retain(|_, (time, _)| time.elapsed() < Self::LIFETIME);
        meshes
    }
}
