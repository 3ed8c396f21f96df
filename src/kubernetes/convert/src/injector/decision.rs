//! Whether a Pod gets a sidecar, and in which mesh.

use model::Labels;

use super::error::InjectionError;
use super::inject::InjectionFacts;
use super::names::{INIT, SIDECAR};
use super::pod_fields::copies::is_copy;
use super::settings::InjectorSettings;
use crate::annotations::{self, AnnotationError, Annotations, SIDECAR_INJECTED, SIDECAR_INJECTION, ZONE_PROXY_TYPE};
use crate::objects::{PodView, ServiceView};

/// Marks the object by which a kubelet shows a static Pod. Changes of it do not reach the Pod.
const MIRROR: &str = "kubernetes.io/config.mirror";

/// Why a Pod gets no sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    /// The operator leaves out Pods with such labels.
    Exception,
    /// Its label or that of its namespace turns injection off.
    Disabled,
    /// Neither of them turns it on.
    NotEnabled,
    /// Its author has written a container with the name of the sidecar.
    HasSidecar,
    /// The redirection would apply to its whole node.
    HostNetwork,
    /// The sidecar runs only on Linux.
    Windows,
    /// The kubelet reads it from a file.
    StaticPod,
}

impl SkipReason {
    /// The warning for the author of the Pod. `None` if nobody has asked for a sidecar.
    pub fn warning(self) -> Option<String> {
        let cause = match self {
            Self::Exception | Self::Disabled | Self::NotEnabled => return None,
            Self::HasSidecar => {
                return Some(format!(
                    "no sidecar is injected, because the Pod has its own container {SIDECAR}. Remove or rename that container"
                ));
            }
            Self::HostNetwork => "spec.hostNetwork: a sidecar would redirect the traffic of the whole node",
            Self::Windows => "spec.os: the sidecar runs only on Linux",
            Self::StaticPod => "a static Pod cannot be changed by the API server",
        };
        Some(format!(
            "{cause}, so this Pod gets no sidecar. It is called in plaintext, and Pods with strict mTLS refuse its calls. \
             To accept that without this warning, label it {SIDECAR_INJECTION}: disabled"
        ))
    }
}

/// Whether a Pod gets no sidecar, and why.
pub(super) fn skip(
    pod: &PodView,
    namespace: &Labels,
    settings: &InjectorSettings,
) -> Result<Option<SkipReason>, InjectionError> {
    if pod.is_gateway() {
        return Ok(find_obstacle(pod).filter(|reason| *reason != SkipReason::HasSidecar));
    }
    let labels = &pod.metadata.labels;
    let is_exception =
        |(key, value): (&String, &String)| labels.get(key).is_some_and(|own| value == "*" || own == value);
    if settings.exceptions.labels.iter().any(is_exception) {
        return Ok(Some(SkipReason::Exception));
    }
    match is_enabled(pod, namespace)? {
        Some(true) => {}
        Some(false) => return Ok(Some(SkipReason::Disabled)),
        None => return Ok(Some(SkipReason::NotEnabled)),
    }
    // Its image may be one that does not refuse the network of a node.
    if pod.spec.host_network && (pod.container(INIT).is_some() || is_copy(pod)) {
        return Err(InjectionError::HostNetwork);
    }
    Ok(find_obstacle(pod).filter(|reason| *reason != SkipReason::HasSidecar || !is_copy(pod)))
}

/// The warning for an existing Pod that should have an injected sidecar, but cannot.
pub fn skip_warning(pod: &PodView, namespace: &Labels) -> Option<String> {
    let is_injected = Annotations(&pod.metadata.annotations).enabled(SIDECAR_INJECTED) == Ok(Some(true))
        && pod.container(SIDECAR).is_some();
    find_obstacle(pod).filter(|_| !is_injected && is_enabled(pod, namespace) == Ok(Some(true)))?.warning()
}

fn is_enabled(pod: &PodView, namespace: &Labels) -> Result<Option<bool>, AnnotationError> {
    match Annotations(&pod.metadata.labels).enabled(SIDECAR_INJECTION)? {
        None => Annotations(namespace).enabled(SIDECAR_INJECTION),
        own => Ok(own),
    }
}

fn find_obstacle(pod: &PodView) -> Option<SkipReason> {
    let selected_os = ["kubernetes.io/os", "beta.kubernetes.io/os"].map(|key| pod.spec.node_selector.get(key));
    let is_windows = selected_os.into_iter().flatten().chain([&pod.spec.os.name]).any(|os| os == "windows");
    let obstacles = [
        (pod.spec.host_network, SkipReason::HostNetwork),
        (is_windows, SkipReason::Windows),
        (pod.metadata.annotations.contains_key(MIRROR), SkipReason::StaticPod),
        (pod.container(SIDECAR).is_some(), SkipReason::HasSidecar),
    ];
    obstacles.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
}

/// The mesh of a Pod, which must exist. The proxies of a zone may come before their mesh.
pub(super) fn mesh<'a>(pod: &'a PodView, facts: &InjectionFacts<'a>) -> Result<&'a str, InjectionError> {
    let labels = &pod.metadata.labels;
    let mesh = annotations::mesh_of(labels, facts.namespace_labels);
    let is_explicit = annotations::explicit_mesh_of(labels, facts.namespace_labels).is_some();
    if facts.meshes.contains(mesh) || (is_explicit && is_zone_proxy(pod, facts.services)) {
        return Ok(mesh);
    }
    Err(InjectionError::MeshNotFound(mesh.to_owned()))
}

fn is_zone_proxy(pod: &PodView, services: &[ServiceView]) -> bool {
    let has_type = |labels| Annotations(labels).text(ZONE_PROXY_TYPE).is_some_and(|value| !value.is_empty());
    let stands_for_it = |service: &&ServiceView| !service.is_ignored() && service.selects(&pod.metadata.labels, &[]);
    has_type(&pod.metadata.labels)
        || services.iter().filter(stands_for_it).any(|service| has_type(&service.metadata.labels))
}
