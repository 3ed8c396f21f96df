//! A zone whose global control plane was taken out of its settings.

use model::labels::{ORIGIN, ORIGIN_GLOBAL};
use store::{Store, Txn};

use crate::link::Position;

/// Forgets how far the store of a former global control plane was received. Run it on the leader. What was received
/// stays, and users may change it now. So when the zone joins a global control plane again, everything must come again.
pub async fn forget_global(store: &dyn Store, term: u64) {
    let (state, position) = (store.snapshot(), Position::key(None));
    if state.get(&position).is_none() {
        return;
    }
    if let Err(error) = store.commit(Txn::new().require_term(term).delete(position)).await {
        tracing::warn!(%error, "could not forget the former global control plane");
        return;
    }
    let resources = state.iter().filter(|resource| resource.label(ORIGIN) == Some(ORIGIN_GLOBAL)).count();
    tracing::warn!(
        resources,
        "this zone has no global control plane any more (multizone.zone.globalAddress). It keeps the resources from \
         there, and you can change them here. If it joins again, the global control plane decides over them"
    );
}
