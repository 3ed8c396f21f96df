//! Why an existing Pod has no sidecar, or one that does not work.

use model::Labels;

use super::ObjectWarning;
use super::inbounds::PodPorts;
use crate::annotations::{Annotations, ENVOY_ADMIN_PORT, PROBE_PROXY_PORT, SIDECAR_INJECTED};
use crate::injector::{INIT, INJECTED_CONTAINERS, SIDECAR, VALIDATION, skip_warning};
use crate::objects::{ContainerEnd, ContainerStatus, PodView, ServiceView};

/// How many characters of an error are reported. With the rest of the message, they fit into an event.
const ERROR_LEN_MAX: usize = 700;

/// The warnings for a Pod, at most one for each reason. `services` are those of its namespace.
pub fn pod_warnings(pod: &PodView, namespace_labels: &Labels, services: &[ServiceView]) -> Vec<ObjectWarning> {
    if pod.status.has_ended() {
        return Vec::new();
    }
    let notes = [
        ("SidecarSkipped", skip_warning(pod, namespace_labels)),
        ("SidecarFailed", sidecar_failure(pod)),
        ("PortUsedBySidecar", find_port_conflict(pod, services)),
    ];
    notes.into_iter().filter_map(|(reason, note)| Some(ObjectWarning { reason, note: note? })).collect()
}

/// Why the injected containers of a Pod do not run, from its status. The text stays the same while the kubelet retries.
pub fn sidecar_failure(pod: &PodView) -> Option<String> {
    if is_incomplete_gateway(pod) {
        return Some(
            "it was created while the injector was not installed, so its gateway cannot run: delete the Pod".to_owned(),
        );
    }
    let has = |name| pod.container(name).is_some();
    let is_ours = has(INIT) || has(VALIDATION) || is_injected(pod) && has(SIDECAR);
    // A Pod has a reason if it was evicted, or stopped in another way from outside.
    if !is_ours || pod.metadata.deletion_timestamp.is_some() || !pod.status.reason.is_empty() {
        return None;
    }
    if pod.spec.host_network && !pod.status.has_ended() {
        return Some(format!(
            "spec.hostNetwork: a Pod in the network of its node cannot have a sidecar. Create it again without the injected \
             containers. If {INIT} has completed, the traffic of the node {} is redirected: first run `kumactl uninstall \
             transparent-proxy` there",
            pod.spec.node_name
        ));
    }
    let statuses = || pod.status.init_container_statuses.iter().chain(&pod.status.container_statuses);
    // The sidecar of a Job may be killed after the work is done.
    let mut names = INJECTED_CONTAINERS.into_iter().filter(|name| *name != SIDECAR || !pod.status.has_ended());
    names.find_map(|name| Some(format!("container {name} {}", describe(statuses().find(|it| it.name == name)?)?)))
}

/// Whether a Pod is the unchanged placeholder of a Gateway, and has exited. Only a new Pod gets a proxy.
pub fn is_incomplete_gateway(pod: &PodView) -> bool {
    let has_exited =
        |status: &ContainerStatus| status.state.terminated.is_some() || status.last_state.terminated.is_some();
    pod.is_gateway()
        && !is_injected(pod)
        && pod.metadata.deletion_timestamp.is_none()
        && pod.metadata.owner_references.iter().any(|owner| owner.kind == "ReplicaSet")
        && pod.status.container_statuses.iter().any(|status| status.name == SIDECAR && has_exited(status))
}

fn is_injected(pod: &PodView) -> bool {
    Annotations(&pod.metadata.annotations).enabled(SIDECAR_INJECTED) == Ok(Some(true))
}

fn describe(status: &ContainerStatus) -> Option<String> {
    if let Some(waiting) = &status.state.waiting {
        match waiting.reason.as_str() {
            "" | "PodInitializing" | "ContainerCreating" | "CrashLoopBackOff" => {}
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                return Some(format!(
                    "cannot pull the image {:.255}: check the Helm value global.image.registry, and the imagePullSecrets of the Pod",
                    status.image
                ));
            }
            reason => return Some(format!("cannot start ({reason:.63}): {:.ERROR_LEN_MAX$}", waiting.message)),
        }
    }
    let end = status.state.terminated.as_ref().or(status.last_state.terminated.as_ref());
    describe_exit(end.filter(|end| !status.ready && end.exit_code != 0)?)
}

fn describe_exit(end: &ContainerEnd) -> Option<String> {
    let error = match end.reason.as_str() {
        // Its node has restarted.
        "Unknown" | "ContainerStatusUnknown" => return None,
        "OOMKilled" => {
            let remedy = "raise its memory limit, or limit the services that it knows with a MeshScope";
            return Some(format!("ran out of memory: {remedy}"));
        }
        "StartError" | "ContainerCannotRun" => &end.message,
        // Anonymous clients can read the result, so they get the final error and not the log before it.
        _ => end.message.lines().rev().find_map(|line| line.strip_prefix("Error: ")).unwrap_or("see its log"),
    };
    Some(format!("exited with code {}: {error:.ERROR_LEN_MAX$}", end.exit_code))
}

/// The injector avoids the ports that a Pod declares. A Service shows others on which the application wants to listen.
fn find_port_conflict(pod: &PodView, services: &[ServiceView]) -> Option<String> {
    pod.container(SIDECAR)?;
    let annotations = Annotations(&pod.metadata.annotations);
    let of_sidecar = [PROBE_PROXY_PORT, ENVOY_ADMIN_PORT].map(|key| annotations.number::<u16>(key).ok().flatten());
    let ports = PodPorts::new(pod);
    let conflicts = services.iter().filter(|it| it.selects(&pod.metadata.labels, &[])).filter_map(|service| {
        let mut targets = service.spec.ports.iter().filter(|it| it.is_tcp()).filter_map(|it| ports.find(it));
        Some((&service.metadata.name, targets.find(|target| of_sidecar.contains(&Some(target.number)))?.number))
    });
    let (service, port) = conflicts.min()?;
    Some(format!(
        "the Service {service} leads to port {port}, on which the sidecar listens. If the application needs it, list it in \
         the ports of its container and create the Pod again: the sidecar then takes another one"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::read;

    fn injected(name: &str, mut status: Value) -> PodView {
        status["name"] = name.into();
        let pod = json!({
            "metadata": {"labels": {"app": "web"}, "annotations": {SIDECAR_INJECTED: "true", PROBE_PROXY_PORT: "9001"}},
            "spec": {"initContainers": [{"name": INIT}, {"name": SIDECAR}]},
            "status": {"initContainerStatuses": [status]},
        });
        read(&pod).unwrap()
    }

    #[test]
    fn the_status_says_why_a_sidecar_does_not_start() {
        let waiting = |reason| json!({"waiting": {"reason": reason, "message": "why"}});
        let ended = |code, reason, log| json!({"terminated": {"exitCode": code, "reason": reason, "message": log}});
        let crash = ended(1, "Error", "INFO private\nError: no token\n");
        let running = json!({"running": {}});
        let crashed = "container kuma-sidecar exited with code 1: no token";
        for (name, status, expected) in [
            (INIT, json!({"state": waiting("PodInitializing")}), ""),
            (INIT, json!({"state": waiting("CreateContainerConfigError")}), "(CreateContainerConfigError): why"),
            (INIT, json!({"state": waiting("ImagePullBackOff"), "image": "init:1"}), "cannot pull the image init:1"),
            (INIT, json!({"state": ended(0, "Completed", ""), "lastState": crash}), ""),
            (INIT, json!({"state": ended(128, "StartError", "no seccomp profile")}), "code 128: no seccomp profile"),
            (SIDECAR, json!({"state": crash}), crashed),
            (SIDECAR, json!({"state": waiting("CrashLoopBackOff"), "lastState": crash}), crashed),
            (SIDECAR, json!({"state": running, "lastState": crash}), crashed),
            (SIDECAR, json!({"state": running, "lastState": crash, "ready": true}), ""),
            (SIDECAR, json!({"state": running, "lastState": ended(255, "Unknown", "")}), ""),
            (SIDECAR, json!({"state": ended(137, "OOMKilled", "")}), "raise its memory limit"),
            (SIDECAR, json!({"state": ended(2, "Error", "INFO private")}), "code 2: see its log"),
            ("migrate", json!({"state": crash}), ""),
        ] {
            let failure = sidecar_failure(&injected(name, status)).unwrap_or_default();
            assert!(failure.contains(expected) && failure.is_empty() == expected.is_empty(), "{expected}: {failure}");
        }
    }

    #[test]
    fn a_sidecar_that_is_stopped_has_not_failed() {
        let killed = injected(SIDECAR, json!({"state": {"terminated": {"exitCode": 137}}}));
        let mut deleted = killed.clone();
        let mut finished = killed.clone();
        deleted.metadata.deletion_timestamp = Some("2026-01-01T10:00:00Z".to_owned());
        finished.status.phase = "Succeeded".to_owned();
        assert_eq!([killed, deleted, finished].map(|pod| sidecar_failure(&pod).is_some()), [true, false, false]);
    }

    #[test]
    fn warnings_name_skipped_pods_and_taken_ports() {
        let enabled = Labels::from([("kuma.io/sidecar-injection".to_owned(), "enabled".to_owned())]);
        let reasons = |pod: &PodView, labels: &Labels, port: u16| {
            let service = read(&json!({"spec": {"selector": {"app": "web"}, "ports": [{"port": port}]}})).unwrap();
            String::from_iter(pod_warnings(pod, labels, &[service]).into_iter().map(|warning| warning.reason))
        };
        let mut pod = injected(SIDECAR, json!({}));
        assert_eq!([80, 9001].map(|port| reasons(&pod, &enabled, port)), ["", "PortUsedBySidecar"]);
        pod.spec.host_network = true;
        assert_eq!(reasons(&pod, &enabled, 80), "SidecarFailed");
        pod.spec.init_containers.clear();
        assert_eq!([&enabled, &Labels::new()].map(|labels| reasons(&pod, labels, 80)), ["SidecarSkipped", ""]);
    }
}
