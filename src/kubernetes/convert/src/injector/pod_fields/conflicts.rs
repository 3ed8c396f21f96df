//! Refuses Pods that could not start with a sidecar, or whose traffic would bypass it.

use model::Labels;

use super::super::error::InjectionError;
use super::super::names::{INJECTED_CONTAINERS, INJECTED_VOLUMES};
use super::super::settings::InjectorSettings;
use crate::objects::{ContainerView, PodView};

/// The label of a namespace with the Pod Security level that its Pods must meet.
const POD_SECURITY_LEVEL: &str = "pod-security.kubernetes.io/enforce";

/// Init containers by which other meshes redirect traffic, or check that their CNI plugin has.
const OTHER_MESHES: [&str; 4] = ["istio-init", "istio-validation", "linkerd-init", "linkerd-network-validator"];

/// Finds the first conflict between a Pod and a sidecar.
pub(in crate::injector) fn check(
    pod: &PodView,
    namespace_labels: &Labels,
    settings: &InjectorSettings,
) -> Result<(), InjectionError> {
    check_names(pod)?;
    check_users(pod, settings.sidecar_container.uid)?;
    if let Some(init) = pod.spec.init_containers.iter().find(|init| OTHER_MESHES.contains(&&*init.name)) {
        return Err(InjectionError::OtherMesh(init.name.clone()));
    }
    // Linux accepts rules that match a user only from the user namespace that owns the network.
    if settings.cni_enabled && pod.spec.host_users == Some(false) {
        return Err(InjectionError::UserNamespace);
    }
    // Kubernetes would refuse it without a remedy. The cluster may exempt a runtime class, which cannot be seen here.
    let level = namespace_labels.get(POD_SECURITY_LEVEL).filter(|level| *level != "privileged");
    match level.filter(|_| !settings.cni_enabled && pod.spec.runtime_class_name.is_empty()) {
        Some(level) => Err(InjectionError::PodSecurity(level.clone())),
        None => Ok(()),
    }
}

fn check_names(pod: &PodView) -> Result<(), InjectionError> {
    let containers = pod.spec.containers.iter().map(|it| ("spec.containers", &it.name, &INJECTED_CONTAINERS[..]));
    let init = pod.spec.init_containers.iter().map(|it| ("spec.initContainers", &it.name, &INJECTED_CONTAINERS[..]));
    let volumes = pod.spec.volumes.iter().map(|it| ("spec.volumes", &it.name, &INJECTED_VOLUMES[..]));
    match containers.chain(init).chain(volumes).find(|(_, name, reserved)| reserved.contains(&name.as_str())) {
        Some((field, name, _)) => Err(InjectionError::NameTaken { field, name: name.clone() }),
        None => Ok(()),
    }
}

/// Traffic of the sidecar's user is not redirected. An init container may use that to bypass the mesh.
fn check_users(pod: &PodView, uid: i64) -> Result<(), InjectionError> {
    let native = pod.spec.init_containers.iter().filter(|it| it.restart_policy.as_deref() == Some("Always"));
    let same = pod.spec.containers.iter().chain(native).filter(|container| runs_as(pod, container, uid));
    let containers: Vec<_> = same.map(|container| container.name.clone()).collect();
    if containers.is_empty() { Ok(()) } else { Err(InjectionError::SidecarUid { containers, uid }) }
}

/// Whether the container or its Pod names this user. The user of an image is not known.
pub(super) fn runs_as(pod: &PodView, container: &ContainerView, uid: i64) -> bool {
    container.security_context.run_as_user.or(pod.spec.security_context.run_as_user) == Some(uid)
}
