//! Whether a Pod gets a sidecar, and in which mesh.

use std::collections::BTreeMap;

use super::error::InjectionError;
use super::inject::InjectionFacts;
use super::settings::InjectorSettings;
use crate::annotations::{self, Annotations, SIDECAR_INJECTION, ZONE_PROXY_TYPE};
use crate::objects::{PodView, ServiceView};

/// Name of the sidecar.
pub(crate) const SIDECAR: &str = "kuma-sidecar";

/// Why a Pod gets no sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    /// The operator leaves out Pods with such labels.
    Exception,
    /// It has one.
    HasSidecar,
    /// Its label or that of its namespace turns injection off.
    Disabled,
    /// Neither of them turns it on.
    NotEnabled,
}

/// Whether a Pod gets no sidecar, and why.
pub(super) fn skip(
    pod: &PodView,
    namespace: &BTreeMap<String, String>,
    settings: &InjectorSettings,
) -> Result<Option<SkipReason>, InjectionError> {
    let labels = &pod.metadata.labels;
    let is_exception =
        |(key, value): (&String, &String)| labels.get(key).is_some_and(|own| value == "*" || own == value);
    if settings.exceptions.labels.iter().any(is_exception) {
        return Ok(Some(SkipReason::Exception));
    }
    if pod.container(SIDECAR).is_some() {
        return Ok(Some(SkipReason::HasSidecar));
    }
    let mut wish = Annotations(labels).enabled(SIDECAR_INJECTION)?;
    if wish.is_none() {
        wish = Annotations(namespace).enabled(SIDECAR_INJECTION)?;
    }
    Ok(match wish {
        Some(true) => None,
        Some(false) => Some(SkipReason::Disabled),
        None => Some(SkipReason::NotEnabled),
    })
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

/// Traffic of the sidecar's user is not redirected, so no other container may run as that user.
pub(super) fn check_users(pod: &PodView, settings: &InjectorSettings) -> Result<(), InjectionError> {
    let uid = Some(settings.sidecar_container.uid);
    let same = pod.spec.containers.iter().filter(|container| container.security_context.run_as_user == uid);
    let names: Vec<_> = same.map(|container| container.name.clone()).collect();
    if names.is_empty() { Ok(()) } else { Err(InjectionError::SidecarUid(names)) }
}
