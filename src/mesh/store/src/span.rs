//! The tracing span of a commit.

use tracing::{Instrument, field};

use crate::{CommitError, Committed};

/// Runs a commit in the span `commit`, a child of the caller's span, and records its revision.
pub fn in_commit_span(
    commit: impl Future<Output = Result<Committed, CommitError>>,
) -> impl Future<Output = Result<Committed, CommitError>> {
    let span = tracing::info_span!("commit", revision = field::Empty);
    let recorded = span.clone();
    let commit = Box::pin(commit);
    async move {
        let result = commit.await;
        match &result {
            Ok(committed) => {
                // OpenTelemetry would export an unsigned number as a text.
                recorded.record("revision", committed.revision.0.cast_signed());
                tracing::debug!(changes = committed.batch.changes.len(), "transaction stored");
            }
            Err(error) => tracing::debug!(%error, "transaction failed"),
        }
        result
    }
    .instrument(span)
}
