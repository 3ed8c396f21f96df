//! Writes changes to a ZoneInsight, and retries when they conflict with other writes.

use std::time::Duration;

use model::kinds::zone::Zone;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::ZONE;
use model::{Key, Labels, Spec};
use store::{CommitError, ConflictRetries, ReadError, ReadMode, State, Store, Txn, UpdateError};

/// How many times a write is attempted while it conflicts with other writes of the same ZoneInsight.
const TRIES_MAX: usize = 10;

/// Why an insight could not be written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InsightError {
    /// The store could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The store did not commit the write.
    #[error(transparent)]
    Commit(#[from] CommitError),
    /// The ZoneInsight could not be encoded.
    #[error(transparent)]
    Encoding(#[from] serde_json::Error),
    /// The task that writes did not finish, for example because the control plane is shutting down.
    #[error(transparent)]
    Ended(#[from] tokio::task::JoinError),
}

/// Records in the ZoneInsight that a zone's gRPC call has ended. Retries for about ten minutes, because other instances reject
/// the zone until the write succeeds.
pub(super) async fn close(store: &dyn Store, zone: &str, change: impl Fn(&mut ZoneInsight)) {
    const ROUNDS_MAX: usize = 1200;
    if let Err(error) = edit_with_retries(store, zone, ROUNDS_MAX, change).await {
        tracing::warn!(zone, %error, "could not record the end of a zone's stream in its ZoneInsight");
    }
}

/// Changes an existing ZoneInsight in up to `rounds` attempts, with a pause between them. An attempt can conflict with writes
/// from other gRPC calls that use the zone's token. Those calls are rate-limited, so conflicts come only in bursts.
pub(super) async fn edit_with_retries(
    store: &dyn Store,
    zone: &str,
    rounds: usize,
    change: impl Fn(&mut ZoneInsight),
) -> Result<(), InsightError> {
    const PAUSE: Duration = Duration::from_millis(500);
    for _ in 1..rounds {
        if edit(store, zone, Missing::Skip, &change).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(PAUSE).await;
    }
    edit(store, zone, Missing::Skip, change).await
}

/// Tells [`edit`] what to do if the Zone does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Missing {
    /// Create the Zone.
    Create,
    /// Write nothing, because the Zone was deleted.
    Skip,
}

/// Changes the insight of a zone.
pub(crate) async fn edit(
    store: &dyn Store,
    zone: &str,
    missing: Missing,
    change: impl Fn(&mut ZoneInsight),
) -> Result<(), InsightError> {
    let plan = move |state: &State| build_transaction(state, zone, missing, &change).map(|txn| ((), txn));
    let updated = store::update(store, ReadMode::Snapshot, ConflictRetries::attempts(TRIES_MAX), plan).await;
    updated.map(drop).map_err(UpdateError::flatten)
}

fn build_transaction(
    state: &State,
    zone: &str,
    missing: Missing,
    change: impl Fn(&mut ZoneInsight),
) -> Result<Txn, InsightError> {
    let owner = Key::global(ZONE, zone);
    let mut txn = Txn::new();
    if state.get(&owner).is_some() {
        txn = txn.require_present(owner.clone());
    } else if missing == Missing::Create {
        let spec = Spec::from_typed(Zone { enabled: Some(true) })?;
        txn = txn.require_absent(owner.clone()).put(owner.clone(), Labels::new(), spec);
    } else {
        return Ok(Txn::new());
    }
    let key = ZoneInsight::key(zone);
    txn = txn.require_as_in(state, key.clone());
    let mut insight = state.spec::<ZoneInsight>(&key).cloned().unwrap_or_default();
    change(&mut insight);
    Ok(txn.put_owned(key, Labels::new(), Spec::from_typed(insight)?, owner))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt;
    use model::kinds::zone_insight::KdsSubscription;
    use store::MemoryStore;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_end_of_a_call_is_written_although_others_keep_writing() {
        let store = MemoryStore::new();
        let conflicts = AtomicUsize::new(0);
        let add = |insight: &mut ZoneInsight| insight.subscriptions.push(KdsSubscription::default());
        edit(&store, "east", Missing::Create, add).await.unwrap();
        let clear = |insight: &mut ZoneInsight| {
            if conflicts.fetch_add(1, Ordering::Relaxed) < 3 * TRIES_MAX {
                edit(&store, "east", Missing::Skip, add).now_or_never().unwrap().unwrap();
            }
            insight.subscriptions.clear();
        };
        close(&store, "east", clear).await;
        assert!(store.snapshot().spec::<ZoneInsight>(&ZoneInsight::key("east")).unwrap().subscriptions.is_empty());
    }
}
