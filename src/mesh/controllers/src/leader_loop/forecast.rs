//! Runs the controllers on a draft, to learn what they would derive from its writes.

use model::kinds::mesh_trust::rollout::{ACKNOWLEDGED, TrustStage};
use model::registry::{HOSTNAME_GENERATOR, MESH, MESH_TRUST};
use model::{Change, Timestamp};
use store::{DraftState, GuardFailure, Snapshot, Txn};
use tracing::subscriber::{NoSubscriber, with_default};

use super::concerns;
use crate::{ControllerSettings, Index, Pass, ReconcileState, WorkSet, reconcile_all};

/// A rotation needs about ten passes, and each pass creates four CAs. Beyond this number the forecast is reported as unfinished.
const PASSES_MAX: usize = 64;

/// Adds the writes of the controllers to a draft, and returns whether they came to an end. It assumes that proxies acknowledge new
/// CAs, that Vault signs them, and that no timeout passes.
///
/// # Errors
/// If a controller writes what the state refuses.
pub fn forecast(draft: &mut DraftState, settings: &ControllerSettings) -> Result<bool, GuardFailure> {
    let mut changes = draft.changes();
    if !changes.iter().any(concerns) {
        return Ok(true);
    }
    let (mut work_set, mut remembered) = (WorkSet::default(), ReconcileState::default());
    let mut index = if changes.iter().any(|change| [MESH, HOSTNAME_GENERATOR].contains(&change.key.kind)) {
        changes.clear();
        Index::from_state(draft.state(), settings, &mut work_set)
    } else {
        Index::from_state(draft.base(), settings, &mut WorkSet::default())
    };
    for _ in 0..PASSES_MAX {
        changes.iter().for_each(|change| index.follow(change, draft.state(), &mut work_set));
        let state = Snapshot::new(draft.state().clone());
        let mut pass = Pass::new(state, index.clone(), std::mem::take(&mut work_set), Timestamp::now()).for_forecast();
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
