//! The services that routes refer to. After a canary, such a service has no instances, and callers still need its name.

use std::collections::BTreeSet;

use model::labels::DISPLAY_NAME;
use model::registry::ROUTES;
use serde_json::Value;
use store::State;

/// The display names of the services in the routes of a mesh.
#[derive(Debug, Default)]
pub struct RoutedServices {
    named: BTreeSet<String>,
    /// The services whose calls a route for all callers sends to others, and the backends without a weight in such a route.
    bypassed: BTreeSet<String>,
    /// The backends with a weight.
    used: BTreeSet<String>,
}

impl RoutedServices {
    /// Reads all routes of a mesh.
    pub fn read(state: &State, mesh: &str) -> Self {
        let mut services = Self::default();
        for route in ROUTES.into_iter().flat_map(|kind| state.in_mesh(kind, mesh)) {
            let spec: Value = serde_json::from_str(route.spec.json()).unwrap_or_default();
            let is_for_all = spec["targetRef"]["kind"].as_str().is_none_or(|kind| kind == "Mesh");
            for item in list(&spec["to"]) {
                let backends = || list(&item["rules"]).flat_map(|rule| list(&rule["default"]["backendRefs"]));
                let names = Vec::from_iter(backends().chain([&item["targetRef"]]).filter_map(read_name));
                if is_for_all && list(&item["rules"]).all(|rule| rule["default"]["backendRefs"].is_array()) {
                    services.bypassed.extend(names.iter().cloned());
                }
                services.named.extend(names);
                services.used.extend(backends().filter(|backend| backend["weight"] != 0).filter_map(read_name));
            }
        }
        services
    }

    /// Whether a route has the service as its destination or backend.
    pub fn has(&self, service: &str) -> bool {
        self.named.contains(service)
    }

    /// Whether routes have replaced the service by others, so that it needs no instances.
    pub fn is_replaced(&self, service: &str) -> bool {
        self.bypassed.contains(service) && !self.used.contains(service)
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn read_name(reference: &Value) -> Option<String> {
    reference["labels"][DISPLAY_NAME].as_str().map(str::to_owned)
}
