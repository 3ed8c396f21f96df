//! Who may call each destination, for scopes with the mode `Permitted`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::kinds::dataplane::ListenerType;
use model::registry::{MESH_EXTERNAL_SERVICE, ROUTES};
use model::{Key, Labels, sni};
use policy::backend::list_in_route;
use policy::label_index::remove_from;
use policy::permissions::PortPermissions;
use policy::target_ref::service_kind;
use policy::{ByInbound, InboundKey, Policy};

use super::callers::{Callers, list_enforced_rules, may_select, terminated};
use crate::view::endpoints::{ServiceInstances, find_listed_instance};
use crate::view::{DataplaneEntry, Destination, Details, MeshView, Port};

/// The permitted callers of all destinations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::view) struct AccessTable {
    /// By dataplane. A new instance of a service does not match the policies of the others again.
    listeners: OrdMap<Arc<str>, ByInbound<PortPermissions>>,
    /// By destination and port number.
    ports: OrdMap<Key, Arc<BTreeMap<u16, Callers>>>,
    /// The destinations by the [`Callers::prefixes`] of their ports.
    by_prefix: OrdMap<Arc<str>, OrdSet<Key>>,
    /// The services that have a port without instances, with the labels by which they select them.
    without_instances: OrdMap<Key, Arc<Labels>>,
    /// The destinations to which routes send the calls for a destination.
    backends: Arc<BTreeMap<Key, BTreeSet<Key>>>,
}

impl AccessTable {
    /// Evaluates these dataplanes and destinations again. Returns the destinations whose callers may have changed.
    pub(super) fn update(
        &mut self,
        before: &MeshView,
        view: &MeshView,
        dataplanes: &BTreeSet<Arc<str>>,
        mut stale: BTreeSet<Key>,
    ) -> BTreeSet<Key> {
        for name in dataplanes {
            match view.dataplanes.get(name) {
                Some(entry) => self.listeners.insert(Arc::clone(name), list_enforced_rules(view, entry)),
                None => self.listeners.remove(name),
            };
            for entry in [before, view].into_iter().filter_map(|view| view.dataplanes.get(name)) {
                stale.extend(view.destinations.candidates(name, &entry.labels).cloned());
                if entry.spec.has_listener(ListenerType::ZoneEgress) {
                    let external = view.destinations.list_kind(&view.mesh, MESH_EXTERNAL_SERVICE);
                    stale.extend(external.map(|service| service.key.clone()));
                }
            }
        }
        let members = stale.iter().flat_map(|key| [before, view].map(|view| view.destinations.get(key))).flatten();
        let multi_zone: Vec<_> =
            members.flat_map(|member| view.destinations.with_member(&member.kri)).cloned().collect();
        stale.extend(multi_zone);
        let rerouted = self.update_backends(before, view);
        stale.extend(rerouted.iter().cloned());
        stale.retain(|key| self.update_ports(view, key));
        &self.with_routed(stale) | &rerouted
    }

    /// The services without instances for whose future instances a policy may be.
    pub(super) fn awaiting(&self, policy: &Policy) -> impl Iterator<Item = &Key> {
        self.without_instances.iter().filter(|(_, labels)| may_select(policy, labels)).map(|(key, _)| key)
    }

    /// The destinations that may permit one of these SPIFFE IDs.
    pub(super) fn candidates(&self, ids: &[String]) -> BTreeSet<Key> {
        let mut found = BTreeSet::new();
        for id in ids.iter().map(|id| terminated(id)) {
            found.extend((0..=id.len()).filter_map(|len| self.by_prefix.get(id.get(..len)?)).flatten().cloned());
        }
        self.with_routed(found)
    }

    /// The ports of a destination that one of these SPIFFE IDs may call, directly or through a route.
    pub(super) fn permitted_ports<'a>(
        &self,
        service: &'a Destination,
        ids: &[String],
    ) -> impl Iterator<Item = &'a Port> {
        let callers = |key: &Key| self.ports.get(key);
        let backends = self.backends.get(&service.key).into_iter().flatten();
        let has_backend = backends.filter_map(callers).flat_map(|ports| ports.values()).any(|port| port.includes(ids));
        let own = callers(&service.key);
        service.ports.iter().filter(move |port| {
            has_backend || own.and_then(|own| own.get(&port.number)).is_some_and(|callers| callers.includes(ids))
        })
    }

    /// The [`Callers::prefixes`] of a destination and of the backends of its routes.
    pub(super) fn prefixes(&self, key: &Key) -> BTreeSet<String> {
        self.backends.get(key).into_iter().flatten().chain([key]).flat_map(|key| self.own_prefixes(key)).collect()
    }

    fn own_prefixes(&self, key: &Key) -> BTreeSet<String> {
        self.ports.get(key).into_iter().flat_map(|ports| ports.values()).flat_map(Callers::prefixes).collect()
    }

    /// These destinations, and those whose routes lead to them.
    fn with_routed(&self, destinations: BTreeSet<Key>) -> BTreeSet<Key> {
        if destinations.is_empty() {
            return destinations;
        }
        let routed = self.backends.iter().filter(|(_, backends)| !backends.is_disjoint(&destinations));
        routed.map(|(key, _)| key).chain(&destinations).cloned().collect()
    }

    /// Returns the destinations whose routes have other backends now.
    fn update_backends(&mut self, before: &MeshView, view: &MeshView) -> BTreeSet<Key> {
        let routes = |view: &MeshView| ROUTES.map(|kind| view.policies.rule_versions().get(&kind).map(Arc::as_ptr));
        let has_same_routes = routes(before) == routes(view);
        if before.access.is_some() && has_same_routes && before.policies.has_same_destinations(&view.policies) {
            return BTreeSet::new();
        }
        let old = std::mem::replace(&mut self.backends, Arc::new(route_backends(view)));
        old.keys().chain(self.backends.keys()).filter(|key| old.get(key) != self.backends.get(key)).cloned().collect()
    }

    /// Returns whether the callers of the destination have changed.
    fn update_ports(&mut self, view: &MeshView, key: &Key) -> bool {
        self.without_instances.remove(key);
        let ports = view.destinations.get(key).map(|service| {
            Arc::new(service.ports.iter().map(|port| (port.number, self.evaluate(view, service, port))).collect())
        });
        if self.ports.get(key) == ports.as_ref() {
            return false;
        }
        let old = self.own_prefixes(key);
        match ports {
            Some(ports) => self.ports.insert(key.clone(), ports),
            None => self.ports.remove(key),
        };
        let new = self.own_prefixes(key);
        old.difference(&new).for_each(|prefix| remove_from(&mut self.by_prefix, prefix.as_str(), key));
        for prefix in new.difference(&old) {
            self.by_prefix.entry(prefix.as_str().into()).or_default().insert(key.clone());
        }
        true
    }

    /// The callers of a port. Notes the service if the port has no instances.
    fn evaluate(&mut self, view: &MeshView, service: &Destination, port: &Port) -> Callers {
        let key = &service.key;
        let listeners = self.listeners_of(view, service, port);
        // A route can answer without any instance, for example with a redirect.
        if listeners.is_empty()
            && !self.backends.contains_key(key)
            && let Details::Service { selector, .. } = &service.details
            && selector.dataplane_ref.is_none()
            && let Some(labels) = selector.dataplane_labels.as_ref().and_then(|labels| labels.match_labels.as_ref())
        {
            self.without_instances.insert(key.clone(), Arc::new(labels.clone()));
            return Callers::for_future_dataplane(&view.policies, labels);
        }
        let server_name = (key.kind == MESH_EXTERNAL_SERVICE).then(|| sni::server_name(&service.port_kri(port)).ok());
        Callers::from_listeners(listeners.into_iter(), server_name.flatten())
    }

    /// The rules of the listeners behind a port, ready or not; `None` where they are unknown or not enforced.
    fn listeners_of(&self, view: &MeshView, service: &Destination, port: &Port) -> Vec<Option<&PortPermissions>> {
        let listeners = list_listeners(view, service, port).into_iter();
        listeners.map(|it| it.and_then(|(entry, key)| self.listeners.get(entry.name())?.get(&key))).collect()
    }
}

/// The listeners behind a port, ready or not; `None` for endpoints that are unknown or enforce no permissions.
pub(super) fn list_listeners<'a>(
    view: &'a MeshView,
    service: &Destination,
    port: &Port,
) -> Vec<Option<(&'a DataplaneEntry, InboundKey)>> {
    let locate = |entry: &'a DataplaneEntry, address: &str, port: u32| {
        let address = if address.is_empty() { entry.spec.address() } else { address };
        Some((entry, InboundKey { address: address.into(), port }))
    };
    let mut found = Vec::new();
    match (&service.details, &port.target) {
        (Details::Service { selector, tls_ready: true, .. }, Some(target)) if service.is_local => {
            for entry in view.selected_dataplanes(selector) {
                let inbounds = entry.spec.inbounds().iter().filter(|inbound| inbound.is_target_port(target));
                found.extend(inbounds.map(|inbound| locate(entry, &inbound.address, inbound.port)));
            }
            let listed = ServiceInstances::new(view, service).listed;
            for (pod, port) in listed.iter().flat_map(|it| it.list_for_port(&port.section)) {
                found.extend(
                    find_listed_instance(&view.dataplanes, pod, port).map(|(entry, _)| locate(entry, "", port.into())),
                );
                // Nothing enforces permissions there.
                found.extend(pod.without_sidecar.then_some(None));
            }
        }
        (Details::Service { .. }, _) => found.push(None),
        (Details::External(_), _) => {
            for entry in view.zone_proxies() {
                let egresses =
                    entry.spec.listeners().iter().filter(|listener| listener.kind == ListenerType::ZoneEgress);
                found.extend(egresses.map(|listener| locate(entry, &listener.address, listener.port)));
            }
        }
        (Details::MultiZone(members), _) => {
            for member in members.iter().filter_map(|member| view.destination(member)) {
                found.extend(member.ports.iter().flat_map(|port| list_listeners(view, member, port)));
            }
        }
    }
    found
}

/// The backends of each destination with a route, whichever proxies the route selects.
fn route_backends(view: &MeshView) -> BTreeMap<Key, BTreeSet<Key>> {
    let targets = view.policies.destinations();
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    let routes = ROUTES.into_iter().filter_map(|kind| view.policies.for_kind(kind)).flat_map(|set| set.policies());
    for (route, item) in routes.flat_map(|route| route.spec.to.iter().map(move |item| (route, item))) {
        let backends: Vec<_> = list_in_route(&item.conf).collect();
        let called = match service_kind(&item.target_ref.kind) {
            Some(kind) => targets.select(kind, &item.target_ref.labels.clone().unwrap_or_default()),
            None => view.destinations().filter_map(|service| targets.get(&service.kri)).cloned().collect(),
        };
        for called in called {
            let referrer = view.settings.referrer(&route.kri.namespace, Some(&called.kri));
            let resolved = backends.iter().filter_map(|backend| referrer.resolve(backend, targets).ok());
            let keys = resolved.map(|backend| backend.destination.resource.key.clone());
            all.entry(called.resource.key.clone()).or_default().extend(keys);
        }
    }
    all
}
