//! Services are MeshServices; headless ones have one for each Pod.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::kinds::destination_ports::PORTS_MAX;
use model::kinds::mesh_service::{EndpointState, PodEndpoint, ProtocolChange, ServiceEndpoints};
use model::kinds::protocol::Protocol;
use model::{Labels, Resource, labels, registry};
use serde_json::{Value, json};

use super::derived::{DerivedObject, owner, set_managed, without_computed};
use super::endpoints::handover::next_step;
use super::endpoints::machines::ListedMachines;
use super::endpoints::slices::{Listed, Pods, within_limit};
use super::headless_names::headless_name;
use super::service_fields::protocol::protocol_of;
use super::service_fields::routing::set_service_labels;
use crate::annotations::{self, Annotations, GATEWAY_BACKEND, SIDECAR_INJECTION, ZONE_PROXY_TYPE};
use crate::objects::{
    EndpointSliceView, ObjectMeta, OwnerReference, PodView, PortRef, ServicePortView, ServiceView, SliceEndpoint,
    TargetObject,
};

/// Finds a stored MeshService of the namespace by its name there.
pub type FindMeshService<'a> = &'a dyn Fn(&str) -> Option<&'a model::Resource>;

/// Labels of a Pod by which StatefulSets number them.
const POD_NUMBERS: [&str; 2] = [labels::STATEFUL_SET_POD_NAME, "apps.kubernetes.io/pod-index"];

const FOREIGN_LEFT_OUT: &str = "endpoints: callers with sidecars do not use the addresses that belong to no Pod of this \
    namespace. Move these to a Service of their own";
const OTHER_NAMESPACE: &str = "endpoints: Pods of other namespaces are called without mTLS, which their sidecars may refuse. \
    Use a Service in their namespace, or an ExternalName for that";
const TOO_MANY: &str = "endpoints: there are too many for one MeshService (about 1,000 fit). Ready Pods with sidecars that match \
    spec.selector get calls, regardless of hints. Of the other Pods, only those that fit do. Split the Service";

/// What has to be known of the cluster.
#[derive(Clone, Copy)]
pub struct MeshServiceFacts<'a> {
    /// The Service's namespace.
    pub namespace: &'a ObjectMeta,
    /// The names of all meshes.
    pub meshes: &'a BTreeSet<String>,
    /// The EndpointSlices of the Service. Others are ignored.
    pub endpoint_slices: &'a [&'a EndpointSliceView],
    /// At least the Pods that these slices or the stored endpoints refer to, by name or address.
    pub pods: &'a [&'a PodView],
    /// The endpoints in the stored MeshService with the name of the Service, unless that is only for gateways.
    pub stored_endpoints: Option<&'a ServiceEndpoints>,
    /// The mesh of that MeshService, if it should outlast the Service's labels and sidecars.
    pub retained_in: Option<&'a str>,
    pub find_mesh_service: FindMeshService<'a>,
    /// The Dataplanes of the machines whose workload the Service names, in all meshes.
    pub machines: &'a [&'a Resource],
}

/// The MeshServices of one Service. Each has its labels and ports, and there can be thousands, so they are made one by one.
#[derive(Clone, Debug, Default)]
pub struct MeshServices {
    shared: Option<DerivedObject>,
    own: VecDeque<OwnFields>,
    /// Why endpoints of the Service are not used as Kubernetes lists them, for an event.
    pub endpoints_warning: Option<&'static str>,
    /// Why machines that the Service names get none of its calls, or keep a port from becoming HTTP.
    pub machines_warning: Option<String>,
}

/// What differs between the MeshServices of a Service.
#[derive(Clone, Debug)]
struct OwnFields {
    name: String,
    labels: Labels,
    owner: OwnerReference,
    selector: Value,
    /// `None` leaves them to the allocator of the mesh.
    vips: Option<Vec<String>>,
    endpoints: ServiceEndpoints,
}

impl OwnFields {
    /// A service without sidecars needs no intermediate state, because it has no inbounds.
    fn follow_protocol_changes(&mut self, ports: &[(&ServicePortView, Protocol)], facts: &MeshServiceFacts<'_>) {
        let has_sidecars = self.endpoints.partial || self.endpoints.pods.iter().any(|pod| !pod.without_sidecar);
        let Some(stored) = (facts.find_mesh_service)(&self.name).filter(|_| has_sidecars) else { return };
        let changes = ports.iter().filter_map(|(port, wanted)| {
            Some((port.section_name(), ProtocolChange::find_next(stored, port.port, *wanted)?))
        });
        self.endpoints.protocol_changes = changes.collect();
    }
}

impl MeshServices {
    /// The names of those that are left, without the namespace.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.own.iter().map(|own| own.name.as_str())
    }

    /// The mesh of the members of a StatefulSet; `None` for other Services.
    pub fn find_stateful_set_mesh(&self) -> Option<String> {
        let has_members = self.own.iter().any(|own| own.labels.contains_key(labels::IS_STATEFUL_SET_MEMBER));
        self.shared.as_ref().filter(|_| has_members).map(|shared| shared.mesh.clone())
    }

    /// Adds one with all Pods of the Service for the gateways or the other zones of `mesh`, unless there is one. It does not get
    /// the cluster IP, so it changes nothing for callers with sidecars.
    pub fn add_aggregate(&mut self, service: &ServiceView, facts: &MeshServiceFacts<'_>, mesh: &str) {
        let meta = &service.metadata;
        let is_excluded =
            service.is_ignored() || service.spec.cluster_ip.is_empty() || meta.labels.contains_key(ZONE_PROXY_TYPE);
        if is_excluded || self.names().any(|name| name == meta.name) {
            return;
        }
        let pods: Pods<'_> = facts.pods.iter().map(|pod| (pod.metadata.name.as_str(), *pod)).collect();
        let Listed { by_pod, foreign } = Listed::read(service, facts.endpoint_slices, &pods);
        // The route then reports that the Service cannot be used.
        if by_pod.is_empty() && !foreign.is_empty() {
            return;
        }
        let has_selector = !service.spec.selector.is_empty();
        let labels = [(GATEWAY_BACKEND, "true"), (labels::IS_HEADLESS_SERVICE, "false")];
        self.shared.get_or_insert_with(|| common(service, mesh, "false", &list_protocols(service)));
        let mut aggregate = OwnFields {
            name: meta.name.clone(),
            labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            owner: owner("Service", meta),
            selector: if has_selector { select_pods(service) } else { json!({}) },
            // Removes the cluster IP of a Service that has left the mesh.
            vips: facts.stored_endpoints.map(|_| Vec::new()),
            endpoints: within_limit(by_pod.into_values().flatten().collect(), has_selector).0,
        };
        aggregate.follow_protocol_changes(&list_protocols(service), facts);
        self.own.push_back(aggregate);
    }

    /// Orders them by a key of their name and addresses.
    pub fn sort_by_key<K: Ord>(&mut self, key: impl Fn(&str, &[String]) -> K) {
        self.own.make_contiguous().sort_by_cached_key(|own| key(&own.name, own.vips.as_deref().unwrap_or_default()));
    }
}

impl Iterator for MeshServices {
    type Item = DerivedObject;

    fn next(&mut self) -> Option<DerivedObject> {
        let OwnFields { name, labels, owner, selector, vips, endpoints } = self.own.pop_front()?;
        let mut status = json!({"endpoints": endpoints});
        if let Some(vips) = vips {
            status["vips"] = vips.iter().map(|ip| json!({"ip": ip})).collect();
        }
        let shared = if self.own.is_empty() { self.shared.take() } else { self.shared.clone() };
        let mut object = DerivedObject { name, owner: Some(owner), status: Some(status), ..shared? };
        object.labels.extend(labels);
        object.spec["selector"] = selector;
        for port in object.spec["ports"].as_array_mut().into_iter().flatten() {
            if port["name"].as_str().is_some_and(|section| endpoints.protocol_changes.contains_key(section)) {
                port["appProtocol"] = Protocol::Tcp.as_str().into();
            }
        }
        Some(object)
    }
}

/// The MeshServices of a Service: in namespaces with injection, where it names its mesh itself, and where a Pod has a sidecar.
pub fn mesh_services(service: &ServiceView, facts: &MeshServiceFacts<'_>) -> MeshServices {
    let meta = &service.metadata;
    let is_true = |labels, key| Annotations(labels).enabled(key).ok().flatten() == Some(true);
    if service.is_ignored() {
        return MeshServices::default();
    }
    let endpoints = endpoints(service, facts.endpoint_slices);
    let pods: Pods<'_> = facts.pods.iter().map(|pod| (pod.metadata.name.as_str(), *pod)).collect();
    if meta.labels.contains_key(ZONE_PROXY_TYPE) {
        return MeshServices::default();
    }
    let listed = Listed::read(service, facts.endpoint_slices, &pods);
    let is_labelled = meta.labels.contains_key(labels::MESH)
        || is_true(&facts.namespace.labels, SIDECAR_INJECTION)
        || service.machine_workload().is_some();
    let meshed = listed.by_pod.iter().find(|(_, entries)| entries.iter().any(|entry| !entry.without_sidecar));
    let deciding = if is_labelled { Some(meta) } else { meshed.and_then(|(name, _)| Some(&pods.get(name)?.metadata)) };
    let mesh = deciding.map(|object| annotations::mesh_of(&object.labels, &facts.namespace.labels));
    let Some(mesh) = mesh.or(facts.retained_in).filter(|mesh| facts.meshes.contains(*mesh)) else {
        return MeshServices::default();
    };
    let mut ports = list_protocols(service);
    let of_mesh = Vec::from_iter(facts.machines.iter().copied().filter(|machine| *machine.key.mesh == *mesh));
    let stored = (facts.find_mesh_service)(&meta.name);
    let is_called_with_http =
        |number| stored.and_then(|it| ProtocolChange::find_called(it, number)).is_some_and(Protocol::is_http);
    let machines = ListedMachines::read(service, facts.namespace, &mut ports, &of_mesh, is_called_with_http);
    let ((mut own, endpoints_warning), is_headless) = match service.spec.cluster_ip.as_str() {
        "" => return MeshServices::default(),
        "None" => ((headless(service, &endpoints, &listed, &pods), None), "true"),
        _ => (with_address(service, listed, machines.endpoints, facts.stored_endpoints, &pods), "false"),
    };
    own.iter_mut().for_each(|own| own.follow_protocol_changes(&ports, facts));
    let shared = Some(common(service, mesh, is_headless, &ports));
    MeshServices { shared, own, endpoints_warning, machines_warning: machines.warning }
}

/// The TCP ports of a Service with their protocols. One too many is enough to have the MeshService refused.
fn list_protocols(service: &ServiceView) -> Vec<(&ServicePortView, Protocol)> {
    let tcp = service.spec.ports.iter().filter(|port| port.is_tcp()).take(PORTS_MAX + 1);
    tcp.map(|port| (port, protocol_of(service, port).to_service_protocol())).collect()
}

fn select_pods(service: &ServiceView) -> Value {
    let mut labels = service.spec.selector.clone();
    labels.insert(labels::NAMESPACE.to_owned(), service.metadata.namespace.clone());
    json!({"dataplaneLabels": {"matchLabels": labels}})
}

fn endpoints<'a>(service: &ServiceView, slices: &'a [&'a EndpointSliceView]) -> Vec<&'a SliceEndpoint> {
    slices.iter().filter(|slice| slice.is_of(&service.metadata.name)).flat_map(|slice| &slice.endpoints).collect()
}

/// The MeshService of a Service with an address, and a warning about its endpoints. A Service with neither a selector nor
/// sidecars behind it is left to Kubernetes.
fn with_address(
    service: &ServiceView,
    Listed { by_pod, foreign }: Listed<'_>,
    machines: Vec<PodEndpoint>,
    stored: Option<&ServiceEndpoints>,
    pods: &Pods<'_>,
) -> (VecDeque<OwnFields>, Option<&'static str>) {
    let mut wanted: Vec<_> = by_pod.into_values().flatten().chain(machines).collect();
    let has_selector = !service.spec.selector.is_empty();
    // During the failover of a database, for example, it has no endpoint for a moment.
    let stays = stored.is_some() && foreign.is_empty() || service.machine_workload().is_some();
    if !has_selector && !stays && wanted.iter().all(|pod| pod.without_sidecar) {
        return (VecDeque::new(), foreign.iter().any(|it| it.pod().is_some()).then_some(OTHER_NAMESPACE));
    }
    let selector = match &wanted[..] {
        _ if has_selector => select_pods(service),
        // For replicas that read no endpoints, during an upgrade.
        [only] => json!({"dataplaneRef": {"name": only.name}}),
        _ => json!({}),
    };
    if let Some(stored) = stored {
        wanted = next_step(stored, wanted, pods);
    }
    let (endpoints, is_too_long) = within_limit(wanted, has_selector);
    let warning = is_too_long.then_some(TOO_MANY).or(foreign.first().map(|_| FOREIGN_LEFT_OUT));
    let name = service.metadata.name.clone();
    let owner = owner("Service", &service.metadata);
    let vips = Some(service.spec.addresses().map(str::to_owned).collect());
    ([OwnFields { name, labels: Labels::new(), owner, selector, vips, endpoints }].into(), warning)
}

/// The MeshServices of a headless Service: one a Pod, with all of its addresses. Users can write endpoints with the
/// addresses of others, whose requests must not come here.
fn headless(
    service: &ServiceView,
    endpoints: &[&SliceEndpoint],
    listed: &Listed<'_>,
    pods: &Pods<'_>,
) -> VecDeque<OwnFields> {
    let mut targets: BTreeMap<&str, (&TargetObject, Vec<String>)> = BTreeMap::new();
    for (endpoint, target) in endpoints.iter().filter_map(|endpoint| Some((endpoint, endpoint.pod()?))) {
        let (_, vips) = targets.entry(&target.name).or_insert_with(|| (target, Vec::new()));
        let is_own = |ip: &&String| pods.get(target.name.as_str()).is_some_and(|pod| pod.status.has_address(ip));
        for vip in endpoint.addresses.iter().filter(is_own) {
            if !vips.contains(vip) {
                vips.push(vip.clone());
            }
        }
    }
    let of_pod = |(target, vips): (&TargetObject, Vec<String>)| {
        let labels = pods.get(target.name.as_str()).map(|pod| &pod.metadata.labels);
        let numbers = POD_NUMBERS.iter().filter_map(|key| labels?.get_key_value(*key));
        let is_member = labels.is_some_and(|labels| labels.contains_key(labels::STATEFUL_SET_POD_NAME));
        let of_member = is_member.then(|| (labels::IS_STATEFUL_SET_MEMBER.to_owned(), "true".to_owned()));
        let pod = ObjectMeta { name: target.name.clone(), uid: target.uid.clone(), ..ObjectMeta::default() };
        // Conditions only decide what DNS answers. A call to the address of a Pod reaches it in any state.
        let of_pod = listed.by_pod.get(&*target.name).into_iter().flatten();
        let of_pod = of_pod.map(|pod| PodEndpoint {
            state: EndpointState::Ready,
            hidden_from_dns: pod.state > EndpointState::Joining,
            ..pod.clone()
        });
        OwnFields {
            endpoints: ServiceEndpoints { pods: of_pod.collect(), ..ServiceEndpoints::default() },
            name: headless_name(&target.name, &service.metadata.name, &service.metadata.namespace),
            labels: numbers.map(|(key, value)| (key.clone(), value.clone())).chain(of_member).collect(),
            owner: owner("Pod", &pod),
            selector: json!({"dataplaneRef": {"name": format!("{}.{}", target.name, service.metadata.namespace)}}),
            vips: Some(vips),
        }
    };
    targets.into_values().filter(|(_, vips)| !vips.is_empty()).map(of_pod).collect()
}

/// What all MeshServices of a Service have in common.
fn common(
    service: &ServiceView,
    mesh: &str,
    is_headless: &str,
    ports: &[(&ServicePortView, Protocol)],
) -> DerivedObject {
    let mut labels: Labels = without_computed(&service.metadata.labels);
    set_managed(&mut labels, mesh);
    set_service_labels(&mut labels, &service.spec);
    labels.insert(labels::SERVICE_NAME.to_owned(), service.metadata.name.clone());
    labels.insert(labels::IS_HEADLESS_SERVICE.to_owned(), is_headless.to_owned());
    DerivedObject {
        kind: registry::MESH_SERVICE,
        name: String::new(),
        namespace: service.metadata.namespace.clone(),
        mesh: mesh.to_owned(),
        labels,
        owner: None,
        spec: json!({"ports": format_ports(ports)}),
        status: None,
    }
}

fn format_ports(ports: &[(&ServicePortView, Protocol)]) -> Vec<Value> {
    let written = ports.iter().map(|(port, protocol)| {
        let target = match &port.target_port {
            PortRef::Number(0) => port.port.into(),
            PortRef::Number(number) => Value::from(*number),
            PortRef::Name(name) => name.as_str().into(),
        };
        json!({"name": port.section_name(), "port": port.port, "targetPort": target, "appProtocol": protocol.as_str()})
    });
    written.collect()
}
