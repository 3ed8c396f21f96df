//! Pods of Jobs whose sidecar is a container like the others: it does not end by itself, and the Job waits for it.

use crate::injector::SIDECAR;
use crate::objects::PodView;

/// Whether all containers of a Pod have done their work, and only the sidecar still runs. Native sidecars are init
/// containers: Kubernetes ends those. A gateway has no other container.
pub fn is_only_sidecar_left(pod: &PodView) -> bool {
    let is_last_try = |exit_code| match pod.spec.restart_policy.as_str() {
        "Never" => true,
        "OnFailure" => exit_code == 0,
        _ => false,
    };
    let end_of = |name: &str| {
        let status = pod.status.container_statuses.iter().find(|status| status.name == name)?;
        Some(status.state.terminated.as_ref().map(|end| end.exit_code))
    };
    let mut others = pod.spec.containers.iter().filter(|container| container.name != SIDECAR);
    !pod.is_gateway()
        && end_of(SIDECAR) == Some(None)
        && others.all(|container| end_of(&container.name).flatten().is_some_and(is_last_try))
}
