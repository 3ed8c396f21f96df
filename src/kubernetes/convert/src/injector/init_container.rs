//! The container that redirects traffic into the proxy, and the one that checks what a CNI plugin did.

use serde_json::{Value, json};

use super::names::{BASE_VOLUME, CUSTOM_VOLUME, INIT, INIT_TMP_VOLUME, SIDECAR_TMP_VOLUME, VALIDATION};
use super::options::PodOptions;
use super::settings::{ContainerResources, InjectorSettings};

/// Puts the error of a container into the status of its Pod, where `kumactl check` finds it.
pub(super) const TERMINATION_MESSAGE_POLICY: &str = "FallbackToLogsOnError";

const BASE_DIR: &str = "/tmp/transparent-proxy/base";
const CUSTOM_DIR: &str = "/tmp/transparent-proxy/custom";

/// Redirects traffic with rules of iptables.
pub(super) fn redirecting(options: &PodOptions, settings: &InjectorSettings) -> Value {
    json!({
        "name": INIT,
        "image": settings.init_container.image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["/usr/bin/kumactl", "install", "transparent-proxy"],
        "args": config_files(options, "--config"),
        // The root is read-only, and iptables needs a lock.
        "env": [{"name": "XTABLES_LOCKFILE", "value": "/tmp/xtables.lock"}],
        "securityContext": {
            "runAsUser": 0,
            "runAsGroup": 0,
            // It would inherit `true` from the Pod.
            "runAsNonRoot": false,
            "capabilities": {"add": ["NET_ADMIN", "NET_RAW"], "drop": ["ALL"]},
            "readOnlyRootFilesystem": true,
        },
        "resources": resources(&settings.init_container.resources),
        "volumeMounts": volume_mounts(INIT_TMP_VOLUME, options),
        "terminationMessagePolicy": TERMINATION_MESSAGE_POLICY,
    })
}

/// Proves that a CNI plugin redirects traffic, before the application starts.
pub(super) fn validating(options: &PodOptions, settings: &InjectorSettings) -> Value {
    let mut args = vec!["--config-file=/tmp/.kumactl".to_owned()];
    args.extend(config_files(options, "--transparent-proxy-config"));
    json!({
        "name": VALIDATION,
        "image": settings.init_container.image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["/usr/bin/kumactl", "install", "transparent-proxy-validator"],
        "args": args,
        "securityContext": {
            "runAsUser": settings.sidecar_container.uid,
            "runAsGroup": settings.sidecar_container.gid,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": true,
            "allowPrivilegeEscalation": false,
        },
        "resources": resources(&settings.validation_container.resources),
        "volumeMounts": volume_mounts(SIDECAR_TMP_VOLUME, options),
        "terminationMessagePolicy": TERMINATION_MESSAGE_POLICY,
    })
}

/// The flags that name the files with the settings of transparent proxying.
pub(super) fn config_files(options: &PodOptions, flag: &str) -> Vec<String> {
    let custom = options.transparent_proxy_config_map.is_some().then_some(CUSTOM_DIR);
    [options.is_transparent.then_some(BASE_DIR), custom]
        .into_iter()
        .flatten()
        .map(|dir| format!("{flag}={dir}/config.yaml"))
        .collect()
}

/// A directory to write in, and those with the settings of transparent proxying.
pub(super) fn volume_mounts(tmp: &str, options: &PodOptions) -> Vec<Value> {
    let mut mounts = vec![json!({"name": tmp, "mountPath": "/tmp"})];
    if options.is_transparent {
        mounts.push(json!({"name": BASE_VOLUME, "mountPath": BASE_DIR, "readOnly": true}));
    }
    if options.transparent_proxy_config_map.is_some() {
        mounts.push(json!({"name": CUSTOM_VOLUME, "mountPath": CUSTOM_DIR, "readOnly": true}));
    }
    mounts
}

/// Resources of a container; a limit of 0 processors is none.
pub(super) fn resources(resources: &ContainerResources) -> Value {
    let requests = &resources.requests;
    let limits = &resources.limits;
    let mut written = json!({
        "requests": {"cpu": requests.cpu.0, "memory": requests.memory.0},
        "limits": {"memory": limits.memory.0},
    });
    if limits.cpu.millis() != Some(0) {
        written["limits"]["cpu"] = limits.cpu.0.clone().into();
    }
    written
}
