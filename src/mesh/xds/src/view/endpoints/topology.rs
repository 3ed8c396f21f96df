//! The endpoints of a Kubernetes Service for the callers on each node and in each availability zone, by the rules of kube-proxy
//! for `internalTrafficPolicy` and the hints in EndpointSlices.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::mesh_service::{EndpointState, PodEndpoint};
use model::labels::topology::{INTERNAL_TRAFFIC_POLICY, SESSION_AFFINITY, node_label_value, node_of};

use super::{EndpointSet, PortEndpoints, ServiceInstances, find_listed_instance};
use crate::generators::outbound::Endpoint;
use crate::policies::locality::{CallerLocation, TopologyLevel};
use crate::view::ViewSettings;
use crate::view::destinations::Port;
use crate::view::vips::is_headless;

type EndpointSets = BTreeMap<String, Arc<EndpointSet>>;

/// How callers choose among the endpoints of a port. The default treats all callers and endpoints alike.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ServiceRouting {
    /// Whether each caller keeps its endpoint.
    pub(crate) has_client_affinity: bool,
    by_node: EndpointSets,
    by_zone: EndpointSets,
    /// If calls must stay on their node, the empty set for nodes without endpoints.
    other_nodes: Option<Arc<EndpointSet>>,
}

impl ServiceRouting {
    /// `called` are the endpoints of the port in the whole cluster.
    pub(super) fn new(instances: &ServiceInstances<'_, '_>, port: &Port, called: &EndpointSet) -> Self {
        let service = instances.service;
        let settings = &*instances.view.settings;
        let has_client_affinity = service.labels.contains_key(SESSION_AFFINITY);
        let mut routing = Self { has_client_affinity, ..Self::default() };
        let Some(listed) = instances.listed.filter(|_| !is_headless(service)) else { return routing };
        if service.labels.contains_key(INTERNAL_TRAFFIC_POLICY) {
            let pods = list_callable_pods(instances, port);
            let of_pods = pods.iter().map(|(pod, endpoint)| (&*pod.node, pod.state, endpoint));
            // A DaemonSet can have more Pods than a MeshService lists.
            let unlisted = called.endpoints.iter().filter(|_| listed.partial);
            let unlisted = unlisted.filter_map(|it| Some((node_of(&it.tags)?, EndpointState::Ready, it)));
            routing.by_node = group_by_place(settings, of_pods.chain(unlisted));
            routing.other_nodes = Some(EndpointSet::new(Vec::new(), settings));
        } else if !listed.partial && listed.pods.iter().any(|pod| pod.for_zones.len() + pod.for_nodes.len() > 0) {
            let mut pods = list_callable_pods(instances, port);
            let state = instances.called_state(port);
            pods.retain(|(pod, _)| Some(pod.state) == state && pod.state != EndpointState::Terminating);
            routing.by_node = group_by_hints(settings, &pods, |pod| &pod.for_nodes);
            routing.by_zone = group_by_hints(settings, &pods, |pod| &pod.for_zones);
        }
        routing
    }

    pub(crate) fn level(&self) -> TopologyLevel {
        if self.other_nodes.is_some() || !self.by_node.is_empty() {
            TopologyLevel::Node
        } else if self.by_zone.is_empty() {
            TopologyLevel::Cluster
        } else {
            TopologyLevel::Zone
        }
    }
}

impl PortEndpoints {
    /// The endpoints for one caller. `follows_hints` is asked only if there is a hint for it.
    pub(crate) fn for_caller(&self, caller: CallerLocation<'_>, follows_hints: impl FnOnce() -> bool) -> &EndpointSet {
        let ServiceRouting { by_node, by_zone, other_nodes, .. } = &self.routing;
        let near = caller.node.and_then(|node| by_node.get(node)).or_else(|| by_zone.get(caller.zone?));
        match other_nodes {
            Some(none) => near.unwrap_or(none),
            None => near.filter(|_| follows_hints()).unwrap_or(&self.endpoints),
        }
    }
}

/// The listed Pods that can get calls, with and without sidecars.
fn list_callable_pods<'a>(instances: &ServiceInstances<'a, '_>, port: &Port) -> Vec<(&'a PodEndpoint, Endpoint)> {
    let listed = instances.listed.into_iter().flat_map(|listed| listed.list_for_port(&port.section));
    let sidecars = listed.filter_map(|(pod, port)| {
        Some((pod, find_listed_instance(&instances.view.dataplanes, pod, port)?.1.0.clone()))
    });
    let all = sidecars.chain(instances.plaintext_endpoints(port));
    all.filter(|(pod, _)| pod.state != EndpointState::NotReady).collect()
}

/// Hints count only if all Pods have them.
fn group_by_hints(
    settings: &ViewSettings,
    pods: &[(&PodEndpoint, Endpoint)],
    hints: fn(&PodEndpoint) -> &Vec<String>,
) -> EndpointSets {
    if pods.iter().any(|(pod, _)| hints(pod).is_empty()) {
        return EndpointSets::new();
    }
    group_by_place(
        settings,
        pods.iter().flat_map(|(pod, it)| hints(pod).iter().map(move |place| (&**place, pod.state, it))),
    )
}

/// For each node or zone, its endpoints with the best state.
fn group_by_place<'a>(
    settings: &ViewSettings,
    placed: impl Iterator<Item = (&'a str, EndpointState, &'a Endpoint)>,
) -> EndpointSets {
    let mut groups = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    for (place, state, endpoint) in placed {
        groups.entry(node_label_value(place)).or_default().entry(state).or_default().push(endpoint.clone());
    }
    let best = groups.into_iter().filter_map(|(place, by_state)| Some((place, by_state.into_values().next()?)));
    best.map(|(place, endpoints)| (place.into_owned(), EndpointSet::new(endpoints, settings))).collect()
}

#[cfg(test)]
mod tests;
