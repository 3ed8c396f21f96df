//! Reads EndpointSlices. Users can write them, so an endpoint counts only if a Pod of the same namespace has its address.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use model::address::is_ipv6;
use model::kinds::destination_ports::PORTS_MAX;
use model::kinds::mesh_service::{EndpointState, PodEndpoint, ServiceEndpoints};

use crate::annotations::{Annotations, SIDECAR_INJECTED};
use crate::controllers::excluded_ports::ExcludedPortsCache;
use crate::injector::SIDECAR;
use crate::objects::{EndpointConditions, EndpointSliceView, HintTarget, PodView, ServiceView, SliceEndpoint};

/// The size of the list in a MeshService, in bytes: more than 1,000 Pods. Each change writes all of it to etcd, which is why
/// Kubernetes has a similar limit for Endpoints. See [`within_limit`] for longer lists.
const LIST_LEN_MAX: usize = 192 << 10;

/// The Pods of a namespace by name.
pub(in crate::controllers) type Pods<'a> = BTreeMap<&'a str, &'a PodView>;

/// What the EndpointSlices of a Service list.
#[derive(Debug, Default)]
pub(in crate::controllers) struct Listed<'a> {
    /// The endpoints by the name of their Pod.
    pub(in crate::controllers) by_pod: BTreeMap<&'a str, Vec<PodEndpoint>>,
    /// Those that name no Pod of the namespace, and have the address of none.
    pub(in crate::controllers) foreign: Vec<&'a SliceEndpoint>,
}

impl<'a> Listed<'a> {
    pub(in crate::controllers) fn read(
        service: &ServiceView,
        slices: &[&'a EndpointSliceView],
        pods: &Pods<'a>,
    ) -> Self {
        let by_address = LazyCell::new(|| {
            let own = pods.values().filter(|pod| !pod.spec.host_network);
            own.flat_map(|pod| pod.status.addresses().map(move |address| (address, *pod))).collect::<Pods<'a>>()
        });
        let namespace = &service.metadata.namespace;
        let mut listed = Self::default();
        let mut excluded = ExcludedPortsCache::default();
        for slice in slices.iter().filter(|slice| slice.is_of(&service.metadata.name)) {
            let tcp = service.spec.ports.iter().filter(|port| port.is_tcp()).take(PORTS_MAX);
            let ports = tcp.filter_map(|port| Some((port.section_name(), slice.port(&port.name)?))).collect();
            for endpoint in &slice.endpoints {
                // kube-proxy uses only the first address.
                let Some(address) = endpoint.addresses.first() else { continue };
                let target = endpoint.pod().filter(|it| it.namespace.is_empty() || it.namespace == *namespace);
                match target.map_or_else(|| by_address.get(&**address), |target| pods.get(&*target.name)) {
                    Some(pod) if pod.status.has_address(address) => {
                        let own = listed.by_pod.entry(&pod.metadata.name).or_default();
                        own.extend(entries(service, pod, endpoint, &ports, excluded.for_pod(pod)));
                    }
                    None if target.is_none() => listed.foreign.push(endpoint),
                    // The watch of Pods is ahead or behind.
                    Some(_) | None => {}
                }
            }
        }
        listed.by_pod.values_mut().for_each(remove_duplicates);
        listed
    }
}

/// The entries for the ports of a Pod that its sidecar gets, and for the others.
fn entries(
    service: &ServiceView,
    pod: &PodView,
    endpoint: &SliceEndpoint,
    ports: &BTreeMap<String, u16>,
    excluded: &BTreeSet<u16>,
) -> impl Iterator<Item = PodEndpoint> {
    // The annotation gives it a Dataplane, but can be removed from a running Pod.
    let is_injected = Annotations(&pod.metadata.annotations).enabled(SIDECAR_INJECTED) == Ok(Some(true));
    let has_sidecar = !pod.spec.host_network && (is_injected || pod.container(SIDECAR).is_some());
    let (proxied, direct): (BTreeMap<_, _>, _) =
        ports.clone().into_iter().partition(|(_, port)| has_sidecar && !excluded.contains(port));
    let of_family = pod.status.addresses().find(|address| is_ipv6(address) == is_ipv6(&service.spec.cluster_ip));
    let names = |hints: &[HintTarget]| hints.iter().map(|hint| hint.name.clone()).collect();
    let groups = [(proxied, false), (direct, true)].into_iter().filter(|(ports, _)| !ports.is_empty());
    groups.map(move |(ports, without_sidecar)| PodEndpoint {
        hidden_from_dns: false,
        name: format!("{}.{}", pod.metadata.name, service.metadata.namespace),
        address: of_family.filter(|_| without_sidecar).unwrap_or(&pod.status.pod_ip).to_owned(),
        ports,
        state: state(&endpoint.conditions),
        terminating: endpoint.conditions.terminating == Some(true),
        without_sidecar,
        host_network: pod.spec.host_network,
        node: endpoint.node_name.clone(),
        for_zones: names(&endpoint.hints.for_zones),
        for_nodes: names(&endpoint.hints.for_nodes),
    })
}

/// Reads conditions as kube-proxy does. `publishNotReadyAddresses` is part of `ready` already.
fn state(conditions: &EndpointConditions) -> EndpointState {
    if conditions.ready != Some(false) {
        EndpointState::Ready
    } else if conditions.serving != Some(false) && conditions.terminating == Some(true) {
        EndpointState::Terminating
    } else {
        EndpointState::NotReady
    }
}

/// A Pod is in one slice for each IP family, and in two while it is moved between slices. The best state counts.
fn remove_duplicates(of_pod: &mut Vec<PodEndpoint>) {
    of_pod.sort_by(|a, b| (a.state, a).cmp(&(b.state, b)));
    let mut seen = BTreeSet::new();
    of_pod.retain_mut(|entry| {
        entry.ports.retain(|section, port| seen.insert((section.clone(), *port)));
        !entry.ports.is_empty()
    });
}

/// The list as it is stored, and whether it was too long. Then it loses the Pods that a selector can find, and after these the
/// Pods with the worst states.
pub(in crate::controllers) fn within_limit(mut pods: Vec<PodEndpoint>, has_selector: bool) -> (ServiceEndpoints, bool) {
    let fitting = |pods: &[PodEndpoint]| {
        let lens = pods.iter().map(|pod| serde_json::to_string(pod).map_or(0, |json| json.len() + 1));
        lens.scan(LIST_LEN_MAX, |left, len| left.checked_sub(len).map(|rest| *left = rest)).count()
    };
    let is_too_long = fitting(&pods) < pods.len();
    if is_too_long {
        pods.retain(|pod| pod.without_sidecar || !has_selector);
        pods.sort_by_key(|pod| pod.state);
        pods.truncate(fitting(&pods));
    }
    pods.sort();
    (ServiceEndpoints { pods, partial: is_too_long && has_selector, ..ServiceEndpoints::default() }, is_too_long)
}
