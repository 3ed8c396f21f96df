//! Finds the zone of a proxy and its name there, on a global control plane.

use model::Resource;
use model::kinds::zone_insight::ZoneInsight;
use model::kri::display_name;
use model::labels::{NAMESPACE, ZONE};
use serde_json::Value;
use store::State;

/// A proxy, as its zone knows it.
pub struct ProxyInZone<'a> {
    pub zone: &'a str,
    pub mesh: String,
    /// Name of the Dataplane there.
    pub dataplane: String,
}

impl<'a> ProxyInZone<'a> {
    /// The proxy of a Dataplane that the global control plane has a copy of.
    pub fn find(state: &State, dataplane: &'a Resource) -> Self {
        let zone = dataplane.label(ZONE).unwrap_or_default();
        let name = display_name(dataplane);
        let name = match dataplane.label(NAMESPACE).filter(|_| is_on_kubernetes(state, zone)) {
            Some(namespace) => format!("{name}.{namespace}"),
            None => name.to_owned(),
        };
        Self { zone, mesh: dataplane.key.mesh.to_string(), dataplane: name }
    }
}

/// Whether a zone keeps its resources in Kubernetes, where names are unique only in their namespace. The zone's
/// configuration says it.
fn is_on_kubernetes(state: &State, zone: &str) -> bool {
    let insight: Option<&ZoneInsight> = state.spec(&ZoneInsight::key(zone));
    let config = insight.and_then(ZoneInsight::last_subscription).map_or("", |last| &last.config);
    let config: Value = serde_json::from_str(config).unwrap_or_default();
    config.pointer("/store/type").is_some_and(|ty| ty == "kubernetes")
}
