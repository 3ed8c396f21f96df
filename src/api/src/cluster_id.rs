//! The ID of this group of control planes.

use model::kinds::config::Config;
pub(crate) use zones::link::cluster_id_key as key;

/// Empty until the first leader has written it.
pub(crate) fn read(state: &store::State) -> String {
    state.spec::<Config>(&key()).map(|spec| spec.config.clone()).unwrap_or_default()
}
