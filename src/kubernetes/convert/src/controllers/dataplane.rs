//! Pods with a sidecar are Dataplanes.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use model::kinds::dataplane::{
    Dataplane, EnvoyAdminPort, Inbound, Networking, ReachableBackendRefs, TransparentProxying,
};
use model::kinds::destination_ports::PORTS_MAX;
use model::labels::{self, LabelSubject, MixedRoles, Namespace, Site};
use model::{Labels, Spec, registry};

use super::derived::{Derived, DerivedObject, owner, without_computed};
use super::mesh_service::FindMeshService;
use super::service_fields::routing::set_node_label;
use super::workload::workload_name;
use super::{inbounds, zone_proxies};
use crate::annotations::{self, AnnotationError, Annotations, ENVOY_ADMIN_PORT};
use crate::objects::{
    EndpointSliceView, ObjectMeta, OwnerReference, PodView, PortRef, ServicePortView, ServiceView, SliceEndpoint,
};

/// The settings for the Dataplanes of Pods.
#[derive(Clone, Debug)]
pub struct DataplaneSettings {
    /// The control plane, whose labels its resources carry.
    pub site: Site,
    /// The namespace of the control plane.
    pub system_namespace: String,
    /// Labels that Services may ask for in vain: `injector.ignoredServiceSelectorLabels`.
    pub ignored_selector_labels: Vec<String>,
    /// Labels of a Node that its Dataplanes carry: `injector.nodeLabelsToCopy`.
    pub node_labels_to_copy: Vec<String>,
    /// Labels of a Pod that name its workload: `runtime.kubernetes.workloadLabels`.
    pub workload_labels: Vec<String>,
}

/// What has to be known of the cluster.
#[derive(Clone, Copy)]
pub struct DataplaneFacts<'a> {
    /// The Pod's namespace.
    pub namespace: &'a ObjectMeta,
    /// The names of all meshes.
    pub meshes: &'a BTreeSet<String>,
    /// Services of the namespace.
    pub services: &'a [ServiceView],
    /// At least the EndpointSlices that list an address of the Pod.
    pub endpoint_slices: &'a [&'a EndpointSliceView],
    /// The inbounds that the Pod has so far.
    pub former_inbounds: &'a [Inbound],
    pub find_mesh_service: FindMeshService<'a>,
    /// Labels of the Pod's Node; `None` when it is not known.
    pub node_labels: Option<&'a Labels>,
}

/// Why a Pod has no Dataplane.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DataplaneError {
    /// An annotation cannot be used.
    #[error(transparent)]
    Annotation(#[from] AnnotationError),
    /// Its backends cannot be read.
    #[error("cannot parse, kuma.io/reachable-backends has invalid format")]
    ReachableBackends,
    /// Its mesh does not exist yet.
    #[error("meshes.kuma.io {0:?} not found")]
    MeshNotFound(String),
    /// Its Node is not known yet.
    #[error("unable to get Node {0}")]
    NodeNotFound(String),
    /// A Service is labelled as the one of an unknown zone proxy.
    #[error(
        "service {service} has invalid k8s.kuma.io/zone-proxy-type label value {value:?}; allowed: \"ingress\", \"egress\""
    )]
    ZoneProxyType {
        /// Namespace and name.
        service: String,
        value: String,
    },
    /// Zone proxies get the keys for external services and the requests of others, so whoever may write Services does not
    /// appoint them.
    #[error(
        "service {service} has label k8s.kuma.io/zone-proxy-type, but zone proxies can only be in namespace {system}"
    )]
    ZoneProxyNamespace {
        /// Namespace and name.
        service: String,
        /// The namespace of the control plane.
        system: String,
    },
    /// A port cannot be both ingress and egress.
    #[error("conflicting listener types on port {port}: services {:?} and {:?} have different k8s.kuma.io/zone-proxy-type labels, please remove one of the Services", .services[0], .services[1])]
    ConflictingListeners {
        port: u32,
        /// The Services that disagree.
        services: [String; 2],
    },
    /// The spec cannot be written.
    #[error("{0}")]
    Spec(String),
    /// Dataplanes have no role, so this cannot be.
    #[error(transparent)]
    Role(#[from] MixedRoles),
}

/// The Dataplane of a Pod: while it has an address and is not done.
///
/// # Errors
/// Why there is none; some faults pass with time.
pub fn dataplane(
    pod: &PodView,
    facts: &DataplaneFacts<'_>,
    settings: &DataplaneSettings,
) -> Result<Derived, DataplaneError> {
    // First, because the owner of a Pod can change its annotations.
    if pod.status.has_ended() {
        return Ok(Derived::NONE);
    }
    let is_injected = Annotations(&pod.metadata.annotations).enabled(annotations::SIDECAR_INJECTED)?;
    if is_injected != Some(true) || facts.namespace.deletion_timestamp.is_some() {
        return Ok(Derived::Unchanged);
    }
    // With `hostNetwork`, the address is that of the node, and of all such Pods there.
    if pod.status.pod_ip.is_empty() || pod.spec.host_network {
        return Ok(Derived::NONE);
    }
    let mesh = annotations::mesh_of(&pod.metadata.labels, &facts.namespace.labels);
    if !facts.meshes.contains(mesh) {
        return Err(DataplaneError::MeshNotFound(mesh.to_owned()));
    }
    let services = services_of(pod, facts.services, facts.endpoint_slices, &settings.ignored_selector_labels);
    let services: Vec<&ServiceView> = services.iter().map(AsRef::as_ref).collect();
    let system = &settings.system_namespace;
    let appoints = |service: &&&ServiceView| service.metadata.labels.contains_key(annotations::ZONE_PROXY_TYPE);
    if let Some(service) = services.iter().find(appoints).filter(|_| pod.metadata.namespace != *system) {
        let service = format!("{}/{}", service.metadata.namespace, service.metadata.name);
        return Err(DataplaneError::ZoneProxyNamespace { service, system: system.clone() });
    }
    Ok(Derived::Exactly(vec![dataplane_object(pod, mesh, &services, facts, settings)?]))
}

/// The Dataplane of a Pod in a mesh, given the Services that lead to it.
///
/// # Errors
/// As [`dataplane`].
pub fn dataplane_object(
    pod: &PodView,
    mesh: &str,
    services: &[&ServiceView],
    facts: &DataplaneFacts<'_>,
    settings: &DataplaneSettings,
) -> Result<DerivedObject, DataplaneError> {
    let written = |error: serde_json::Error| DataplaneError::Spec(error.to_string());
    let dataplane = Dataplane { networking: Some(networking(pod, services, facts)?) };
    let spec = Spec::from_typed(dataplane).map_err(written)?;
    let reference =
        OwnerReference { controller: Some(true), block_owner_deletion: Some(true), ..owner("Pod", &pod.metadata) };
    Ok(DerivedObject {
        kind: registry::DATAPLANE,
        name: pod.metadata.name.clone(),
        namespace: pod.metadata.namespace.clone(),
        mesh: mesh.to_owned(),
        labels: labels_of(pod, mesh, &spec, facts, settings)?,
        owner: Some(reference),
        spec: serde_json::from_str(spec.json()).map_err(written)?,
        status: None,
    })
}

/// The Services that lead to a Pod, by name. Those without a selector get the target ports of their EndpointSlices.
fn services_of<'a>(
    pod: &PodView,
    services: &'a [ServiceView],
    slices: &[&EndpointSliceView],
    ignored_labels: &[String],
) -> Vec<Cow<'a, ServiceView>> {
    let has_its_address =
        |endpoint: &SliceEndpoint| endpoint.addresses.first().is_some_and(|ip| pod.status.has_address(ip));
    let mut listing = BTreeMap::<_, Vec<_>>::new();
    for slice in slices.iter().filter(|slice| slice.endpoints.iter().any(has_its_address)) {
        listing.entry(slice.service().unwrap_or_default()).or_default().push(slice);
    }
    let mut found = Vec::new();
    for service in services.iter().filter(|service| !service.is_ignored()) {
        if service.selects(&pod.metadata.labels, ignored_labels) {
            found.push(Cow::Borrowed(service));
        } else if let Some(slices) = listing.get(&*service.metadata.name).filter(|_| service.spec.selector.is_empty()) {
            let mut service = service.clone();
            let ports = service.spec.ports.iter().take(PORTS_MAX + 1).flat_map(|port| {
                let targets: BTreeSet<_> = slices.iter().filter_map(|slice| slice.port(&port.name)).collect();
                targets
                    .into_iter()
                    .map(|target| ServicePortView { target_port: PortRef::Number(target), ..port.clone() })
            });
            service.spec.ports = ports.take(PORTS_MAX + 1).collect();
            found.push(Cow::Owned(service));
        }
    }
    found.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
    found
}

/// What the proxy of a Pod listens on and calls.
fn networking(
    pod: &PodView,
    services: &[&ServiceView],
    facts: &DataplaneFacts<'_>,
) -> Result<Networking, DataplaneError> {
    let annotations = Annotations(&pod.metadata.annotations);
    annotations.check_size()?;
    let mut transparent_proxying = outbound_settings(annotations)?;
    let mut networking = Networking { address: pod.status.pod_ip.clone(), ..Networking::default() };
    networking.admin = annotations.number(ENVOY_ADMIN_PORT)?.map(|port| EnvoyAdminPort { port });
    if pod.is_gateway() {
        return Ok(networking);
    }
    let (zone_proxies, regular): (Vec<_>, Vec<_>) =
        services.iter().partition(|service| service.metadata.labels.contains_key(annotations::ZONE_PROXY_TYPE));
    networking.listeners = zone_proxies::listeners(pod, &zone_proxies)?;
    if !regular.is_empty() || zone_proxies.is_empty() {
        networking.inbound = inbounds::inbounds(pod, &regular, facts);
    } else if !networking.listeners.is_empty() {
        // Nothing runs beside a zone proxy that would call services.
        let own = transparent_proxying.get_or_insert_default();
        own.reachable_backends.get_or_insert_default();
    }
    let excluded = super::excluded_ports::for_dataplane(pod);
    if !excluded.is_empty() && networking.listeners.is_empty() {
        transparent_proxying.get_or_insert_default().excluded_inbound_ports = excluded;
    }
    networking.transparent_proxying = transparent_proxying;
    Ok(networking)
}

/// Which destinations the Pod may reach, when it says so.
fn outbound_settings(annotations: Annotations<'_>) -> Result<Option<TransparentProxying>, DataplaneError> {
    let direct_access_services = annotations.list("kuma.io/direct-access-services");
    let backends = |text: &str| {
        let document = model::yaml::read(text).ok()?;
        if document.is_null() { Some(ReachableBackendRefs::default()) } else { serde_json::from_value(document).ok() }
    };
    let reachable_backends = match annotations.text("kuma.io/reachable-backends") {
        Some(text) => Some(backends(text).ok_or(DataplaneError::ReachableBackends)?),
        None => None,
    };
    let is_set = !direct_access_services.is_empty() || reachable_backends.is_some();
    Ok(is_set.then(|| TransparentProxying { direct_access_services, reachable_backends, ..Default::default() }))
}

fn labels_of(
    pod: &PodView,
    mesh: &str,
    spec: &Spec,
    facts: &DataplaneFacts<'_>,
    settings: &DataplaneSettings,
) -> Result<Labels, DataplaneError> {
    let mut given = without_computed(&pod.metadata.labels);
    if !pod.spec.node_name.is_empty() && !settings.node_labels_to_copy.is_empty() {
        let of_node = facts.node_labels.ok_or_else(|| DataplaneError::NodeNotFound(pod.spec.node_name.clone()))?;
        let copied = settings.node_labels_to_copy.iter().filter_map(|key| of_node.get_key_value(key));
        given.extend(copied.map(|(key, value)| (key.clone(), value.clone())));
    }
    set_node_label(&mut given, &pod.spec.node_name);
    let namespace = pod.metadata.namespace.as_str();
    let subject = LabelSubject {
        namespace: Some(Namespace { name: namespace, is_system: namespace == settings.system_namespace }),
        service_account: Some(&pod.spec.service_account_name),
        workload: Some(workload_name(pod, &settings.workload_labels)),
        ..LabelSubject::new(registry::DATAPLANE, spec, mesh, &pod.metadata.name)
    };
    Ok(labels::compute(&given, &subject, &settings.site)?)
}
