//! What one HTTPRoute is converted from, and the writes that follow from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubernetes::controllers::DataplaneSettings;
use kubernetes::controllers::gateway_api::{
    FactsSummary, HttpRouteOutcome, HttpRouteView, MeshServiceView, ReferenceGrantView, RouteFacts, http_route,
};
use kubernetes::objects::{MetadataView, ObjectMeta, ServiceView};
use model::kinds::mesh_service::MeshService;
use model::labels::{DISPLAY_NAME, HTTP_ROUTE_OWNER};
use model::registry::{MESH, MESH_HTTP_ROUTE, MESH_SERVICE};
use model::{Key, Labels, Resource, Timestamp};
use serde_json::Value;
use store::State;

use crate::compare::Wanted;
use crate::objects::ByName;
use crate::plan::Change;

/// All objects that routes can depend on.
pub(super) struct Cluster<'a> {
    pub(super) state: Arc<State>,
    pub(super) services: &'a ByName<ServiceView>,
    pub(super) grants: &'a ByName<ReferenceGrantView>,
    pub(super) namespaces: &'a ByName<MetadataView>,
}

/// Those that one route depends on.
pub(super) struct RouteInputs {
    state: Arc<State>,
    namespace_labels: Labels,
    services: Vec<ServiceView>,
    mesh_services: Vec<MeshServiceView>,
    grants: Vec<ReferenceGrantView>,
    /// Its MeshHTTPRoutes as they are stored.
    stored: Vec<Arc<Resource>>,
}

/// While it is equal, a route need not be converted again.
#[derive(PartialEq)]
pub(super) struct InputsSummary {
    route_version: String,
    namespace_labels: Labels,
    facts: FactsSummary,
    stored: Vec<(Key, u64)>,
}

impl Cluster<'_> {
    /// The MeshHTTPRoutes that were made of routes of this cluster, by the value of their owner label.
    pub(super) fn stored_by_owner(&self) -> BTreeMap<String, Vec<Arc<Resource>>> {
        let mut by_owner: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for stored in self.state.of_kind(MESH_HTTP_ROUTE).filter(|stored| stored.is_local()) {
            if let Some(owner) = stored.label(HTTP_ROUTE_OWNER) {
                by_owner.entry(owner.to_owned()).or_default().push(Arc::clone(stored));
            }
        }
        by_owner
    }

    pub(super) fn inputs_of(&self, route: &HttpRouteView, stored: Vec<Arc<Resource>>) -> RouteInputs {
        let own = &route.metadata.namespace;
        let references = route.references();
        let id = |namespace: &str, name: &str| (namespace.to_owned(), name.to_owned());
        let services = references.iter().filter_map(|(namespace, name)| self.services.get(&id(namespace, name)));
        let others: BTreeSet<_> =
            references.iter().map(|(namespace, _)| *namespace).filter(|other| other != own).collect();
        let grants = others.into_iter().flat_map(|other| {
            self.grants.range(id(other, "")..).take_while(move |((namespace, _), _)| namespace == other)
        });
        RouteInputs {
            state: Arc::clone(&self.state),
            namespace_labels: self
                .namespaces
                .get(&id("", own))
                .map(|own| own.metadata.labels.clone())
                .unwrap_or_default(),
            services: services.cloned().collect(),
            mesh_services: references
                .iter()
                .filter_map(|(namespace, name)| self.mesh_service(namespace, name))
                .collect(),
            grants: grants.map(|(_, grant)| grant.clone()).collect(),
            stored,
        }
    }

    /// A stored MeshService as routes refer to it.
    fn mesh_service(&self, namespace: &str, name: &str) -> Option<MeshServiceView> {
        let full_name = format!("{name}.{namespace}");
        let mut meshes = self.state.of_kind(MESH);
        let service = meshes.find_map(|mesh| self.state.get(&Key::new(MESH_SERVICE, &mesh.key.name, &full_name)))?;
        let (name, namespace) = full_name.rsplit_once('.')?;
        let annotations = service.label(DISPLAY_NAME).map(|name| (DISPLAY_NAME.to_owned(), name.to_owned()));
        Some(MeshServiceView {
            metadata: ObjectMeta {
                name: name.to_owned(),
                namespace: namespace.to_owned(),
                annotations: annotations.into_iter().collect(),
                ..ObjectMeta::default()
            },
            spec: service.spec::<MeshService>()?.clone(),
        })
    }
}

impl RouteInputs {
    fn facts(&self) -> RouteFacts<'_> {
        RouteFacts { services: &self.services, mesh_services: &self.mesh_services, grants: &self.grants }
    }

    pub(super) fn summary(&self, route: &HttpRouteView) -> InputsSummary {
        InputsSummary {
            route_version: route.metadata.resource_version.clone(),
            namespace_labels: self.namespace_labels.clone(),
            facts: self.facts().summary(),
            stored: self.stored.iter().map(|stored| (stored.key.clone(), stored.meta.version)).collect(),
        }
    }

    /// The writes for a route, and its new `status.parents`.
    pub(super) fn convert(&self, route: &HttpRouteView, settings: &DataplaneSettings) -> (Vec<Change>, Vec<Value>) {
        let now = Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        let HttpRouteOutcome { routes, parents } =
            http_route(route, &self.namespace_labels, &settings.system_namespace, &self.facts(), &now);
        let (mut names, mut changes) = (BTreeSet::new(), Vec::new());
        for object in routes {
            match Wanted::new(object, settings) {
                Ok(wanted) => {
                    names.insert(Arc::clone(&wanted.key.name));
                    changes.extend(Change::to(wanted, &self.state));
                }
                Err(error) => {
                    tracing::warn!(route = route.metadata.name, error, "an HTTPRoute cannot be a MeshHTTPRoute")
                }
            }
        }
        let surplus = self.stored.iter().filter(|stored| !names.contains(&stored.key.name));
        changes.extend(surplus.map(|stored| Change::Delete(stored.key.clone())));
        (changes, parents)
    }
}
