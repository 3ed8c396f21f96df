//! The destinations of policies and backends: all kinds of services, and HTTP routes, found by labels.

pub(crate) mod candidates;

use std::sync::Arc;

use imbl::{OrdMap, Vector};
use model::labels::{NAMESPACE, ORIGIN, ORIGIN_ZONE};
use model::{Key, Kind, Labels, Resource, registry};
use serde::Deserialize;

use self::candidates::CandidateCache;
use crate::target_ref::includes;
use model::kinds::protocol::Protocol;
use model::kri::{Kri, display_name};

/// A port of a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServicePort {
    /// The port number.
    pub number: u32,
    /// The name; empty if there is none.
    pub name: Arc<str>,
}

impl ServicePort {
    /// The number that a section name stands for. Each other spelling, such as `080`, would get rules and clusters of its own.
    pub fn number_in(section: &str) -> Option<u32> {
        section.parse().ok().filter(|_| !section.starts_with(['0', '+']))
    }

    /// The section name of the port: its name, or its number if it has none.
    pub fn section(&self) -> Arc<str> {
        if self.name.is_empty() { self.number.to_string().into() } else { Arc::clone(&self.name) }
    }
}

/// A service of any kind, or an HTTP route.
#[derive(Debug, PartialEq)]
pub struct PolicyTarget {
    /// The stored resource.
    pub resource: Arc<Resource>,
    /// The identifier, without a section.
    pub kri: Kri,
    /// The ports. An external service has one, a route has none.
    pub ports: Vec<ServicePort>,
    /// The ports that are HTTP, HTTP/2 or gRPC, by their numbers.
    http_ports: Vec<(u32, Protocol)>,
    labels: Labels,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RawDestination {
    ports: Option<Vec<RawPort>>,
    #[serde(rename = "match")]
    matched: Option<RawPort>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RawPort {
    port: i64,
    name: Option<String>,
    #[serde(rename = "appProtocol", alias = "protocol")]
    protocol: Option<String>,
}

impl PolicyTarget {
    /// Whether it was created in this zone.
    pub(crate) fn is_local(&self) -> bool {
        matches!(self.resource.label(ORIGIN), None | Some("" | ORIGIN_ZONE))
    }

    /// Reads a resource. If its spec is invalid, it has no ports.
    fn read(resource: Arc<Resource>) -> Self {
        let raw: RawDestination = serde_json::from_str(resource.spec.json()).unwrap_or_default();
        let ports = Vec::from_iter(raw.ports.unwrap_or_default().into_iter().chain(raw.matched));
        let protocols =
            ports.iter().filter_map(|raw| Some((raw.port.try_into().ok()?, Protocol::parse(raw.protocol.as_deref()?))));
        let http_ports = protocols.filter(|(_, protocol)| protocol.is_http()).collect();
        // An invalid port must not hide the others.
        let port = |raw: RawPort| {
            Some(ServicePort { number: raw.port.try_into().ok()?, name: raw.name.unwrap_or_default().into() })
        };
        let ports = ports.into_iter().filter_map(port).collect();
        let mut labels = resource.meta.labels.clone();
        labels.insert("kuma.io/display-name".to_owned(), display_name(&resource).to_owned());
        Self { kri: Kri::from_resource(&resource), ports, http_ports, labels, resource }
    }

    /// The protocol of the port with this number; TCP for all that have no requests.
    pub(crate) fn find_protocol(&self, number: u32) -> Protocol {
        self.http_ports.iter().find(|(own, _)| *own == number).map_or(Protocol::Tcp, |(_, protocol)| *protocol)
    }

    /// The port that a policy refers to: by name, or by number if the port has no name.
    pub fn port_of_policy(&self, section: &str) -> Option<&ServicePort> {
        let number = ServicePort::number_in(section);
        self.ports
            .iter()
            .find(|port| if port.name.is_empty() { Some(port.number) == number } else { *port.name == *section })
    }

    /// The port that a backend refers to. Unlike a policy, a backend may use the number of a named port,
    /// and may omit the port if there is only one. For an external service every section means its only
    /// port.
    pub fn port_of_backend(&self, section: &str) -> Option<&ServicePort> {
        match self.ports.as_slice() {
            [only] if section.is_empty() || self.resource.key.kind == registry::MESH_EXTERNAL_SERVICE => Some(only),
            _ if section.is_empty() => None,
            ports => {
                let number = ServicePort::number_in(section);
                ports.iter().find(|port| *port.name == *section || Some(port.number) == number)
            }
        }
    }
}

/// Kind, display name and namespace. Thousands of namespaces can have one name.
type Name = (Kind, Arc<str>, Arc<str>);

/// All destinations of a mesh. Clones share their data, so a copy with one change is cheap.
#[derive(Clone, Debug, Default)]
pub struct PolicyTargets {
    mesh: Option<Arc<Resource>>,
    by_key: OrdMap<Key, Arc<PolicyTarget>>,
    by_kri: OrdMap<Kri, Arc<PolicyTarget>>,
    by_name: OrdMap<Name, Vector<Arc<PolicyTarget>>>,
    pub(crate) candidates: Arc<CandidateCache>,
}

impl PolicyTargets {
    /// Whether resources of this kind are destinations.
    pub fn holds(kind: Kind) -> bool {
        kind.is_destination || kind == registry::MESH || kind == registry::MESH_HTTP_ROUTE
    }

    /// Collects the destinations among these resources.
    pub fn new<'a>(resources: impl IntoIterator<Item = &'a Arc<Resource>>) -> Self {
        let mut destinations = Self::default();
        for resource in resources {
            destinations.put(resource);
        }
        destinations
    }

    /// Whether it has a version of this service or route that policies and backends cannot tell from this one.
    pub fn has_equivalent(&self, resource: &Arc<Resource>) -> bool {
        self.by_key.get(&resource.key).is_some_and(|known| {
            let Resource { meta, spec, .. } = &*known.resource;
            let has_same_ports = |new: PolicyTarget| known.ports == new.ports && known.http_ports == new.http_ports;
            meta.labels == resource.meta.labels
                && meta.creation_time == resource.meta.creation_time
                && (*spec == resource.spec || has_same_ports(PolicyTarget::read(Arc::clone(resource))))
        })
    }

    /// Adds or replaces a resource. Other kinds are ignored.
    pub fn put(&mut self, resource: &Arc<Resource>) {
        if resource.key.kind == registry::MESH {
            self.mesh = Some(Arc::clone(resource));
            return;
        }
        if !Self::holds(resource.key.kind) {
            return;
        }
        self.remove(&resource.key);
        let destination = Arc::new(PolicyTarget::read(Arc::clone(resource)));
        self.by_key.insert(resource.key.clone(), Arc::clone(&destination));
        self.by_kri.insert(destination.kri.clone(), Arc::clone(&destination));
        self.by_name.entry(Self::name_of(&destination)).or_default().push_back(destination);
    }

    /// Removes a resource.
    pub fn remove(&mut self, key: &Key) {
        if key.kind == registry::MESH {
            self.mesh = None;
            return;
        }
        self.candidates = Arc::default();
        let Some(gone) = self.by_key.remove(key) else { return };
        if self.by_kri.get(&gone.kri).is_some_and(|other| other.resource.key == *key) {
            self.by_kri.remove(&gone.kri);
        }
        let name = Self::name_of(&gone);
        let others: Vector<_> =
            self.by_name.remove(&name).unwrap_or_default().into_iter().filter(|d| d.resource.key != *key).collect();
        if !others.is_empty() {
            self.by_name.insert(name, others);
        }
    }

    fn name_of(destination: &PolicyTarget) -> Name {
        let Kri { kind, name, namespace, .. } = &destination.kri;
        (*kind, Arc::clone(name), Arc::clone(namespace))
    }

    /// The Mesh resource, if it is known.
    pub fn mesh(&self) -> Option<&Arc<Resource>> {
        self.mesh.as_ref()
    }

    /// The destination with this identifier. Its section is ignored.
    pub fn get(&self, kri: &Kri) -> Option<&Arc<PolicyTarget>> {
        if kri.section.is_empty() { self.by_kri.get(kri) } else { self.by_kri.get(&kri.with_section("")) }
    }

    /// All destinations of a kind, ordered by key.
    pub fn list_kind(&self, kind: Kind) -> impl Iterator<Item = &Arc<PolicyTarget>> {
        let start = Key { kind, mesh: "".into(), name: "".into() };
        self.by_key.range(start..).map(|(_, destination)| destination).take_while(move |d| d.kri.kind == kind)
    }

    /// The destinations of a kind that have all these labels, ordered by key.
    pub fn select(&self, kind: Kind, labels: &Labels) -> Vec<Arc<PolicyTarget>> {
        let has = |destination: &&Arc<PolicyTarget>| includes(&destination.labels, labels);
        match labels.get("kuma.io/display-name") {
            Some(name) => {
                let namespace = labels.get(NAMESPACE).map(String::as_str);
                let first = (kind, name.as_str().into(), namespace.unwrap_or_default().into());
                let is_meant =
                    |own: &Name| own.0 == kind && *own.1 == **name && namespace.is_none_or(|it| *own.2 == *it);
                let named = self.by_name.range(first..).take_while(|(own, _)| is_meant(own));
                let mut found: Vec<_> = named.flat_map(|(_, all)| all).filter(has).cloned().collect();
                found.sort_by(|a, b| a.resource.key.cmp(&b.resource.key));
                found
            }
            None => self.list_kind(kind).filter(has).cloned().collect(),
        }
    }
}
