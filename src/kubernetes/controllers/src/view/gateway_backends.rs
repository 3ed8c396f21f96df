//! The Services that gateways have routes to. They need a MeshService even if they are not in the mesh.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::labels::{DISPLAY_NAME, NAMESPACE};
use model::{Key, Resource};
use policy::backend::list_in_policy;
use policy::{Policy, PolicyRole};

/// The routes to each Service, by its namespace and name.
#[derive(Debug, Default)]
pub(crate) struct GatewayBackends(BTreeMap<(String, String), BTreeSet<Key>>);

impl GatewayBackends {
    /// Takes the change of a route, and returns the Services that it has gained or lost.
    pub(crate) fn take(
        &mut self,
        key: &Key,
        before: Option<&Arc<Resource>>,
        after: Option<&Arc<Resource>>,
    ) -> Vec<(String, String)> {
        let [before, after] = [before, after].map(|route| route.map(list_services).unwrap_or_default());
        let changed = Vec::from_iter(before.symmetric_difference(&after).cloned());
        for service in &changed {
            let mut routes = self.0.remove(service).unwrap_or_default();
            routes.remove(key);
            routes.extend(after.contains(service).then(|| key.clone()));
            self.0.extend((!routes.is_empty()).then(|| (service.clone(), routes)));
        }
        changed
    }

    /// The mesh of a gateway that has a route to the Service. The `current` one of its MeshService takes precedence.
    pub(crate) fn find_mesh(&self, namespace: &str, name: &str, current: Option<&str>) -> Option<&str> {
        let routes = self.0.get(&(namespace.to_owned(), name.to_owned()))?;
        routes.iter().map(|it| &*it.mesh).min_by_key(|mesh| Some(*mesh) != current)
    }
}

/// Only in the system namespace does a route prove that it may use them.
fn list_services(route: &Arc<Resource>) -> BTreeSet<(String, String)> {
    let Ok(policy) = Policy::read(route) else { return BTreeSet::new() };
    let backends =
        list_in_policy(&policy).filter(|_| policy.spec.is_gateway_route && policy.role == PolicyRole::System);
    backends
        .filter_map(|it| Some((it.target.label(NAMESPACE)?.to_owned(), it.target.label(DISPLAY_NAME)?.to_owned())))
        .collect()
}
