//! Who calls Services and Pods and may have no sidecar: the API server, ingress controllers and Prometheus.

use std::collections::{BTreeMap, BTreeSet};

use kubernetes_client::WatchEvent;
use kubernetes_convert::controllers::{OutsideCall, is_prometheus};
use kubernetes_convert::objects::{CalledPort, CallerKind, CallerView, ServiceView};
use model::{Key, Resource};

use crate::objects::{Arriving, Known, ObjectId, Replaced};

/// An object that names Services.
#[derive(Debug, PartialEq)]
struct Caller {
    ports: Vec<CalledPort>,
    /// The addresses of the controller of an Ingress.
    addresses: Vec<String>,
}

impl Caller {
    fn new(object: &CallerView) -> Self {
        Self { ports: object.called_ports(), addresses: object.addresses().map(str::to_owned).collect() }
    }

    fn services(&self) -> impl Iterator<Item = ObjectId> {
        self.ports.iter().map(|port| (port.namespace.clone(), port.service.clone()))
    }
}

/// The callers of a cluster.
#[derive(Debug, Default)]
pub(crate) struct Callers {
    known: BTreeMap<CallerKind, Known<CallerView>>,
    /// The calls of each Service, by the kind and name of the object that asks for them.
    by_service: BTreeMap<ObjectId, BTreeMap<(CallerKind, String), Caller>>,
    /// The Dataplanes of Prometheus.
    prometheus: BTreeSet<Key>,
}

impl Callers {
    /// Takes what a watch tells, and returns the Services whose callers have changed.
    pub(crate) fn take(&mut self, kind: CallerKind, event: WatchEvent<Arriving<CallerView>>) -> BTreeSet<ObjectId> {
        let mut changed = BTreeSet::new();
        let replaced = self.known.entry(kind).or_default().take(event);
        for Replaced { id: (_, name), before, after } in replaced.into_iter().filter(|it| it.differs_in(Caller::new)) {
            let id = (kind, name);
            for service in before.as_deref().map(Caller::new).iter().flat_map(Caller::services) {
                if self.by_service.get_mut(&service).is_some_and(|all| all.remove(&id).is_some() && all.is_empty()) {
                    self.by_service.remove(&service);
                }
                changed.insert(service);
            }
            let Some(Caller { ports, addresses }) = after.as_deref().map(Caller::new) else { continue };
            for port in ports {
                let service = (port.namespace.clone(), port.service.clone());
                let caller = self.by_service.entry(service.clone()).or_default().entry(id.clone());
                caller.or_insert_with(|| Caller { ports: Vec::new(), addresses: addresses.clone() }).ports.push(port);
                changed.insert(service);
            }
        }
        changed
    }

    /// Takes the change of a Dataplane, and returns whether it is or was one of Prometheus.
    pub(crate) fn take_dataplane(&mut self, key: &Key, dataplane: Option<&Resource>) -> bool {
        let was = self.prometheus.remove(key);
        let is = dataplane.is_some_and(|it| it.is_local() && is_prometheus(&it.meta.labels));
        self.prometheus.extend(is.then(|| key.clone()));
        was || is
    }

    /// The keys of the Dataplanes of Prometheus. Some may have been deleted.
    pub(crate) fn prometheus(&self) -> impl Iterator<Item = &Key> {
        self.prometheus.iter()
    }

    /// The calls of a Service, each with the addresses of its ingress controller.
    pub(crate) fn calls(&self, service: &ServiceView) -> impl Iterator<Item = (OutsideCall<'_>, &[String])> {
        let callers = self.by_service.get(&(service.metadata.namespace.clone(), service.metadata.name.clone()));
        callers.into_iter().flatten().flat_map(|((kind, name), caller)| {
            caller
                .ports
                .iter()
                .map(move |called| (OutsideCall { kind: *kind, name, port: &called.port }, &*caller.addresses))
        })
    }

    /// Whether an Ingress is served at an address of this Service, which therefore is that of its controller.
    pub(crate) fn serves_ingress(&self, service: &ServiceView) -> bool {
        let callers = self.by_service.values().flat_map(BTreeMap::values);
        callers.flat_map(|caller| &caller.addresses).any(|address| service.has_address(address))
    }
}
