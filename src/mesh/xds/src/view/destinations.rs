//! The destinations of a mesh: MeshServices, MeshExternalServices and MeshMultiZoneServices.

mod calls;

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::kinds::int_or_string::IntOrString;
use model::kinds::mesh_external_service::{MeshExternalService, MeshExternalServiceStatus};
use model::kinds::mesh_multi_zone_service::{MeshMultiZoneService, MeshMultiZoneServiceStatus};
use model::kinds::mesh_service::{
    MeshService, MeshServiceSelector, MeshServiceStatus, ServiceEndpoints, ServiceState, TlsStatus,
};
use model::{Key, Kind, Kri, Labels, Resource, registry};
use policy::label_index::{SelectorIndex, remove_from, replace_names};

use super::dataplanes::{UnreadableSpec, labels_of};
use crate::protocol::Protocol;

/// A port of a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Port {
    pub number: u16,
    /// Its name, or its number as text.
    pub section: Arc<str>,
    pub protocol: Protocol,
    /// The target port of a MeshService.
    pub target: Option<IntOrString>,
}

/// A parsed destination.
#[derive(Clone, Debug, PartialEq)]
pub struct Destination {
    pub key: Key,
    /// Its identifier without section.
    pub kri: Kri,
    /// Its labels, including the display name.
    pub labels: Labels,
    /// Whether it was created in this zone.
    pub is_local: bool,
    pub ports: Vec<Port>,
    pub vips: Vec<String>,
    /// Of two destinations with the same address, the newer one has it.
    pub creation_time: model::Timestamp,
    pub hostnames: Vec<String>,
    /// Whether it is a Pod of a headless Service that the name of the Service leaves out.
    pub is_hidden_from_dns: bool,
    /// Fields of its kind.
    pub details: Details,
}

/// Fields that only one kind of destination has.
#[derive(Clone, Debug, PartialEq)]
pub enum Details {
    /// Of a MeshService.
    Service {
        /// Selects its dataplanes.
        selector: MeshServiceSelector,
        /// Whether all of its workloads accept mTLS.
        tls_ready: bool,
        /// Whether it has a healthy endpoint in its own zone. Always true in this zone, whose endpoints are known.
        available: bool,
        /// SPIFFE IDs of its workloads.
        spiffe_ids: Arc<BTreeSet<String>>,
    },
    /// The spec of a MeshExternalService.
    External(Arc<MeshExternalService>),
    /// The MeshServices of a MeshMultiZoneService.
    MultiZone(Vec<Kri>),
}

impl Destination {
    /// Parses a resource.
    ///
    /// # Errors
    /// When its spec has the wrong type.
    pub fn read(resource: &Arc<Resource>) -> Result<Self, UnreadableSpec> {
        let kind = resource.key.kind;
        let read = if kind == registry::MESH_SERVICE {
            service(resource)
        } else if kind == registry::MESH_EXTERNAL_SERVICE {
            external(resource)
        } else {
            multi_zone(resource)
        };
        let Parts { mut ports, vips, hostnames, details } = read.ok_or(UnreadableSpec::WrongType(kind))?;
        // Two listeners can share neither an address nor a name.
        let mut numbers = BTreeSet::new();
        let mut sections = BTreeSet::new();
        ports.retain(|port| numbers.insert(port.number) && sections.insert(Arc::clone(&port.section)));
        Ok(Self {
            key: resource.key.clone(),
            kri: Kri::from_resource(resource),
            labels: labels_of(resource),
            is_local: is_local(resource),
            ports,
            vips: vips.into_iter().filter(|vip| !vip.is_empty()).collect(),
            creation_time: resource.meta.creation_time,
            hostnames,
            is_hidden_from_dns: ServiceEndpoints::from_service(resource)
                .is_some_and(|listed| listed.pods.iter().any(|pod| pod.hidden_from_dns)),
            details,
        })
    }

    /// The port with this name or number. The section may be empty if there is only one port.
    pub fn port(&self, section: &str) -> Option<&Port> {
        match self.ports.as_slice() {
            [only] if section.is_empty() || self.key.kind == registry::MESH_EXTERNAL_SERVICE => Some(only),
            ports => {
                let named = ports.iter().find(|port| *port.section == *section);
                let number = policy::ServicePort::number_in(section);
                named.or_else(|| ports.iter().find(|port| Some(port.number.into()) == number))
            }
        }
    }

    /// Whether it is a MeshService whose selector matches the Dataplane with this name and these labels.
    pub fn selects(&self, name: &str, labels: &Labels) -> bool {
        let Details::Service { selector, .. } = &self.details else { return false };
        match selector.dataplane_ref.as_ref().filter(|reference| !reference.name.is_empty()) {
            Some(reference) => reference.name == name,
            None => selector.dataplane_labels.as_ref().is_some_and(|wanted| wanted.matches(labels)),
        }
    }

    /// The identifier of a port.
    pub fn port_kri(&self, port: &Port) -> Kri {
        Kri { section: Arc::clone(&port.section), ..self.kri.clone() }
    }
}

fn is_local(resource: &Resource) -> bool {
    matches!(resource.label("kuma.io/origin"), None | Some("" | "zone"))
}

struct Parts {
    ports: Vec<Port>,
    vips: Vec<String>,
    hostnames: Vec<String>,
    details: Details,
}

/// The protocol of a port; TCP by default.
pub(crate) fn protocol_or_tcp(name: &str) -> Protocol {
    if name.is_empty() { Protocol::Tcp } else { Protocol::parse(name) }
}

fn port(number: u32, section: String, protocol: &str, target: Option<IntOrString>) -> Option<Port> {
    let number = u16::try_from(number).ok().filter(|number| *number > 0)?;
    Some(Port { number, section: section.into(), protocol: protocol_or_tcp(protocol), target })
}

fn service(resource: &Resource) -> Option<Parts> {
    let spec = resource.spec::<MeshService>()?;
    let status = resource.status::<MeshServiceStatus>();
    let ports = spec.ports.iter();
    Some(Parts {
        ports: ports
            .filter_map(|p| port(p.number(), p.section_name(), &p.app_protocol, p.target_port.clone()))
            .collect(),
        vips: status.map(|s| s.vips.iter().map(|vip| vip.ip.clone()).collect()).unwrap_or_default(),
        hostnames: status.map(|s| s.addresses.iter().map(|a| a.hostname.clone()).collect()).unwrap_or_default(),
        details: Details::Service {
            selector: spec.selector.clone(),
            // Until a controller has decided, nothing is sent in plain text.
            tls_ready: status.and_then(|s| s.tls.status.as_ref()).is_none_or(|tls| *tls == TlsStatus::Ready),
            available: is_local(resource) || spec.state == ServiceState::Available,
            spiffe_ids: Arc::new(spec.identities.iter().map(|identity| identity.value.clone()).collect()),
        },
    })
}

fn external(resource: &Resource) -> Option<Parts> {
    let spec = resource.spec.shared::<MeshExternalService>()?;
    let status = resource.status::<MeshExternalServiceStatus>();
    Some(Parts {
        ports: port(spec.matched.number(), spec.section_name(), &spec.matched.protocol, None).into_iter().collect(),
        vips: status.map(|s| s.vip.ip.clone()).into_iter().collect(),
        hostnames: status.map(|s| s.addresses.iter().map(|a| a.hostname.clone()).collect()).unwrap_or_default(),
        details: Details::External(spec),
    })
}

fn multi_zone(resource: &Resource) -> Option<Parts> {
    let spec = resource.spec::<MeshMultiZoneService>()?;
    let status = resource.status::<MeshMultiZoneServiceStatus>();
    let member = |member: &model::kinds::mesh_multi_zone_service::MatchedMeshService| Kri {
        kind: registry::MESH_SERVICE,
        mesh: member.mesh.as_str().into(),
        zone: member.zone.as_str().into(),
        namespace: member.namespace.as_str().into(),
        name: member.name.as_str().into(),
        section: "".into(),
    };
    Some(Parts {
        ports: spec.ports.iter().filter_map(|p| port(p.number(), p.section_name(), &p.app_protocol, None)).collect(),
        vips: status.map(|s| s.vips.iter().map(|vip| vip.ip.clone()).collect()).unwrap_or_default(),
        hostnames: status.map(|s| s.addresses.iter().map(|a| a.hostname.clone()).collect()).unwrap_or_default(),
        details: Details::MultiZone(status.iter().flat_map(|s| &s.mesh_services).map(member).collect()),
    })
}

/// All destinations, with indexes.
#[derive(Clone, Debug, Default)]
pub(super) struct Destinations {
    by_key: OrdMap<Key, Arc<Destination>>,
    by_kri: OrdMap<Kri, OrdSet<Key>>,
    /// Local services by their selector.
    by_selector: SelectorIndex<Key>,
    /// Local services that select one dataplane by name.
    by_dataplane: OrdMap<Arc<str>, OrdSet<Key>>,
    /// Local services by the dataplanes that Kubernetes lists for them.
    by_listed: OrdMap<Arc<str>, OrdSet<Key>>,
    /// Local services by the addresses of their Pods without sidecars.
    by_plaintext_address: OrdMap<Arc<str>, OrdSet<Key>>,
    /// The `instancesWithoutSidecar` of local services, in the form of a list of Kubernetes.
    pub(super) listed_machines: OrdMap<Key, Arc<ServiceEndpoints>>,
    /// Services of other zones, by zone.
    remote: OrdMap<Arc<str>, OrdSet<Key>>,
    /// MeshMultiZoneServices by their MeshServices.
    by_member: OrdMap<Kri, OrdSet<Key>>,
}

impl Destinations {
    pub(super) fn get(&self, key: &Key) -> Option<&Arc<Destination>> {
        self.by_key.get(key)
    }

    /// The destination with this identifier. The section is ignored.
    pub(super) fn by_kri(&self, kri: &Kri) -> Option<&Arc<Destination>> {
        let keys = if kri.section.is_empty() { self.by_kri.get(kri) } else { self.by_kri.get(&kri.with_section("")) };
        keys?.get_min().and_then(|key| self.by_key.get(key))
    }

    /// All destinations with this identifier, which has no section. Usually that is one.
    pub(super) fn all_by_kri<'a>(&'a self, kri: &Kri) -> impl Iterator<Item = &'a Arc<Destination>> + use<'a> {
        self.by_kri.get(kri).into_iter().flatten().filter_map(|key| self.get(key))
    }

    /// All destinations of a kind, by name.
    pub(super) fn list_kind<'a>(
        &'a self,
        mesh: &str,
        kind: Kind,
    ) -> impl Iterator<Item = &'a Arc<Destination>> + use<'a> {
        let start = Key::new(kind, mesh, "");
        self.by_key.range(start..).map(|(_, destination)| destination).take_while(move |d| d.key.kind == kind)
    }

    pub(super) fn put(&mut self, destination: Arc<Destination>) {
        self.remove(&destination.key);
        let key = &destination.key;
        self.by_kri.entry(destination.kri.clone()).or_default().insert(key.clone());
        match &destination.details {
            Details::Service { selector, .. } if destination.is_local => {
                if let Some(reference) = selector.dataplane_ref.as_ref().filter(|r| !r.name.is_empty()) {
                    self.by_dataplane.entry(reference.name.as_str().into()).or_default().insert(key.clone());
                }
                if let Some(labels) = &selector.dataplane_labels {
                    self.by_selector.insert(key, labels.match_labels.as_ref().unwrap_or(&Labels::new()));
                }
            }
            Details::Service { .. } => {
                self.remote.entry(Arc::clone(&destination.kri.zone)).or_default().insert(key.clone());
            }
            Details::External(_) => {}
            Details::MultiZone(members) => {
                for member in members {
                    self.by_member.entry(member.clone()).or_default().insert(key.clone());
                }
            }
        }
        self.by_key.insert(key.clone(), destination);
    }

    pub(super) fn remove(&mut self, key: &Key) -> Option<Arc<Destination>> {
        let gone = self.by_key.remove(key)?;
        remove_from(&mut self.by_kri, &gone.kri, key);
        match &gone.details {
            Details::Service { selector, .. } if gone.is_local => {
                if let Some(reference) = &selector.dataplane_ref {
                    remove_from(&mut self.by_dataplane, reference.name.as_str(), key);
                }
                if let Some(labels) = &selector.dataplane_labels {
                    self.by_selector.remove(key, labels.match_labels.as_ref().unwrap_or(&Labels::new()));
                }
            }
            Details::Service { .. } => remove_from(&mut self.remote, &gone.kri.zone, key),
            Details::External(_) => {}
            Details::MultiZone(members) => {
                members.iter().for_each(|member| remove_from(&mut self.by_member, member, key))
            }
        }
        Some(gone)
    }

    /// Replaces the dataplanes that Kubernetes lists for a service.
    pub(super) fn relist(&mut self, key: &Key, old: &BTreeSet<&str>, new: &BTreeSet<&str>) {
        replace_names(&mut self.by_listed, key, old, new);
    }

    /// Replaces the addresses of a service's Pods without sidecars, given its old and new list.
    pub(super) fn relist_plaintext(&mut self, key: &Key, lists: [Option<&ServiceEndpoints>; 2]) {
        let [old, new] = lists.map(|list| list.into_iter().flat_map(|it| &it.pods).filter(|pod| pod.without_sidecar));
        old.for_each(|pod| remove_from(&mut self.by_plaintext_address, pod.address.as_str(), key));
        for pod in new {
            self.by_plaintext_address.entry(pod.address.as_str().into()).or_default().insert(key.clone());
        }
    }

    /// Local services that list a Pod without a sidecar at this address.
    pub(super) fn with_plaintext_at(&self, address: &str) -> impl Iterator<Item = &Key> {
        self.by_plaintext_address.get(address).into_iter().flatten()
    }

    /// Local services that list a Pod without a sidecar, once for each.
    pub(super) fn with_plaintext(&self) -> impl Iterator<Item = &Key> {
        self.by_plaintext_address.values().flatten()
    }

    /// Local services that list or may select a dataplane with this name and these labels.
    pub(super) fn candidates<'a>(&'a self, name: &str, labels: &'a Labels) -> impl Iterator<Item = &'a Key> {
        let by_name = self.by_dataplane.get(name).into_iter().chain(self.by_listed.get(name));
        self.by_selector.candidates(labels).chain(by_name.flatten())
    }

    /// Local services that select this dataplane by its name.
    pub(super) fn list_for_dataplane(&self, name: &str) -> impl Iterator<Item = &Arc<Destination>> {
        self.by_dataplane.get(name).into_iter().flatten().filter_map(|key| self.get(key))
    }

    /// Services of another zone.
    pub(super) fn list_for_zone(&self, zone: &str) -> impl Iterator<Item = &Key> {
        self.remote.get(zone).into_iter().flatten()
    }

    /// Services of all other zones.
    pub(super) fn remote(&self) -> impl Iterator<Item = &Key> {
        self.remote.values().flatten()
    }

    /// MeshMultiZoneServices that contain a service.
    pub(super) fn with_member(&self, member: &Kri) -> impl Iterator<Item = &Key> {
        self.by_member.get(member).into_iter().flatten()
    }
}
