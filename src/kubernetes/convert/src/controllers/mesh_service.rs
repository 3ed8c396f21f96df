//! Services are MeshServices; headless ones have one for each Pod.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::kinds::destination_ports::PORTS_MAX;
use model::{Labels, labels, registry};
use serde_json::{Value, json};

use super::derived::{DerivedObject, owner, set_managed, without_computed};
use super::headless_names::headless_name;
use super::inbounds::known_protocol;
use crate::annotations::{self, Annotations, SIDECAR_INJECTION, ZONE_PROXY_TYPE};
use crate::objects::{
    EndpointSliceView, ObjectMeta, OwnerReference, PodView, PortRef, ServiceView, SliceEndpoint, TargetObject,
};

/// Labels of a Pod by which StatefulSets number them.
const POD_NUMBERS: [&str; 2] = ["statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index"];

/// What has to be known of the cluster.
#[derive(Clone, Copy, Debug)]
pub struct MeshServiceFacts<'a> {
    /// The Service's namespace.
    pub namespace: &'a ObjectMeta,
    /// The names of all meshes.
    pub meshes: &'a BTreeSet<String>,
    /// Endpoints of the namespace's Services.
    pub endpoint_slices: &'a [EndpointSliceView],
    /// Pods of the namespace.
    pub pods: &'a [PodView],
}

/// The MeshServices of one Service. Each has its labels and ports, and there can be thousands, so they are made one by one.
#[derive(Clone, Debug, Default)]
pub struct MeshServices {
    shared: Option<DerivedObject>,
    own: VecDeque<OwnFields>,
}

/// What differs between the MeshServices of a Service.
#[derive(Clone, Debug)]
struct OwnFields {
    name: String,
    labels: Labels,
    owner: OwnerReference,
    selector: Value,
    vips: Vec<String>,
}

impl MeshServices {
    /// The names of those that are left, without the namespace.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.own.iter().map(|own| own.name.as_str())
    }

    /// Orders them by a key of their name and addresses.
    pub fn sort_by_key<K: Ord>(&mut self, key: impl Fn(&str, &[String]) -> K) {
        self.own.make_contiguous().sort_by_cached_key(|own| key(&own.name, &own.vips));
    }
}

impl Iterator for MeshServices {
    type Item = DerivedObject;

    fn next(&mut self) -> Option<DerivedObject> {
        let OwnFields { name, labels, owner, selector, vips } = self.own.pop_front()?;
        let vips: Vec<_> = vips.iter().map(|ip| json!({"ip": ip})).collect();
        let shared = if self.own.is_empty() { self.shared.take() } else { self.shared.clone() };
        let mut object = DerivedObject { name, owner: Some(owner), status: Some(json!({"vips": vips})), ..shared? };
        object.labels.extend(labels);
        object.spec["selector"] = selector;
        Some(object)
    }
}

/// Pods by name.
type Pods<'a> = BTreeMap<&'a str, &'a PodView>;

/// The MeshServices of a Service: in namespaces with sidecars, and where it names its mesh itself.
pub fn mesh_services(service: &ServiceView, facts: &MeshServiceFacts<'_>) -> MeshServices {
    let meta = &service.metadata;
    let is_true = |labels, key| Annotations(labels).enabled(key).ok().flatten() == Some(true);
    let is_in_mesh = meta.labels.contains_key(labels::MESH) || is_true(&facts.namespace.labels, SIDECAR_INJECTION);
    let mesh = annotations::mesh_of(&meta.labels, &facts.namespace.labels);
    if !is_in_mesh || !facts.meshes.contains(mesh) || is_true(&meta.annotations, annotations::IGNORE) {
        return MeshServices::default();
    }
    let endpoints = endpoints(service, facts.endpoint_slices);
    let pods: Pods<'_> = facts.pods.iter().map(|pod| (pod.metadata.name.as_str(), pod)).collect();
    if meta.labels.contains_key(ZONE_PROXY_TYPE) {
        return MeshServices::default();
    }
    let (own, is_headless) = match service.spec.cluster_ip.as_str() {
        "" => return MeshServices::default(),
        "None" => (headless(service, &endpoints, &pods), "true"),
        ip => (with_address(service, ip, &endpoints).into_iter().collect(), "false"),
    };
    MeshServices { shared: Some(common(service, mesh, is_headless)), own }
}

fn endpoints<'a>(service: &ServiceView, slices: &'a [EndpointSliceView]) -> Vec<&'a SliceEndpoint> {
    slices.iter().filter(|slice| slice.is_of(&service.metadata.name)).flat_map(|slice| &slice.endpoints).collect()
}

/// The MeshService of a Service with an address. Without a selector, only the endpoints tell what is behind it: one
/// Pod can be named; several, or addresses outside of the mesh, are left to Kubernetes.
fn with_address(service: &ServiceView, ip: &str, endpoints: &[&SliceEndpoint]) -> Option<OwnFields> {
    let namespace = &service.metadata.namespace;
    let selector = if service.spec.selector.is_empty() {
        let names: Option<BTreeSet<_>> = endpoints.iter().map(|endpoint| Some(&endpoint.pod()?.name)).collect();
        match names?.into_iter().collect::<Vec<_>>()[..] {
            [name] => json!({"dataplaneRef": {"name": format!("{name}.{namespace}")}}),
            _ => return None,
        }
    } else {
        let mut wanted = service.spec.selector.clone();
        wanted.insert(labels::NAMESPACE.to_owned(), namespace.clone());
        json!({"dataplaneLabels": {"matchLabels": wanted}})
    };
    let (name, owner) = (service.metadata.name.clone(), owner("Service", &service.metadata));
    Some(OwnFields { name, labels: Labels::new(), owner, selector, vips: vec![ip.to_owned()] })
}

/// The MeshServices of a headless Service: one a Pod, with all of its addresses. Users can write endpoints with the
/// addresses of others, whose requests must not come here.
fn headless(service: &ServiceView, endpoints: &[&SliceEndpoint], pods: &Pods<'_>) -> VecDeque<OwnFields> {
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
        let pod = ObjectMeta { name: target.name.clone(), uid: target.uid.clone(), ..ObjectMeta::default() };
        OwnFields {
            name: headless_name(&target.name, &service.metadata.name, &service.metadata.namespace),
            labels: numbers.map(|(key, value)| (key.clone(), value.clone())).collect(),
            owner: owner("Pod", &pod),
            selector: json!({"dataplaneRef": {"name": format!("{}.{}", target.name, service.metadata.namespace)}}),
            vips,
        }
    };
    targets.into_values().filter(|(_, vips)| !vips.is_empty()).map(of_pod).collect()
}

/// What all MeshServices of a Service have in common.
fn common(service: &ServiceView, mesh: &str, is_headless: &str) -> DerivedObject {
    let mut labels: Labels = without_computed(&service.metadata.labels);
    set_managed(&mut labels, mesh);
    labels.insert(labels::SERVICE_NAME.to_owned(), service.metadata.name.clone());
    labels.insert(labels::IS_HEADLESS_SERVICE.to_owned(), is_headless.to_owned());
    DerivedObject {
        kind: registry::MESH_SERVICE,
        name: String::new(),
        namespace: service.metadata.namespace.clone(),
        mesh: mesh.to_owned(),
        labels,
        owner: None,
        spec: json!({"ports": ports(service)}),
        status: None,
    }
}

fn ports(service: &ServiceView) -> Vec<Value> {
    // One too many is enough to have the MeshService refused.
    let tcp = service.spec.ports.iter().filter(|port| port.is_tcp()).take(PORTS_MAX + 1);
    let written = tcp.map(|port| {
        let target = match &port.target_port {
            PortRef::Number(0) => port.port.into(),
            PortRef::Number(number) => Value::from(*number),
            PortRef::Name(name) => name.as_str().into(),
        };
        let protocol = port.app_protocol.as_deref().and_then(known_protocol).unwrap_or_default().of_service();
        json!({"name": port.section_name(), "port": port.port, "targetPort": target, "appProtocol": protocol.as_str()})
    });
    written.collect()
}
