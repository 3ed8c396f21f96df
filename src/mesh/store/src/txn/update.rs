//! Writes that depend on the stored state: read, plan a transaction, commit it, and start again after a conflict.

use std::time::Duration;

use tokio::time::Instant;

use crate::{CommitError, ReadError, Revision, Snapshot, State, Store, Txn};

/// Which state each attempt of an [`update`] reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// [`Store::snapshot`], which never fails.
    Snapshot,
    /// [`Store::caught_up`].
    CaughtUp,
    /// [`Store::consistent`].
    Consistent,
}

impl ReadMode {
    /// Reads the state of a store in this mode.
    ///
    /// # Errors
    /// Those of [`Store::consistent`].
    pub async fn read(self, store: &dyn Store) -> Result<Snapshot, ReadError> {
        match self {
            Self::Snapshot => Ok(store.snapshot()),
            Self::CaughtUp => store.caught_up().await,
            Self::Consistent => store.consistent().await,
        }
    }
}

/// Decides whether a failed commit is followed by another attempt.
#[derive(Clone, Debug)]
pub struct ConflictRetries {
    limit: RetryLimit,
    includes_unknown: bool,
}

#[derive(Clone, Debug)]
enum RetryLimit {
    Remaining(usize),
    Deadline(Instant),
}

impl ConflictRetries {
    /// Retries conflicts until this many attempts have been made, including the first.
    pub fn attempts(attempts_max: usize) -> Self {
        Self { limit: RetryLimit::Remaining(attempts_max.saturating_sub(1)), includes_unknown: false }
    }

    /// Retries conflicts for this long, from now.
    pub fn within(timeout: Duration) -> Self {
        Self { limit: RetryLimit::Deadline(Instant::now() + timeout), includes_unknown: false }
    }

    /// Also retries a commit whose outcome is unknown. The plan must then cope with finding its own write.
    #[must_use]
    pub fn including_unknown(self) -> Self {
        Self { includes_unknown: true, ..self }
    }

    /// Counts a failed attempt, and returns whether to make another one.
    pub fn should_retry(&mut self, error: &CommitError) -> bool {
        match (error, &mut self.limit) {
            (CommitError::Unknown, _) if !self.includes_unknown => false,
            (CommitError::Guard(_) | CommitError::Unknown, RetryLimit::Deadline(deadline)) => {
                Instant::now() < *deadline
            }
            (CommitError::Guard(_) | CommitError::Unknown, RetryLimit::Remaining(remaining @ 1..)) => {
                *remaining -= 1;
                true
            }
            _ => false,
        }
    }
}

/// The result of a successful [`update`].
#[derive(Debug, PartialEq, Eq)]
pub struct Updated<T> {
    /// The value that the last plan returned with its transaction.
    pub value: T,
    /// The revision of the commit; `None` if the transaction was empty.
    pub revision: Option<Revision>,
}

/// The step at which an [`update`] failed.
#[derive(Debug, thiserror::Error)]
pub enum UpdateError<E> {
    #[error(transparent)]
    Read(ReadError),
    #[error(transparent)]
    Plan(E),
    /// The error of the last attempt.
    #[error(transparent)]
    Commit(CommitError),
}

impl<E: From<ReadError> + From<CommitError>> UpdateError<E> {
    /// Converts the errors of the store to the error type of the plan.
    pub fn flatten(self) -> E {
        match self {
            Self::Read(error) => error.into(),
            Self::Plan(error) => error,
            Self::Commit(error) => error.into(),
        }
    }
}

/// Commits the transaction that `plan` builds from the state, unless it is empty. Each retry reads and plans again.
///
/// The transaction needs guards for what the plan has read, or no conflict is detected.
///
/// # Errors
/// If a read or a plan fails, or a commit fails and is not retried.
pub async fn update<T, E>(
    store: &dyn Store,
    read: ReadMode,
    mut retries: ConflictRetries,
    mut plan: impl FnMut(&State) -> Result<(T, Txn), E>,
) -> Result<Updated<T>, UpdateError<E>> {
    loop {
        let state = read.read(store).await.map_err(UpdateError::Read)?;
        let (value, txn) = plan(&state).map_err(UpdateError::Plan)?;
        if txn.is_empty() {
            return Ok(Updated { value, revision: None });
        }
        match store.commit(txn).await {
            Ok(committed) => return Ok(Updated { value, revision: Some(committed.revision) }),
            Err(error) if retries.should_retry(&error) => {}
            Err(error) => return Err(UpdateError::Commit(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::kinds::config::Record;

    use super::*;
    use crate::{GuardFailure, MemoryStore};

    const ATTEMPT: Record<usize> = Record::fixed("attempt");

    /// Runs an update of three attempts, of which the first ones conflict. Returns the number of plans, and the result.
    async fn run(conflicts: usize) -> (usize, Option<usize>) {
        let store = MemoryStore::new();
        let mut plans = 0;
        let updated = update(&store, ReadMode::Consistent, ConflictRetries::attempts(3), |_| {
            plans += 1;
            let txn = if plans <= conflicts { Txn::new().require_present(ATTEMPT.key()) } else { Txn::new() };
            txn.put_record(&ATTEMPT, &plans).map(|txn| (plans, txn))
        });
        let value = updated.await.ok().map(|updated| updated.value);
        assert_eq!(store.snapshot().record(&ATTEMPT), value);
        (plans, value)
    }

    #[tokio::test]
    async fn a_conflict_is_planned_again_until_the_attempts_are_used() {
        assert_eq!(run(0).await, (1, Some(1)));
        assert_eq!(run(2).await, (3, Some(3)));
        assert_eq!(run(3).await, (3, None));
    }

    #[tokio::test]
    async fn an_empty_transaction_is_not_committed() {
        let store = MemoryStore::new();
        let updated =
            update(&store, ReadMode::Snapshot, ConflictRetries::attempts(1), |_| Ok::<_, ()>((7, Txn::new()))).await;
        assert_eq!(updated.unwrap(), Updated { value: 7, revision: None });
    }

    #[test]
    fn only_conflicts_are_retried_and_unknown_outcomes_on_request() {
        let conflict = CommitError::Guard(GuardFailure::Exists(ATTEMPT.key()));
        let errors = [conflict, CommitError::Unknown, CommitError::NoLeader { waited_ms: 1 }];
        for (retries, expected) in [
            (ConflictRetries::attempts(2), [true, false, false]),
            (ConflictRetries::attempts(2).including_unknown(), [true, true, false]),
            (ConflictRetries::within(Duration::from_secs(3600)), [true, false, false]),
            (ConflictRetries::within(Duration::ZERO).including_unknown(), [false; 3]),
        ] {
            assert_eq!(errors.each_ref().map(|error| retries.clone().should_retry(error)), expected, "{retries:?}");
        }
    }
}
