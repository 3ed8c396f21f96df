//! What one route is converted from, and the writes that follow from it.

use std::collections::BTreeSet;
use std::sync::Arc;

use kubernetes_convert::annotations::mesh_of;
use kubernetes_convert::controllers::DataplaneSettings;
use kubernetes_convert::controllers::gateway_api::gateways::{BackendTlsPolicy, ListenerParent};
use kubernetes_convert::controllers::gateway_api::{
    DESTINATION_KINDS, HttpRouteOutcome, HttpRouteView, ParentObject, ReferenceGrantView, RouteDestination, RouteFacts,
    RouteReport, http_route, read_by_routes,
};
use kubernetes_convert::objects::ServiceView;
use model::kri::display_name;
use model::labels::{HTTP_ROUTE_OWNER, namespace_of_http_route, short_namespace};
use model::registry::{MESH, ROUTES};
use model::{Fault, Key, Labels, Resource};
use policy::backend::Referrer;
use policy::{Policy, PolicyTargets};
use store::State;

use crate::compare::Wanted;
use crate::plan::Change;

/// A route and the objects of the cluster that it depends on.
pub(super) struct RouteInputs {
    pub(super) route: Arc<HttpRouteView>,
    pub(super) namespace_labels: Labels,
    pub(super) gateways: Vec<Arc<ListenerParent>>,
    pub(super) tls_policies: Vec<BackendTlsPolicy>,
    pub(super) services: Vec<Arc<ServiceView>>,
    pub(super) grants: Vec<Arc<ReferenceGrantView>>,
    pub(super) grpc_parents: Vec<ParentObject>,
}

/// What has to be written for a route.
#[derive(Default)]
pub(super) struct RoutePlan {
    pub(super) changes: Vec<Change>,
    /// The route and its status, unless it is gone.
    pub(super) status: Option<(Arc<HttpRouteView>, RouteReport)>,
    /// Why proxies do not run one of its stored policies.
    pub(super) hold: Option<Fault>,
}

/// The writes for the route with this owner label; without inputs it is gone. Unless the control plane `knows_gateways`, their
/// routes stay as they are.
pub(super) fn plan(
    owner: &str,
    inputs: Option<RouteInputs>,
    knows_gateways: bool,
    state: &State,
    settings: &DataplaneSettings,
) -> RoutePlan {
    let mut plan = RoutePlan::default();
    let mut names = BTreeSet::new();
    if let Some(inputs) = inputs {
        let HttpRouteOutcome { routes, mut report } = inputs.convert(state, &settings.system_namespace);
        let route = inputs.route;
        for object in routes {
            let name = object.name.clone();
            match Wanted::new(object, settings) {
                Ok(wanted) => {
                    names.insert(Arc::clone(&wanted.key.name));
                    plan.changes.extend(Change::to(wanted, state));
                }
                Err(error) => report.not_stored(&name, &error.to_string()),
            }
        }
        plan.hold = find_hold(owner, state, &settings.system_namespace);
        plan.hold.iter().for_each(|hold| report.set_hold(hold));
        plan.status = Some((route, report));
    }
    let stored = ROUTES
        .into_iter()
        .flat_map(|kind| state.list_kind(kind))
        .filter(|stored| owner_of(stored, &settings.system_namespace) == Some(owner));
    let surplus = stored.filter(|stored| !names.contains(&stored.key.name));
    let surplus =
        surplus.filter(|stored| knows_gateways || !Policy::read(stored).is_ok_and(|it| it.spec.is_gateway_route));
    plan.changes.extend(surplus.map(|stored| Change::Delete(stored.key.clone())));
    plan
}

fn find_hold(owner: &str, state: &State, system_namespace: &str) -> Option<Fault> {
    let mut own = state.list_held().filter(|(key, held)| {
        state.get(key).or(held.in_effect.as_ref()).is_some_and(|it| owner_of(it, system_namespace) == Some(owner))
    });
    own.find_map(|(key, _)| state.describe_hold(key))
}

impl RouteInputs {
    fn convert(&self, state: &State, system_namespace: &str) -> HttpRouteOutcome {
        let mesh = mesh_of(&self.route.metadata.labels, &self.namespace_labels);
        let names = self.route.references().into_iter().map(|(namespace, name)| format!("{name}.{namespace}"));
        let keys = names.flat_map(|name| DESTINATION_KINDS.map(|kind| Key::new(kind, mesh, &name)));
        let destinations = keys.filter_map(|key| read_destination(state.get(&key)?, state, system_namespace));
        let facts = RouteFacts {
            services: &self.services.iter().filter_map(|service| read_by_routes(service)).collect::<Vec<_>>(),
            destinations: &destinations.collect::<Vec<_>>(),
            grants: &self.grants.iter().map(|grant| (**grant).clone()).collect::<Vec<_>>(),
            meshes: &state.list_kind(MESH).map(|mesh| &*mesh.key.name).collect::<Vec<_>>(),
            grpc_parents: &self.grpc_parents,
            gateways: &self.gateways,
            tls_policies: &self.tls_policies,
        };
        http_route(&self.route, &self.namespace_labels, system_namespace, &facts)
    }
}

/// The owner label of a policy that was made of a route of this cluster. Anyone can write that label, so it counts
/// only in the namespace of the route and in the system namespace.
pub(super) fn owner_of<'a>(stored: &'a Resource, system_namespace: &str) -> Option<&'a str> {
    let (_, namespace) = stored.key.name.rsplit_once('.')?;
    let is_beside_route = namespace_of_http_route(&stored.meta.labels)? == short_namespace(namespace);
    stored.label(HTTP_ROUTE_OWNER).filter(|_| (is_beside_route || namespace == system_namespace) && stored.is_local())
}

/// A stored destination, and whether its reference leads to it in the resolver that proxies use.
fn read_destination(stored: &Resource, state: &State, system_namespace: &str) -> Option<RouteDestination> {
    let mut destination = RouteDestination::read(stored)?;
    let all = state.in_mesh(stored.key.kind, &stored.key.mesh);
    let namesakes = PolicyTargets::new(all.filter(|other| display_name(other) == display_name(stored)));
    let reference = serde_json::from_value(destination.build_reference()).ok()?;
    let resolved = Referrer { namespace: system_namespace, ..Referrer::default() }.resolve(&reference, &namesakes);
    destination.is_hidden = !resolved.is_ok_and(|found| found.destination.resource.key == stored.key);
    Some(destination)
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_HTTP_ROUTE;
    use model::{Meta, Timestamp};
    use serde_json::json;

    use super::*;

    #[test]
    fn an_owner_label_counts_only_in_its_own_and_the_system_namespace() {
        for (name, expected) in [
            ("r.kuma-system", Some("shop_r")),
            ("r.shop", Some("shop_r")),
            ("r.evil", None),
            ("r.kuma-system.evil", None),
        ] {
            let labels = Labels::from([(HTTP_ROUTE_OWNER.to_owned(), "shop_r".to_owned())]);
            let stored = Resource {
                key: Key::new(MESH_HTTP_ROUTE, "default", name),
                meta: Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) },
                spec: (MESH_HTTP_ROUTE.codec.decode)(json!({})).unwrap(),
                status: None,
            };
            assert_eq!(owner_of(&stored, "kuma-system"), expected, "{name}");
        }
    }
}
