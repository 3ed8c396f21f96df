//! The objects that routes depend on, and which routes a change of them concerns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubernetes_client::WatchEvent;
use kubernetes_convert::controllers::gateway_api::{
    GatewayRouteKind, HttpRouteView, ReferenceGrantView, RouteTarget, owner_label,
};
use kubernetes_convert::objects::{MetadataView, ServiceView};
use model::registry::{MESH, MESH_HTTP_ROUTE, MESH_SERVICE};
use model::{Change, Resource};
use server::limits::{FairQueue, Priority, QueueItem};
use store::Event;

use super::discovery::ServedKinds;
use super::inputs::{RouteInputs, mesh_service_view, owner_of};
use crate::objects::{Arriving, Known, ObjectId, Replaced};

/// A route by the value of its owner label, by which its objects are found also when it is gone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Owner(pub(super) String);

impl QueueItem for Owner {
    fn queue_key(&self) -> &str {
        self.0.split_once('_').map_or(&self.0, |(namespace, _)| namespace)
    }
}

type RouteId = (GatewayRouteKind, ObjectId);
type RouteQueue = FairQueue<Owner>;

/// An event of one of the watches.
pub(super) enum RouteNews {
    Routes(GatewayRouteKind, WatchEvent<Arriving<HttpRouteView>>),
    Grants(WatchEvent<Arriving<ReferenceGrantView>>),
    Services(WatchEvent<Arriving<ServiceView>>),
    Namespaces(WatchEvent<Arriving<MetadataView>>),
    Stored(Event),
}

#[derive(Default)]
pub(super) struct Cluster {
    routes: BTreeMap<GatewayRouteKind, Known<HttpRouteView>>,
    grants: Known<ReferenceGrantView>,
    services: Known<ServiceView>,
    namespaces: Known<MetadataView>,
    /// Two routes of one namespace can be given the same label. Only the first counts, or they would delete each other's
    /// objects without end.
    by_owner: BTreeMap<Owner, BTreeSet<RouteId>>,
    /// Each name that a route refers to, with that route.
    references: BTreeSet<(ObjectId, RouteId)>,
}

impl Cluster {
    /// Whether all objects were listed. What is not known yet would be reported as missing.
    pub(super) fn is_known(&self, served: &ServedKinds) -> bool {
        served.routes.keys().all(|kind| self.routes.get(kind).is_some_and(Known::is_listed))
            && (served.grants.is_none() || self.grants.is_listed())
            && self.services.is_listed()
            && self.namespaces.is_listed()
    }

    /// Takes a change, and adds the routes that it concerns to the queue.
    pub(super) fn take(&mut self, news: RouteNews, system_namespace: &str, queue: &mut RouteQueue) {
        match news {
            RouteNews::Routes(kind, event) => {
                let changed = self.routes.entry(kind).or_default().take(event);
                changed.iter().for_each(|route| self.take_route(kind, route, queue));
            }
            RouteNews::Grants(event) => {
                for Replaced { id: (namespace, _), .. } in self.grants.take(event) {
                    let references = self.references_from(&(namespace.clone(), String::new()));
                    let to_it = references.take_while(|((to, _), _)| *to == namespace).map(|(_, route)| route);
                    // The author of a route would put off the end of a grant with other work.
                    let of_others = to_it.filter(|(_, (own, _))| *own != namespace);
                    of_others.for_each(|route| queue.add(owner(route), Priority::High));
                }
            }
            RouteNews::Services(event) => {
                let changed = self.services.take(event);
                for service in changed.iter().filter(|service| service.differs_in(RouteTarget::from_service)) {
                    queue.extend(self.referring_to(&service.id));
                }
            }
            RouteNews::Namespaces(event) => {
                let changed = self.namespaces.take(event);
                for namespace in changed.iter().filter(|space| space.differs_in(|space| space.metadata.labels.clone()))
                {
                    for (kind, routes) in &self.routes {
                        queue.extend(routes.in_namespace(&namespace.id.1).map(|(id, _)| owner(&(*kind, id.clone()))));
                    }
                }
            }
            RouteNews::Stored(Event::Snapshot(state)) => {
                queue.extend(self.by_owner.keys().cloned());
                queue.extend(
                    state.list_kind(MESH_HTTP_ROUTE).filter_map(|stored| stored_owner(stored, system_namespace)),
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
        queue: &mut RouteQueue,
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
        let [was, is] = [before, after].map(|route| route.as_ref().map(|route| route.accepting_parents()));
        if kind == GatewayRouteKind::Grpc && was != is {
            let (_, (own, _)) = id;
            for parent in was.into_iter().chain(is).flatten() {
                queue.extend(self.referring_to(&(parent.namespace.unwrap_or_else(|| own.clone()), parent.name)));
            }
        }
    }

    fn take_stored(&self, Change { key, before, after }: &Change, system_namespace: &str, queue: &mut RouteQueue) {
        if key.kind == MESH_HTTP_ROUTE {
            queue.extend(
                [before, after].into_iter().flatten().filter_map(|stored| stored_owner(stored, system_namespace)),
            );
        } else if key.kind == MESH && (before.is_none() || after.is_none()) {
            queue.extend(self.by_owner.keys().cloned());
        } else if key.kind == MESH_SERVICE
            && let Some((name, namespace)) = key.name.rsplit_once('.')
        {
            let [before, after] = [before, after]
                .map(|service| Some(RouteTarget::from_mesh_service(&mesh_service_view(service.as_ref()?)?)));
            if before != after {
                queue.extend(self.referring_to(&(namespace.to_owned(), name.to_owned())));
            }
        }
    }

    fn references_from<'a>(&'a self, first: &ObjectId) -> impl Iterator<Item = &'a (ObjectId, RouteId)> + use<'a> {
        self.references.range((first.clone(), RouteId::default())..)
    }

    /// The owners of the routes that refer to a name.
    fn referring_to(&self, name: &ObjectId) -> impl Iterator<Item = Owner> {
        self.references_from(name).take_while(move |(to, _)| to == name).map(|(_, route)| owner(route))
    }

    /// What the route with this owner label is converted from; `None` when it is gone.
    pub(super) fn inputs_of(&self, owner: &Owner) -> Option<RouteInputs> {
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
            namespace: self.namespaces.get(&(String::new(), own.clone())).cloned(),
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

fn owner((kind, (namespace, name)): &RouteId) -> Owner {
    Owner(owner_label(*kind, namespace, name).1)
}

fn stored_owner(stored: &Resource, system_namespace: &str) -> Option<Owner> {
    owner_of(stored, system_namespace).map(|label| Owner(label.to_owned()))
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
            let mut queue = RouteQueue::default();
            cluster.take(news, "kuma-system", &mut queue);
            queue.pop().inspect(|owner| assert!(owner.0.starts_with("shop_r-"))).is_some()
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
