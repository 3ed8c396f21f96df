//! Runs the controllers on a draft, to learn what they would derive from its writes.

use std::sync::{Arc, Mutex, PoisonError};

use model::Change;
use model::kinds::mesh_trust::rollout::{ACKNOWLEDGED, TrustStage};
use model::registry::{HOSTNAME_GENERATOR, MESH, MESH_TRUST};
use store::{DraftState, Fingerprint, GuardFailure, Snapshot, State, Txn};
use tracing::subscriber::{NoSubscriber, with_default};

use super::{IndexedState, concerns};
use crate::{ControllerSettings, Index, Pass, ReconcileState, WorkSet, reconcile_all};

/// A rotation needs about ten passes, and each pass creates four CAs. Beyond this number the forecast is reported as unfinished.
const PASSES_MAX: usize = 64;

/// The last index that the leader or a forecast has used. A forecast adds the changes since then. Clones share it.
#[derive(Clone, Default)]
pub struct IndexCache(Arc<Mutex<Option<(IndexedState, Fingerprint)>>>);

impl IndexCache {
    /// Keeps the index of this state.
    pub(super) fn store(&self, state: &State, index: &Index) {
        let indexed = IndexedState { revision: state.revision(), index: index.clone(), work_set: WorkSet::default() };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((indexed, state.fingerprint()));
    }

    /// The index of a state. The work set is that of the resources which had to be indexed for it.
    pub(crate) fn update(&self, state: &State, settings: &ControllerSettings) -> IndexedState {
        let cached = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let indexed = match cached.filter(|(it, fingerprint)| state.fingerprint_at(it.revision) == Some(*fingerprint)) {
            Some((indexed, _)) => indexed.follow(state, settings),
            None => IndexedState::anew(state, settings),
        };
        self.store(state, &indexed.index);
        indexed
    }
}

/// Adds the writes of the controllers to a draft, and returns whether they came to an end. It assumes that proxies acknowledge new
/// CAs, that Vault signs them, and that no timeout passes.
///
/// # Errors
/// If a controller writes what the state refuses.
pub fn forecast(
    draft: &mut DraftState,
    settings: &ControllerSettings,
    cache: &IndexCache,
) -> Result<bool, GuardFailure> {
    let mut changes = draft.changes();
    if !changes.iter().any(concerns) {
        return Ok(true);
    }
    let mut work_set = WorkSet::default();
    let mut remembered = ReconcileState::default();
    let mut index = if changes.iter().any(|change| [MESH, HOSTNAME_GENERATOR].contains(&change.key.kind)) {
        changes.clear();
        Index::from_state(draft.state(), settings, &mut work_set)
    } else {
        cache.update(draft.base(), settings).index
    };
    for _ in 0..PASSES_MAX {
        changes.iter().for_each(|change| index.follow(change, draft.state(), &mut work_set));
        let state = Snapshot::new(draft.state().clone());
        let mut pass = Pass::new(state, index.clone(), std::mem::take(&mut work_set), clock::now()).for_forecast();
        // The log must not report deletions that do not happen.
        with_default(NoSubscriber::default(), || reconcile_all(&mut pass, false, settings, &mut remembered));
        changes = draft.apply(&pass.finish(0).0)?;
        if changes.is_empty() {
            return Ok(true);
        }
        changes.extend(draft.apply(&acknowledgements(&changes))?);
    }
    Ok(false)
}

fn acknowledgements(changes: &[Change]) -> Txn {
    let trusts = changes.iter().filter(|change| change.key.kind == MESH_TRUST).flat_map(|change| &change.after);
    trusts.filter(|trust| TrustStage::pending(trust).is_some()).fold(Txn::new(), |txn, trust| {
        let mut labels = trust.meta.labels.clone();
        labels.insert(ACKNOWLEDGED.to_owned(), "true".to_owned());
        txn.put(trust.key.clone(), labels, trust.spec.clone())
    })
}
