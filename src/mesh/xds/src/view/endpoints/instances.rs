//! The instances of the services of this zone, and which of them get calls.
//!
//! For a Kubernetes Service, its EndpointSlices decide. For other services, the selector, the state of inbounds and the presence
//! of proxies do.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::Labels;
use model::kinds::dataplane::{Inbound, Presence, select_endpoints};
use model::kinds::mesh_service::{EndpointState, MeshServiceSelector, PodEndpoint, ServiceEndpoints};

use super::endpoint_of;
use crate::generators::outbound::Endpoint;
use crate::view::MeshView;
use crate::view::dataplanes::{DataplaneEntry, Dataplanes, HashedEndpoint};
use crate::view::destinations::{Destination, Details, Port};

/// An inbound as an endpoint, with its dataplane.
pub(in crate::view) type Instance<'a> = (&'a DataplaneEntry, &'a HashedEndpoint);

/// The instances of one service in a view, with and without sidecars.
pub(in crate::view) struct ServiceInstances<'a, 's> {
    pub(super) view: &'a MeshView,
    pub(super) service: &'s Destination,
    /// The endpoints that Kubernetes or `instancesWithoutSidecar` lists for the service. They are no part of [`Destination`], whose
    /// changes cost more.
    pub(in crate::view) listed: Option<&'a ServiceEndpoints>,
}

impl<'a, 's> ServiceInstances<'a, 's> {
    pub(in crate::view) fn new(view: &'a MeshView, service: &'s Destination) -> Self {
        let mut instances = Self { view, service, listed: None };
        let resource = view.resources.get(&service.key);
        instances.listed =
            resource.and_then(|it| ServiceEndpoints::from_service(it).or_else(|| instances.listed_machines()));
        instances
    }

    /// The state of the endpoints of a port that get calls, with or without sidecars; `None` if none does.
    pub(in crate::view) fn called_state(&self, port: &Port) -> Option<EndpointState> {
        let listed = self.listed.into_iter().flat_map(|listed| listed.list_for_port(&port.section));
        let usable = listed.filter(|(pod, port)| find_listed_instance(&self.view.dataplanes, pod, *port).is_some());
        let usable = usable.chain(self.plaintext_pods(port));
        let selected = self.selected_instances(port).first().map(|_| EndpointState::Ready);
        EndpointState::called(usable.map(|(pod, _)| pod.state).chain(selected))
    }

    /// The inbounds that get the calls to a port of the service.
    pub(in crate::view) fn called_instances(&self, port: &Port) -> Vec<Instance<'a>> {
        let Some(listed) = self.listed.filter(|listed| !listed.partial) else {
            return self.selected_instances(port);
        };
        let state = self.called_state(port);
        let called = listed.list_for_port(&port.section).filter(|(pod, _)| Some(pod.state) == state);
        let mut called: Vec<_> =
            called.filter_map(|(pod, port)| find_listed_instance(&self.view.dataplanes, pod, port)).collect();
        // A Pod has two entries while the ports of its Service change.
        called.dedup_by_key(|(_, (_, hash))| *hash);
        called
    }

    /// The inbounds that get calls because the selector matches them; none if Kubernetes lists all endpoints.
    pub(super) fn selected_instances(&self, port: &Port) -> Vec<Instance<'a>> {
        let (Details::Service { selector, .. }, Some(target)) = (&self.service.details, &port.target) else {
            return Vec::new();
        };
        if self.listed.is_some_and(|listed| !listed.partial) {
            return Vec::new();
        }
        let is_called = |inbound: &Inbound| inbound.is_ready_for(target);
        let found = self.view.selected_dataplanes(selector).into_iter().flat_map(|entry| instances(entry, is_called));
        let selected = select_endpoints(found.collect(), |(entry, _)| entry.presence());
        if !selected.is_empty() {
            return selected;
        }
        let joining = self.list_last_joined_machines(port).into_iter();
        let listening = joining.filter(|entry| entry.presence() == Presence::Serving);
        listening.flat_map(|entry| instances(entry, |inbound| inbound.is_target_port(target))).collect()
    }
}

impl MeshView {
    /// The dataplanes of this zone that get the calls to a port of a MeshService, each with its endpoint.
    pub fn instances_of(&self, service: &Destination, port: &Port) -> Vec<(&DataplaneEntry, &Endpoint)> {
        let called = service.is_local.then(|| ServiceInstances::new(self, service).called_instances(port));
        called.into_iter().flatten().map(|(entry, (endpoint, _))| (entry, endpoint)).collect()
    }

    /// The ports of MeshServices that lead to a dataplane, ready or not, by service. Each comes with the port of its inbound.
    pub fn list_served_ports(&self, entry: &DataplaneEntry) -> Vec<(&Destination, &Port, u32)> {
        let name = &**entry.name();
        let mut served = Vec::new();
        let candidates: BTreeSet<_> = self.destinations.candidates(name, &entry.labels).collect();
        for service in candidates.into_iter().filter_map(|key| self.destinations.get(key)) {
            let listed = ServiceInstances::new(self, service).listed.filter(|listed| !listed.partial);
            let is_selected = service.selects(name, &entry.labels);
            for port in &service.ports {
                let is_target = |inbound: &&Inbound| match listed {
                    Some(listed) => listed
                        .list_for_port(&port.section)
                        .any(|(pod, at)| u32::from(at) == inbound.port && *pod.name == *name),
                    None => is_selected && port.target.as_ref().is_some_and(|target| inbound.is_target_port(target)),
                };
                served.extend(entry.spec.inbounds().iter().find(is_target).map(|it| (&**service, port, it.port)));
            }
        }
        served
    }

    /// The dataplanes that a selector matches, ready or not.
    pub fn selected_dataplanes(&self, selector: &MeshServiceSelector) -> Vec<&Arc<DataplaneEntry>> {
        if let Some(reference) = selector.dataplane_ref.as_ref().filter(|reference| !reference.name.is_empty()) {
            return self.dataplanes.get(&reference.name).into_iter().collect();
        }
        let Some(labels) = &selector.dataplane_labels else { return Vec::new() };
        let selected = self.dataplanes.select(labels.match_labels.as_ref().unwrap_or(&Labels::new()));
        selected.iter().filter_map(|name| self.dataplanes.get(name)).collect()
    }
}

/// The inbound of a listed Pod; `None` if it has no sidecar, or its Dataplane lacks the address or the port.
pub(in crate::view) fn find_listed_instance<'a>(
    dataplanes: &'a Dataplanes,
    pod: &PodEndpoint,
    port: u16,
) -> Option<Instance<'a>> {
    let entry = dataplanes.get(&pod.name).filter(|entry| pod.is_served_by(&entry.spec, port))?;
    instances(entry, |inbound| inbound.port == u32::from(port)).next()
}

fn instances(entry: &DataplaneEntry, is_wanted: impl Fn(&Inbound) -> bool) -> impl Iterator<Item = Instance<'_>> {
    let inbounds = entry.spec.inbounds().iter().zip(&entry.endpoints).filter(move |(inbound, _)| is_wanted(inbound));
    inbounds
        .filter_map(move |(inbound, known)| Some((entry, known.get_or_init(|| endpoint_of(entry, inbound)).as_ref()?)))
}
