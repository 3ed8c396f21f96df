//! The ID of this group of control planes.

use model::kinds::config::Config;
use model::registry;

/// Name of the `Config` resource with the id of this group of control planes.
const CLUSTER_ID: &str = "kuma-cluster-id";

pub(crate) fn key() -> model::Key {
    model::Key::global(registry::CONFIG, CLUSTER_ID)
}

/// Empty until the first leader has written it.
pub(crate) fn read(state: &store::State) -> String {
    state.spec::<Config>(&key()).map(|spec| spec.config.clone()).unwrap_or_default()
}
