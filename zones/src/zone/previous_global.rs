//! Cleans up a zone's store after the global control plane was removed from the zone's settings.

use model::labels::{ORIGIN, ORIGIN_GLOBAL};
use store::{Store, Txn};

use crate::link::Position;

/// Deletes the zone's resume position for its previous global control plane. Must run on the leader.
///
/// The received resources stay in the store, and users may now change them. If the zone later connects to a global control plane
/// again, the missing position forces a full sync, which overwrites the users' changes.
pub async fn forget_global(store: &dyn Store, term: u64) {
    let state = store.snapshot();
    let position = Position::key(None);
    if state.get(&position).is_none() {
        return;
    }
    if let Err(error) = store.commit(Txn::new().require_term(term).delete(position)).await {
        tracing::warn!(%error, "could not delete the stored position of the previous global control plane");
        return;
    }
    let resources = state.iter().filter(|resource| resource.label(ORIGIN) == Some(ORIGIN_GLOBAL)).count();
    tracing::warn!(
        resources,
        "this zone has no global control plane any more (multizone.zone.globalAddress). It keeps the resources from \
         there, and you can change them here. If it joins again, the global control plane overwrites them"
    );
}
