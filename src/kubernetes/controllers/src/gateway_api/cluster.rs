//! The objects that routes and Gateways depend on, and which of these a change concerns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::stream::{self, BoxStream, StreamExt};
use kubernetes_client::{Collection, KubernetesApi, WatchEvent};
use kubernetes_convert::controllers::gateway_api::gateways::{
    BackendTlsPolicyView, GatewayLayout, GatewayObservations, InfrastructureKind, is_owned_by_gateway,
    name_infrastructure,
};
use kubernetes_convert::controllers::gateway_api::{
    DESTINATION_KINDS, GatewayRouteKind, HttpRouteView, ReferenceGrantView, RouteDestination, RouteTarget, owner_label,
};
use kubernetes_convert::objects::{MetadataView, ObjectMeta, ServiceView};
use model::kinds::mesh_rollout::RolloutStatus;
use model::labels::GATEWAY;
use model::labels::HTTP_ROUTE_OWNER;
use model::registry::{MESH, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_ROLLOUT, MESH_TCP_ROUTE, SECRET};
use model::{Change, Kind, Labels, Resource};
use server::limits::Priority;
use store::Event;

use super::discovery::{
    ACCOUNTS_PATH, CLASSES, DEPLOYMENTS_PATH, GATEWAYS, GRANTS, LISTENER_SETS, ServedKinds, TLS_POLICIES,
};
use super::gateway_objects::{GatewayNews, GatewayObjects, find_gateway_name, queue_labelled};
use super::inputs::{RouteInputs, owner_of};
use super::queue::{Subject, SubjectQueue};
use crate::objects::{Arriving, HasMetadata, Known, ObjectId, Replaced, watch};
use crate::settings::KubernetesControllerSettings;

/// The kinds that are made of routes and Gateways.
const GENERATED: [Kind; 4] = [MESH_HTTP_ROUTE, MESH_TCP_ROUTE, MESH_GATEWAY, SECRET];

type RouteId = (GatewayRouteKind, ObjectId);

/// An event of one of the watches.
pub(super) enum RouteNews {
    Routes(GatewayRouteKind, WatchEvent<Arriving<HttpRouteView>>),
    Grants(WatchEvent<Arriving<ReferenceGrantView>>),
    Services(WatchEvent<Arriving<ServiceView>>),
    Namespaces(WatchEvent<Arriving<MetadataView>>),
    TlsPolicies(WatchEvent<Arriving<BackendTlsPolicyView>>),
    Gateways(Box<GatewayNews>),
    Stored(Event),
}

#[derive(Default)]
pub(super) struct Cluster {
    routes: BTreeMap<GatewayRouteKind, Known<HttpRouteView>>,
    pub(super) gateways: GatewayObjects,
    pub(super) grants: Known<ReferenceGrantView>,
    pub(super) services: Known<ServiceView>,
    namespaces: Known<MetadataView>,
    /// Two routes of one namespace can be given the same label. Only the first counts, or they would delete each other's
    /// objects without end.
    by_owner: BTreeMap<Subject, BTreeSet<RouteId>>,
    /// Each name that a route refers to, with that route.
    references: BTreeSet<(ObjectId, RouteId)>,
}

impl Cluster {
    pub(super) fn watch(api: &KubernetesApi, served: &ServedKinds) -> BoxStream<'static, RouteNews> {
        let labelled = |path| served.has(GATEWAYS).then(|| Collection::new(path).with_label(GATEWAY));
        let wrap = |news| RouteNews::Gateways(Box::new(news));
        let others = [
            watch_as(api, Some(Collection::new("/api/v1/services")), RouteNews::Services),
            watch_as(api, Some(Collection::new("/api/v1/namespaces")), RouteNews::Namespaces),
            watch_as(api, served.find_collection(GRANTS), RouteNews::Grants),
            watch_as(api, served.find_collection(TLS_POLICIES), RouteNews::TlsPolicies),
            watch_as(api, served.find_collection(CLASSES), move |it| wrap(GatewayNews::Classes(it))),
            watch_as(api, served.find_collection(GATEWAYS), move |it| wrap(GatewayNews::Gateways(it))),
            watch_as(api, served.find_collection(LISTENER_SETS), move |it| wrap(GatewayNews::ListenerSets(it))),
            watch_as(api, labelled(DEPLOYMENTS_PATH), move |it| wrap(GatewayNews::Deployments(it))),
            watch_as(api, labelled(ACCOUNTS_PATH), move |it| wrap(GatewayNews::Accounts(it))),
        ];
        let routes = GatewayRouteKind::ALL
            .map(|kind| watch_as(api, served.find_collection(kind.plural()), move |it| RouteNews::Routes(kind, it)));
        stream::select_all(others.into_iter().chain(routes)).boxed()
    }

    /// Whether all objects were listed. What is not known yet would be reported as missing.
    pub(super) fn is_known(&self, served: &ServedKinds) -> bool {
        let has_routes = |kind| self.routes.get(&kind).is_some_and(Known::is_listed);
        GatewayRouteKind::ALL.into_iter().filter(|kind| served.has(kind.plural())).all(has_routes)
            && (!served.has(GRANTS) || self.grants.is_listed())
            && self.gateways.is_known(served)
            && self.services.is_listed()
            && self.namespaces.is_listed()
    }

    /// Takes a change, and queues what it concerns.
    pub(super) fn take(&mut self, news: RouteNews, system_namespace: &str, queue: &mut SubjectQueue) {
        match news {
            RouteNews::Routes(kind, event) => {
                let changed = self.routes.entry(kind).or_default().take(event);
                changed.iter().for_each(|route| self.take_route(kind, route, queue));
            }
            RouteNews::Gateways(news) => self.gateways.take(*news, queue),
            RouteNews::TlsPolicies(event) => {
                for policy in self.gateways.tls_policies.take(event) {
                    for (name, _) in policy.versions().flat_map(BackendTlsPolicyView::list_targets) {
                        self.queue_users(&(policy.id.0.clone(), name.to_owned()), queue);
                    }
                    queue.extend([Subject::TlsPolicy(policy.id)]);
                }
            }
            RouteNews::Grants(event) => {
                self.gateways.queue_all(queue);
                for Replaced { id: (namespace, _), .. } in self.grants.take(event) {
                    // The author of a route would put off the end of a grant with other work.
                    let of_others = self.list_routes_to_namespace(&namespace).filter(|(_, (own, _))| *own != namespace);
                    of_others.for_each(|route| queue.add(owner(route), Priority::High));
                }
            }
            RouteNews::Services(event) => {
                let changed = self.services.take(event);
                queue_labelled(&changed, queue);
                for service in changed.iter().filter(|service| service.differs_in(RouteTarget::from_service)) {
                    self.queue_users(&service.id, queue);
                }
            }
            RouteNews::Namespaces(event) => {
                let changed = self.namespaces.take(event);
                for namespace in changed.iter().filter(|space| space.differs_in(|space| space.metadata.labels.clone()))
                {
                    self.gateways.queue_all(queue);
                    for (kind, routes) in &self.routes {
                        queue.extend(routes.in_namespace(&namespace.id.1).map(|(id, _)| owner(&(*kind, id.clone()))));
                    }
                }
            }
            RouteNews::Stored(Event::Snapshot(state)) => {
                self.gateways.queue_all(queue);
                queue.extend(self.by_owner.keys().cloned());
                queue.extend(
                    GENERATED
                        .into_iter()
                        .flat_map(|kind| state.list_kind(kind))
                        .filter_map(|stored| stored_owner(stored, system_namespace)),
                );
            }
            RouteNews::Stored(Event::Batch(batch)) => {
                batch.changes.iter().for_each(|change| self.take_stored(change, system_namespace, queue));
            }
        }
    }

    fn take_route(
        &mut self,
        kind: GatewayRouteKind,
        Replaced { id, before, after }: &Replaced<HttpRouteView>,
        queue: &mut SubjectQueue,
    ) {
        let id = &(kind, id.clone());
        let reference = |(namespace, name): (&str, &str)| ((namespace.to_owned(), name.to_owned()), id.clone());
        for former in before.iter().flat_map(|route| route.references()) {
            self.references.remove(&reference(former));
        }
        self.references.extend(after.iter().flat_map(|route| route.references()).map(reference));
        let mut routes = self.by_owner.remove(&owner(id)).unwrap_or_default();
        routes.remove(id);
        routes.extend(after.as_ref().map(|_| id.clone()));
        if !routes.is_empty() {
            self.by_owner.insert(owner(id), routes);
        }
        queue.extend([owner(id)]);
        // Their status says which routes they have.
        for route in before.iter().chain(after) {
            let parents = self.gateways.list_parents(&route.accepting_parents(), &route.metadata.namespace);
            queue.extend(parents.iter().map(|it| Subject::Gateway(it.name_mesh_gateway())));
            self.gateways.queue_tls_policies(route.references(), queue);
        }
        let [was, is] = [before, after].map(|route| route.as_ref().map(|route| route.accepting_parents()));
        if kind == GatewayRouteKind::Grpc && was != is {
            let (_, (own, _)) = id;
            for parent in was.into_iter().chain(is).flatten() {
                queue.extend(self.referring_to(&(parent.namespace.unwrap_or_else(|| own.clone()), parent.name)));
            }
        }
    }

    fn take_stored(&self, Change { key, before, after }: &Change, system_namespace: &str, queue: &mut SubjectQueue) {
        if GENERATED.contains(&key.kind) {
            queue.extend(
                [before, after].into_iter().flatten().filter_map(|stored| stored_owner(stored, system_namespace)),
            );
        } else if key.kind == MESH_ROLLOUT {
            let statuses =
                [before, after].into_iter().flatten().filter_map(|rollout| rollout.status::<RolloutStatus>());
            let held = statuses.flat_map(|status| &status.policies).filter(|policy| policy.held);
            queue.extend(held.filter_map(|policy| policy.labels.get(HTTP_ROUTE_OWNER)).cloned().map(Subject::Route));
        } else if key.kind == MESH && (before.is_none() || after.is_none()) {
            queue.extend(self.by_owner.keys().cloned());
        } else if DESTINATION_KINDS.contains(&key.kind)
            && let Some((name, namespace)) = key.name.rsplit_once('.')
        {
            let [before, after] = [before, after].map(|stored| RouteDestination::read(stored.as_ref()?));
            if after.is_none() {
                // The deleted destination may have hidden another one in its namespace.
                queue.extend(self.list_routes_to_namespace(namespace).map(owner));
            } else if before != after {
                queue.extend(self.referring_to(&(namespace.to_owned(), name.to_owned())));
            }
        }
    }

    fn list_routes_to_namespace<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a RouteId> {
        let references = self.references_from(&(namespace.to_owned(), String::new()));
        references.take_while(move |((to, _), _)| to == namespace).map(|(_, route)| route)
    }

    fn queue_users(&self, service: &ObjectId, queue: &mut SubjectQueue) {
        queue.extend(self.referring_to(service));
        self.gateways.queue_tls_policies([(&*service.0, &*service.1)].into(), queue);
    }

    /// Must precede each conversion. Queues the routes whose listeners have changed.
    pub(super) fn update_layouts(&mut self, settings: &KubernetesControllerSettings, queue: &mut SubjectQueue) {
        for parent in self.gateways.update_layouts(settings, |name| find_labels(&self.namespaces, name)) {
            queue.extend(self.referring_to(&parent));
        }
    }

    /// The object that runs a Gateway, unless it belongs to somebody else.
    pub(super) fn find_infrastructure(&self, kind: InfrastructureKind, gateway: &ObjectMeta) -> Option<&ObjectMeta> {
        let id = (gateway.namespace.clone(), name_infrastructure(&gateway.name));
        let found = match kind {
            InfrastructureKind::ServiceAccount => &self.gateways.accounts.get(&id)?.metadata,
            InfrastructureKind::Service => &self.services.get(&id)?.metadata,
            InfrastructureKind::Deployment => &self.gateways.deployments.get(&id)?.metadata,
        };
        is_owned_by_gateway(found, &gateway.name).then_some(found)
    }

    pub(super) fn observe<'a>(
        &'a self,
        layout: &'a GatewayLayout,
        write_error: Option<String>,
    ) -> GatewayObservations<'a> {
        let find = |kind| {
            self.find_infrastructure(kind, &layout.gateway.metadata).map(|it| (it.namespace.clone(), it.name.clone()))
        };
        let with_labels = |route: &'a HttpRouteView| (route, find_labels(&self.namespaces, &route.metadata.namespace));
        GatewayObservations {
            write_error,
            service: find(InfrastructureKind::Service).and_then(|id| self.services.get(&id)).map(AsRef::as_ref),
            deployment: find(InfrastructureKind::Deployment)
                .and_then(|id| self.gateways.deployments.get(&id))
                .map(AsRef::as_ref),
            routes: layout.parents.iter().map(|(_, it)| self.list_routes(&it.id).map(with_labels).collect()).collect(),
        }
    }

    /// Our Gateways that have accepted a route to one of these Services.
    pub(super) fn list_gateways_routing_to(&self, services: &[ObjectId]) -> BTreeSet<ObjectId> {
        let routes = services.iter().flat_map(|id| self.list_routes(id));
        let parents = routes.flat_map(|it| self.gateways.list_parents(&it.accepting_parents(), &it.metadata.namespace));
        parents.map(|it| it.gateway.clone()).collect()
    }

    /// The routes that refer to a name.
    fn list_routes(&self, name: &ObjectId) -> impl Iterator<Item = &HttpRouteView> {
        let ids = self.references_from(name).take_while(move |(to, _)| to == name);
        ids.filter_map(|(_, (kind, id))| Some(&**self.routes.get(kind)?.get(id)?))
    }

    fn references_from<'a>(&'a self, first: &ObjectId) -> impl Iterator<Item = &'a (ObjectId, RouteId)> + use<'a> {
        self.references.range((first.clone(), RouteId::default())..)
    }

    /// The owners of the routes that refer to a name.
    fn referring_to(&self, name: &ObjectId) -> impl Iterator<Item = Subject> {
        self.references_from(name).take_while(move |(to, _)| to == name).map(|(_, route)| owner(route))
    }

    /// What the route with this owner label is converted from; `None` when it is gone.
    pub(super) fn inputs_of(&self, owner: &Subject) -> Option<RouteInputs> {
        let (kind, id) = self.by_owner.get(owner)?.first()?;
        let route = self.routes.get(kind)?.get(id)?;
        let own = &route.metadata.namespace;
        let references = route.references();
        let services = references.iter().map(|(namespace, name)| ((*namespace).to_owned(), (*name).to_owned()));
        let others: BTreeSet<_> = references.iter().map(|(namespace, _)| *namespace).filter(|to| to != own).collect();
        let grpc = self.routes.get(&GatewayRouteKind::Grpc).filter(|_| *kind == GatewayRouteKind::Http);
        let grpc = grpc.into_iter().flat_map(|routes| routes.in_namespace(own));
        Some(RouteInputs {
            grpc_parents: grpc.flat_map(|(_, route)| route.accepting_parents()).collect(),
            namespace_labels: find_labels(&self.namespaces, own).clone(),
            gateways: self.gateways.list_parents(&route.spec.parent_refs, own),
            tls_policies: Vec::new(),
            services: services.filter_map(|id| self.services.get(&id).cloned()).collect(),
            grants: others
                .iter()
                .flat_map(|other| self.grants.in_namespace(other))
                .map(|(_, it)| Arc::clone(it))
                .collect(),
            route: Arc::clone(route),
        })
    }
}

/// Has no events without a collection.
fn watch_as<T: HasMetadata>(
    api: &KubernetesApi,
    collection: Option<Collection>,
    wrap: impl Fn(WatchEvent<Arriving<T>>) -> RouteNews + Send + 'static,
) -> BoxStream<'static, RouteNews> {
    stream::iter(collection.map(|it| watch(api, it))).flatten().map(wrap).boxed()
}

fn find_labels<'a>(namespaces: &'a Known<MetadataView>, name: &str) -> &'a Labels {
    static NONE: Labels = Labels::new();
    namespaces.get(&(String::new(), name.to_owned())).map_or(&NONE, |it| &it.metadata.labels)
}

fn owner((kind, (namespace, name)): &RouteId) -> Subject {
    Subject::Route(owner_label(*kind, namespace, name).1)
}

fn stored_owner(stored: &Resource, system_namespace: &str) -> Option<Subject> {
    if stored.key.kind.is_policy {
        owner_of(stored, system_namespace).map(|label| Subject::Route(label.to_owned()))
    } else {
        find_gateway_name(stored).map(|name| Subject::Gateway(name.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use kubernetes_convert::objects::read;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    fn changed<T: DeserializeOwned>(namespace: &str, name: &str, spec: &Value) -> WatchEvent<Arriving<T>> {
        WatchEvent::Applied(Arriving(
            read(&json!({"metadata": {"namespace": namespace, "name": name}, "spec": spec})).unwrap(),
        ))
    }

    #[test]
    fn only_routes_whose_inputs_changed_are_converted() {
        let mut cluster = Cluster::default();
        let mut is_converted = |news| {
            let mut queue = SubjectQueue::default();
            cluster.take(news, "kuma-system", &mut queue);
            queue
                .pop()
                .inspect(|owner| assert!(matches!(owner, Subject::Route(label) if label.starts_with("shop_r-"))))
                .is_some()
        };
        let route = |to: &str| json!({"parentRefs": [{"name": "web"}], "rules": [{"backendRefs": [{"namespace": to, "name": "db"}]}]});
        let service = |port: u16, app: &str| json!({"ports": [{"port": port}], "selector": {"app": app}});
        for (step, (news, expected)) in [
            (RouteNews::Routes(GatewayRouteKind::Http, changed("shop", "r", &route("bank"))), true),
            (RouteNews::Services(changed("shop", "web", &service(80, "a"))), true),
            (RouteNews::Services(changed("shop", "web", &service(80, "b"))), false),
            (RouteNews::Services(changed("shop", "web", &service(81, "b"))), true),
            (RouteNews::Services(changed("shop", "other", &service(80, "a"))), false),
            (RouteNews::Grants(changed("bank", "g", &json!({}))), true),
            (RouteNews::Grants(changed("shop", "g", &json!({}))), false),
            (RouteNews::Routes(GatewayRouteKind::Http, changed("shop", "r", &route("zoo"))), true),
            (RouteNews::Grants(changed("bank", "g", &json!({}))), false),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(is_converted(news), expected, "{step}");
        }
    }
}
