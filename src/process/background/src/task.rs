//! Names for long-running tasks.

use std::panic::{AssertUnwindSafe, resume_unwind};

use futures::FutureExt;
use tracing::Instrument;

/// Runs `task` in the span `task`, whose field `name` appears in all its log lines except those of the level `info`.
///
/// A panic is logged and counted in `actor_panics_total`, and then continues to unwind. The span has no parent, because a
/// task outlives the request that starts it.
pub fn named<F: Future>(name: &'static str, task: F) -> impl Future<Output = F::Output> {
    AssertUnwindSafe(Box::pin(task))
        .catch_unwind()
        .map(|outcome| {
            outcome.unwrap_or_else(|panic| {
                tracing::error!("a background task panicked");
                metrics::counter!("actor_panics_total", "actor" => "task").increment(1);
                resume_unwind(panic)
            })
        })
        .instrument(tracing::info_span!(parent: None, "task", name))
}
