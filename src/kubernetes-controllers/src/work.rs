//! What has to be looked at when an object changes.

use std::collections::BTreeSet;

use kubernetes::annotations::{GATEWAY, ZONE_PROXY_TYPE};
use kubernetes::controllers::CniPods;
use kubernetes::objects::{EndpointSliceView, PodView, ServiceView};
use model::Resource;
use model::labels::SERVICE_NAME;
use model::registry::{DATAPLANE, WORKLOAD};

use crate::queue::OfNamespace;
use crate::view::NamespaceView;

/// Something whose resources may have to change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    /// The Dataplane of a Pod.
    Pod { namespace: String, name: String },
    /// The MeshServices and the MeshZoneAddress of a Service.
    Service { namespace: String, name: String },
    /// The Workload of this name.
    Workload { namespace: String, name: String },
    /// The taint of a Node.
    Node { name: String },
}

impl Work {
    pub(crate) fn pod(namespace: &str, name: &str) -> Self {
        Self::Pod { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    pub(crate) fn service(namespace: &str, name: &str) -> Self {
        Self::Service { namespace: namespace.to_owned(), name: name.to_owned() }
    }
}

impl OfNamespace for Work {
    fn namespace(&self) -> &str {
        match self {
            Self::Pod { namespace, .. } | Self::Service { namespace, .. } | Self::Workload { namespace, .. } => {
                namespace
            }
            Self::Node { .. } => "",
        }
    }
}

/// The work that creates or deletes a resource.
pub(crate) fn source_of(resource: &Resource) -> Option<Work> {
    let (name, namespace) = resource.key.name.rsplit_once('.')?;
    Some(match resource.key.kind {
        kind if kind == DATAPLANE => Work::pod(namespace, name),
        kind if kind == WORKLOAD => Work::Workload { namespace: namespace.to_owned(), name: name.to_owned() },
        _ => Work::service(namespace, resource.label(SERVICE_NAME).unwrap_or(name)),
    })
}

/// Notes the Node of a Pod that puts the CNI plugin there.
pub(crate) fn of_cni_pod(cni_pods: &CniPods, old: Option<&PodView>, new: Option<&PodView>, work: &mut BTreeSet<Work>) {
    let pods = [old, new].into_iter().flatten().filter(|pod| cni_pods.contain(pod) && !pod.spec.node_name.is_empty());
    work.extend(pods.map(|pod| Work::Node { name: pod.spec.node_name.clone() }));
}

/// Notes everything that a change of a Pod concerns. The namespace has the new state.
pub(crate) fn of_pod(view: &NamespaceView, old: Option<&PodView>, new: Option<&PodView>, work: &mut BTreeSet<Work>) {
    let Some(pod) = new.or(old) else { return };
    let (namespace, name) = (&pod.metadata.namespace, &pod.metadata.name);
    work.insert(Work::pod(namespace, name));
    let is_gateway = |pod: &PodView| pod.metadata.annotations.contains_key(GATEWAY);
    let addresses = |pod: &PodView| (pod.status.pod_ips.clone(), pod.status.has_ended());
    if old.map(is_gateway) != new.map(is_gateway) || old.map(addresses) != new.map(addresses) {
        let targets = |slice: &&EndpointSliceView| targets(slice).any(|target| target == name);
        work.extend(view.slices.iter().filter(targets).filter_map(service_of).map(|s| Work::service(namespace, s)));
    }
}

/// Notes everything that a change of a Service concerns: the Pods that it leads to now, and those before.
pub(crate) fn of_service(
    view: &NamespaceView,
    old: Option<&ServiceView>,
    new: Option<&ServiceView>,
    ignored_labels: &[String],
    work: &mut BTreeSet<Work>,
) {
    let Some(service) = new.or(old) else { return };
    let (namespace, name) = (&service.metadata.namespace, &service.metadata.name);
    work.insert(Work::service(namespace, name));
    for service in [old, new].into_iter().flatten() {
        if service.spec.selector.is_empty() {
            let own = view.slices.iter().filter(|slice| slice.is_of(name));
            work.extend(own.flat_map(targets).map(|pod| Work::pod(namespace, pod)));
        } else {
            let pods = view.pods.iter().filter(|pod| service.selects(&pod.metadata.labels, ignored_labels));
            work.extend(pods.map(|pod| Work::pod(namespace, &pod.metadata.name)));
        }
    }
}

/// Notes everything that a change of endpoints concerns.
pub(crate) fn of_slice(
    view: &NamespaceView,
    old: Option<&EndpointSliceView>,
    new: Option<&EndpointSliceView>,
    work: &mut BTreeSet<Work>,
) {
    let Some(slice) = new.or(old) else { return };
    let (namespace, Some(service)) = (&slice.metadata.namespace, service_of(slice)) else { return };
    work.insert(Work::service(namespace, service));
    let has_selector = view.services.iter().any(|s| s.metadata.name == service && !s.spec.selector.is_empty());
    if !has_selector {
        let pods = [old, new].into_iter().flatten().flat_map(targets);
        work.extend(pods.map(|pod| Work::pod(namespace, pod)));
    }
}

/// Whether the address of a Service is that of a Node.
pub(crate) fn has_address_of_node(service: &ServiceView) -> bool {
    service.spec.service_type == "NodePort" && service.metadata.labels.contains_key(ZONE_PROXY_TYPE)
}

/// The Service whose endpoints these are.
fn service_of(slice: &EndpointSliceView) -> Option<&str> {
    slice.metadata.labels.get("kubernetes.io/service-name").map(String::as_str)
}

/// The names of the Pods behind endpoints.
fn targets(slice: &EndpointSliceView) -> impl Iterator<Item = &str> {
    slice.endpoints.iter().filter_map(|endpoint| endpoint.pod()).map(|target| target.name.as_str())
}
