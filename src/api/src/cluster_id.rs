//! The ID of this group of control planes.

use model::registry;

/// Name of the `Config` resource with the id of this group of control planes.
const CLUSTER_ID: &str = "kuma-cluster-id";

pub(crate) fn key() -> model::Key {
    model::Key::global(registry::CONFIG, CLUSTER_ID)
}

/// Empty until the first leader has written it.
pub(crate) fn read(state: &store::State) -> String {
    let spec = state.get(&key()).map_or("", |config| config.spec.json());
    let spec: serde_json::Value = serde_json::from_str(spec).unwrap_or_default();
    spec["config"].as_str().unwrap_or_default().to_owned()
}
