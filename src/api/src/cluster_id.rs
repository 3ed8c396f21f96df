//! The ID of this group of control planes.

use model::kinds::config::CLUSTER_ID_RECORD;

/// Empty until the first leader has written it.
pub(crate) fn read(state: &store::State) -> String {
    state.record(&CLUSTER_ID_RECORD).unwrap_or_default()
}
