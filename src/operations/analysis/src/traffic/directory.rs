//! The services and proxies of a mesh, by the names that they have in reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use api_types::{EndpointRole, NamedResource, TrafficService};
use call_stats::{PASSTHROUGH, SeriesSubject};
use model::kinds::dataplane::{Dataplane, Inbound, ListenerType};
use model::kinds::mesh_multi_zone_service::MeshMultiZoneService;
use model::kinds::mesh_service::ServiceEndpoints;
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::labels::{ENV, NAMESPACE, ZONE};
use model::registry::{
    DATAPLANE, MESH_EXTERNAL_SERVICE, MESH_GATEWAY, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE, MESH_ZONE_ADDRESS,
};
use model::{Key, Kind, Kri, Resource};
use xds::generators::dataplane::{inbounds, zone_listeners};
use xds::view::{Destination, Details, name_workload};

use crate::explain::{ExplainError, full_name, host_port, not_found, service_name, service_names, spellings};
use crate::namespaced_name;

/// Conditions that services must all meet. An empty one matches all.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TrafficFilter<'a> {
    /// A part of `name[.namespace]@zone`.
    pub name: &'a str,
    /// The Kubernetes namespace.
    pub namespace: &'a str,
    pub zone: &'a str,
    /// Identifiers.
    pub services: BTreeSet<&'a str>,
}

/// Where calls went.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CalledEndpoint {
    pub(super) role: EndpointRole,
    pub(super) zone: String,
    /// The name of its Dataplane in its zone, or its address.
    pub(super) name: String,
}

/// The stored resources of a mesh. It needs no view, which a global control plane does not keep.
#[derive(Debug)]
pub struct MeshDirectory {
    /// `None` on a global control plane.
    pub(super) zone: Option<String>,
    services: BTreeMap<String, Arc<Destination>>,
    /// Their identifiers and stored names. Reports treat them as services.
    gateways: BTreeMap<String, (Kri, Arc<str>)>,
    /// The MeshServices of each multizone service, and the other way round.
    members: BTreeMap<String, Vec<String>>,
    parents: BTreeMap<String, Vec<String>>,
    /// The Pods and machines that services list as having no sidecar, as `IP:port`.
    without_sidecar: BTreeSet<String>,
    /// The services that list their endpoints, by identifier. They can include machines that their selectors do not match.
    listing: BTreeMap<String, Arc<Resource>>,
    others: Vec<Arc<Resource>>,
    index: OnceLock<ProxyIndex>,
}

#[derive(Debug, Default)]
struct ProxyIndex {
    /// By zone, and by their names there.
    dataplanes: BTreeMap<(String, String), Arc<Resource>>,
    /// Those names by zone and address. Several Dataplanes can claim one.
    addresses: BTreeMap<(String, String), Vec<String>>,
    /// By zone and by the name of their workload.
    workloads: BTreeMap<(String, String), Vec<Arc<Resource>>>,
    /// The zone behind each address of a zone ingress.
    ingresses: BTreeMap<String, String>,
}

/// The endpoints that a service lists as having no sidecar, as `IP:port`.
fn list_without_sidecar(service: &Resource) -> Vec<String> {
    let machines = ServiceEndpoints::from_spec(service);
    let listed = ServiceEndpoints::from_service(service).or(machines.as_ref());
    let instances = listed.into_iter().flat_map(|listed| &listed.pods).filter(|it| it.without_sidecar);
    instances.flat_map(|it| it.ports.values().map(|port| host_port(&it.address, port))).collect()
}

impl MeshDirectory {
    /// The kinds that it reads.
    pub const KINDS: [Kind; 6] =
        [MESH_GATEWAY, MESH_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_EXTERNAL_SERVICE, DATAPLANE, MESH_ZONE_ADDRESS];

    /// `zone` is that of this control plane.
    pub fn new<'a>(zone: Option<&str>, resources: impl Iterator<Item = &'a Arc<Resource>>) -> Self {
        let (others, mut services): (Vec<_>, Vec<_>) =
            resources.cloned().partition(|it| [DATAPLANE, MESH_ZONE_ADDRESS].contains(&it.key.kind));
        let gateways = services
            .extract_if(.., |it| it.key.kind == MESH_GATEWAY)
            .map(|it| (Kri::from_resource(&it), Arc::clone(&it.key.name)));
        let gateways = gateways.map(|it| (it.0.to_string(), it)).collect();
        let parsed = services.iter().filter_map(|it| Destination::read(it).ok());
        let by_id: BTreeMap<_, _> = parsed.map(|it| (it.kri.to_string(), Arc::new(it))).collect();
        let [mut members, mut parents]: [BTreeMap<_, Vec<_>>; 2] = Default::default();
        // Only zones list the members in the status.
        for (parent, spec) in services.iter().filter_map(|it| Some((it, it.spec::<MeshMultiZoneService>()?))) {
            let parent = Kri::from_resource(parent).to_string();
            let wanted = &spec.selector.mesh_service;
            let is_member = |it: &Destination| it.kri.kind == MESH_SERVICE && wanted.matches(&it.labels);
            for (id, _) in by_id.iter().filter(|(_, service)| is_member(service)) {
                members.entry(parent.clone()).or_default().push(id.clone());
                parents.entry(id.clone()).or_default().push(parent.clone());
            }
        }
        Self {
            zone: zone.map(str::to_owned),
            services: by_id,
            gateways,
            members,
            parents,
            without_sidecar: services.iter().flat_map(|service| list_without_sidecar(service)).collect(),
            listing: (services.into_iter().filter(|it| ServiceEndpoints::from_service(it).is_some()))
                .map(|it| (Kri::from_resource(&it).to_string(), it))
                .collect(),
            others,
            index: OnceLock::new(),
        }
    }

    /// The identifiers of the services that match. The passthrough is one of them, and has neither zone nor namespace.
    pub fn select(&self, filter: &TrafficFilter<'_>) -> BTreeSet<String> {
        let all = self
            .services
            .iter()
            .map(|(id, it)| (id, &it.kri))
            .chain(self.gateways.iter().map(|(id, (kri, _))| (id, kri)));
        let all = all.map(|(id, kri)| (&**id, full_name(kri), &*kri.namespace, &*kri.zone));
        let matching =
            all.chain([(PASSTHROUGH, PASSTHROUGH.to_owned(), "", "")]).filter(|(id, name, namespace, zone)| {
                name.contains(filter.name)
                    && ["", namespace].contains(&filter.namespace)
                    && ["", zone].contains(&filter.zone)
                    && (filter.services.is_empty() || filter.services.contains(id))
            });
        matching.map(|(id, ..)| id.to_owned()).collect()
    }

    /// The identifiers of all services with this name or identifier, and of the members of multizone services among them.
    ///
    /// # Errors
    /// If there is none. The message has the nearest name.
    pub fn find_services(&self, name: &str) -> Result<BTreeSet<String>, ExplainError> {
        // Messages name a service with its port.
        let name = name.rsplit_once(':').filter(|(rest, _)| !rest.contains(':')).map_or(name, |(rest, _)| rest);
        let found =
            self.services.iter().filter(|(id, it)| *id == name || service_names(it).iter().any(|own| own == name));
        let mut found: BTreeSet<_> = found.flat_map(|(id, _)| self.with_members(id)).map(str::to_owned).collect();
        let gateways =
            self.gateways.iter().filter(|(id, (kri, _))| *id == name || spellings(kri).iter().any(|it| it == name));
        found.extend(gateways.map(|(id, _)| id.clone()));
        found.extend((name == PASSTHROUGH).then(|| name.to_owned()));
        if found.is_empty() {
            return Err(not_found("service", name, self.services.values().flat_map(service_names)));
        }
        Ok(found)
    }

    /// The stored names of these services and gateways, and of the Dataplanes that the services select.
    pub fn list_resources(&self, services: &BTreeSet<String>) -> BTreeSet<NamedResource> {
        let mut resources = BTreeSet::new();
        for service in services.iter().filter_map(|id| self.services.get(id)) {
            let dataplanes = self.index().dataplanes.iter().filter(|((zone, name), dataplane)| {
                ["", zone].contains(&&*service.kri.zone) && service.selects(name, &dataplane.meta.labels)
            });
            resources.extend(dataplanes.map(|(_, it)| &it.key).chain([&service.key]).map(NamedResource::from));
        }
        let gateways = services.iter().filter_map(|id| self.gateways.get(id));
        resources.extend(gateways.map(|(kri, name)| NamedResource::from(&Key::new(MESH_GATEWAY, &kri.mesh, name))));
        resources
    }

    /// These services, their members, and the multizone services that select them. All of those count some of their calls.
    pub fn add_related(&self, services: &BTreeSet<String>) -> BTreeSet<String> {
        services
            .iter()
            .flat_map(|id| self.with_parents(id).map(String::as_str).chain(self.with_members(id)))
            .map(str::to_owned)
            .collect()
    }

    /// A service, and the multizone services that select it.
    pub(super) fn with_parents<'a>(&'a self, service: &'a String) -> impl Iterator<Item = &'a String> {
        self.parents.get(service).into_iter().flatten().chain([service])
    }

    /// The name of the port of a member that a port of its multizone service leads to.
    pub(super) fn find_section(&self, member: &str, section: &str) -> Option<&str> {
        Some(&self.services.get(member)?.port(section)?.section)
    }

    /// The MeshServices that a multizone service selects, then the service itself.
    pub(super) fn with_members<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a str> {
        self.members.get(service).into_iter().flatten().map(String::as_str).chain([service])
    }

    /// The service may be deleted, or still unknown to the global control plane.
    pub(super) fn describe(&self, service: &str) -> TrafficService {
        let Some(kri) = Kri::parse(service) else {
            let [kri, name, display_name] = [PASSTHROUGH; 3].map(str::to_owned);
            return TrafficService { kri, name, display_name, ..TrafficService::default() };
        };
        let known = self.services.get(service).map(|it| &**it);
        TrafficService {
            kri: service.to_owned(),
            kind: kri.kind.name.to_owned(),
            name: known
                .map(|it| &it.key.name)
                .or(self.gateways.get(service).map(|(_, name)| name))
                .unwrap_or(&kri.name)
                .to_string(),
            display_name: known.filter(|_| self.zone.is_some()).map_or_else(|| full_name(&kri), service_name),
            zone: kri.zone.to_string(),
            namespace: kri.namespace.to_string(),
        }
    }

    /// Whether calls to an endpoint are in plaintext because it has no sidecar. A global control plane does not know that.
    pub(super) fn lacks_sidecar(&self, endpoint: &CalledEndpoint) -> bool {
        endpoint.role == EndpointRole::Address && self.without_sidecar.contains(&endpoint.name)
    }

    /// `None` for a gateway, the passthrough, and a service that has been deleted.
    pub(super) fn find_destination(&self, service: &str) -> Option<&Destination> {
        self.services.get(service).map(|it| &**it)
    }

    /// The endpoints of an external service that have a host name, and not an IP address.
    pub(super) fn list_external_hosts(&self, service: &str) -> Vec<String> {
        let Some(Details::External(spec)) = self.find_destination(service).map(|it| &it.details) else {
            return Vec::new();
        };
        let addresses = spec.endpoints().iter().map(|endpoint| endpoint.address.clone());
        addresses.filter(|address| address.parse::<std::net::IpAddr>().is_err()).collect()
    }

    /// The Dataplanes of a calling workload.
    pub(super) fn list_workload(&self, zone: &str, workload: &str) -> &[Arc<Resource>] {
        self.index().workloads.get(&(zone.to_owned(), workload.to_owned())).map_or(&[], Vec::as_slice)
    }

    pub(super) fn is_gateway(&self, service: &str) -> bool {
        self.gateways.contains_key(service)
    }

    /// `name@zone` on a global control plane, otherwise the name.
    pub(super) fn qualify(&self, name: &str, zone: &str) -> String {
        if self.zone.is_some() || zone.is_empty() { name.to_owned() } else { format!("{name}@{zone}") }
    }

    /// The endpoint whose calls a series of `zone` counts; `None` for totals and callers.
    pub(super) fn identify(&self, service: &str, zone: &str, subject: &SeriesSubject) -> Option<CalledEndpoint> {
        let name = match subject {
            SeriesSubject::Instance(name) => &**name,
            SeriesSubject::Endpoint(address) => &address.to_string(),
            _ => return None,
        };
        let endpoint = |role, zone: &str, name| Some(CalledEndpoint { role, zone: zone.to_owned(), name });
        let kri = Kri::parse(service);
        let is_external = kri.as_ref().is_some_and(|kri| kri.kind == MESH_EXTERNAL_SERVICE);
        let role = if is_external { EndpointRole::ZoneEgress } else { EndpointRole::Instance };
        let is_own_report = matches!(subject, SeriesSubject::Instance(_));
        if let Some(name) = if is_own_report { Some(name) } else { self.find_at(service, zone, name) } {
            return endpoint(role, zone, name.to_owned());
        }
        let home = kri.as_ref().filter(|kri| kri.kind == MESH_SERVICE && !["", zone].contains(&&*kri.zone));
        match home.map(|kri| &*kri.zone).or(self.index().ingresses.get(name).map(String::as_str)) {
            Some(other) => endpoint(EndpointRole::ZoneIngress, other, name.to_owned()),
            None => endpoint(EndpointRole::Address, "", name.to_owned()),
        }
    }

    /// The name of the newest instance of a service at an address. A machine can claim any address.
    fn find_at(&self, service: &str, zone: &str, address: &str) -> Option<&str> {
        let names = self.index().addresses.get(&(zone.to_owned(), address.to_owned()))?.iter();
        let services: Vec<_> = self.with_members(service).filter_map(|id| self.services.get(id)).collect();
        let serves = |name: &str, dataplane: &Resource| {
            services.iter().any(|service| match &service.details {
                Details::External(_) => {
                    dataplane.spec::<Dataplane>().is_some_and(|it| it.has_listener(ListenerType::ZoneEgress))
                }
                _ => {
                    dataplane.label(NAMESPACE).is_some_and(|it| !it.is_empty() && *it == *service.kri.namespace)
                        || service.selects(name, &dataplane.meta.labels)
                        || (self.listing.get(&service.kri.to_string()))
                            .is_some_and(|it| ServiceEndpoints::dataplanes_of(it).contains(&*dataplane.key.name))
                }
            })
        };
        let found =
            names.filter_map(|name| Some((self.find_dataplane(zone, name).filter(|it| serves(name, it))?, &**name)));
        found.max_by_key(|(dataplane, _)| dataplane.meta.creation_time).map(|(_, name)| name)
    }

    /// The Dataplane with this name in a zone.
    pub(super) fn find_dataplane(&self, zone: &str, name: &str) -> Option<&Arc<Resource>> {
        self.index().dataplanes.get(&(zone.to_owned(), name.to_owned()))
    }

    /// Whether an endpoint has a ready inbound; `None` if it has no Dataplane.
    pub(super) fn is_ready(&self, endpoint: &CalledEndpoint) -> Option<bool> {
        let dataplane = self.find_dataplane(&endpoint.zone, &endpoint.name)?.spec::<Dataplane>()?;
        Some(endpoint.role == EndpointRole::ZoneEgress || dataplane.inbounds().iter().any(Inbound::is_ready))
    }

    fn index(&self) -> &ProxyIndex {
        self.index.get_or_init(|| {
            let mut index = ProxyIndex::default();
            for resource in &self.others {
                let zone = resource.label(ZONE).unwrap_or_default();
                if let Some(spec) = resource.spec::<Dataplane>() {
                    let kri = Kri::from_resource(resource);
                    let zone = self.zone.as_deref().unwrap_or(zone);
                    let egresses =
                        zone_listeners(spec, ListenerType::ZoneEgress).into_iter().map(|it| (it.address, it.port));
                    let addresses = inbounds(spec).into_iter().map(|it| (it.address, it.port)).chain(egresses);
                    let name = match self.zone {
                        Some(_) => resource.key.name.to_string(),
                        None if resource.label(ENV) == Some("kubernetes") => namespaced_name(&kri),
                        None => kri.name.to_string(),
                    };
                    for (ip, port) in addresses {
                        index.addresses.entry((zone.to_owned(), host_port(&ip, port))).or_default().push(name.clone());
                    }
                    let workload = name_workload(&resource.meta.labels, &name);
                    index.workloads.entry((zone.to_owned(), workload)).or_default().push(Arc::clone(resource));
                    index.dataplanes.insert((zone.to_owned(), name), Arc::clone(resource));
                }
                let addresses = resource.spec::<MeshZoneAddress>().into_iter().flat_map(MeshZoneAddress::endpoints);
                index.ingresses.extend(addresses.map(|(ip, port)| (host_port(&ip.to_string(), port), zone.to_owned())));
            }
            index
        })
    }
}
