//! Transactions that are applied to a copy of a state, and never committed.

use std::collections::BTreeSet;

use model::{Change, Key, Timestamp};

use crate::{GuardFailure, Snapshot, State, Txn};

/// A state with writes that no store has seen.
#[derive(Clone)]
pub struct DraftState {
    base: Snapshot,
    state: State,
    written: BTreeSet<Key>,
    now: Timestamp,
}

impl DraftState {
    /// A draft without writes. Those that follow get the time `now`.
    pub fn new(base: Snapshot, now: Timestamp) -> Self {
        Self { state: (*base).clone(), base, written: BTreeSet::new(), now }
    }

    /// The state without the writes.
    pub fn base(&self) -> &State {
        &self.base
    }

    /// The state with them.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Applies a transaction in term 0, and returns its changes.
    ///
    /// # Errors
    /// The first guard that fails.
    pub fn apply(&mut self, txn: &Txn) -> Result<Vec<Change>, GuardFailure> {
        let batch = self.state.apply(txn, self.now, 0)?;
        self.written.extend(batch.changes.iter().map(|change| change.key.clone()));
        Ok(batch.changes.to_vec())
    }

    /// The resources whose labels, spec or status differ from the base, by key.
    pub fn changes(&self) -> Vec<Change> {
        let change = |key: &Key| {
            let before = self.base.get(key);
            let after = self.state.get(key);
            let [old, new] = [before, after].map(|it| it.map(|it| (&it.meta.labels, &it.spec, &it.status)));
            (old != new).then(|| Change { key: key.clone(), before: before.cloned(), after: after.cloned() })
        };
        self.written.iter().filter_map(change).collect()
    }
}
