//! The services that routes refer to. After a canary, such a service has no instances, and callers still need its name.

use std::collections::BTreeSet;

use model::kinds::mesh_http_route::MeshHttpRoute;
use model::kinds::mesh_tcp_route::MeshTcpRoute;
use model::kinds::target_ref::{BackendRef, RefKind, TargetRef};
use model::labels::DISPLAY_NAME;
use model::registry::{MESH_HTTP_ROUTE, MESH_TCP_ROUTE};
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
        for route in state.in_mesh(MESH_HTTP_ROUTE, mesh).filter_map(|route| route.spec::<MeshHttpRoute>()) {
            for item in &route.to {
                let rules = item.rules.iter().map(|rule| rule.default.backend_refs.as_ref());
                let rules = rules.map(|backends| Some(backends?.iter().map(|it| &it.backend)));
                services.add_item(route.target_ref.as_ref(), &item.target_ref, rules);
            }
        }
        for route in state.in_mesh(MESH_TCP_ROUTE, mesh).filter_map(|route| route.spec::<MeshTcpRoute>()) {
            for item in &route.to {
                let rules = item.rules.iter().map(|rule| rule.default.backend_refs.as_ref());
                services.add_item(route.target_ref.as_ref(), &item.target_ref, rules);
            }
        }
        services
    }

    /// Adds one `to` item of a route. `rules` has the backends of each rule, or `None` for a rule without `backendRefs`.
    fn add_item<'a, B: IntoIterator<Item = &'a BackendRef>>(
        &mut self,
        callers: Option<&TargetRef>,
        destination: &TargetRef,
        rules: impl Iterator<Item = Option<B>>,
    ) {
        let rules = Vec::from_iter(rules);
        let takes_all_calls = callers.is_none_or(|it| it.kind == RefKind::Mesh) && rules.iter().all(Option::is_some);
        let backends: Vec<&BackendRef> = rules.into_iter().flatten().flatten().collect();
        let names = Vec::from_iter(backends.iter().map(|it| &it.target).chain([destination]).filter_map(read_name));
        if takes_all_calls {
            self.bypassed.extend(names.iter().cloned());
        }
        self.named.extend(names);
        self.used.extend(backends.iter().filter(|it| it.weight != 0).filter_map(|it| read_name(&it.target)));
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

fn read_name(reference: &TargetRef) -> Option<String> {
    reference.label(DISPLAY_NAME).map(str::to_owned)
}
