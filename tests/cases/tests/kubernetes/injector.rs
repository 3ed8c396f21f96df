//! The sidecar injector: a Pod before and after.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cases::{Tally, family_dir};
use kubernetes_convert::injector::{
    ContainerPatchSpec, INJECTED_CONTAINERS, Injection, InjectionFacts, InjectorSettings, ProxyDefaults, inject,
};
use model::Labels;
use serde_json::{Value, json};
use settings::{SettingsTree, keys};

use crate::objects::{document, same, with_ending};

const TOKEN_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const TRANSPARENT_PROXY: &str = "{kumaDPUser: '5678', ipFamilyMode: dualstack}";
const CNI_CASES: [&str; 2] = ["34", "41"];

/// Kuma's settings for these cases; what they do not name is off.
fn settings(case: &str) -> InjectorSettings {
    let resources = json!({"requests": {"cpu": "20m", "memory": "20M"}, "limits": {"cpu": "0", "memory": "50M"}});
    let common = json!({
        "applicationProbeProxyPort": 0,
        "exceptions": {"labels": {"openshift.io/deployer-pod-for.name": "*"}},
        "builtinDNS": {"enabled": false, "port": 0},
        "sidecarContainer": {
            "image": "kuma/kuma-sidecar:latest", "ipFamilyMode": "dualstack", "drainTime": "31s",
            "readinessProbe": {"initialDelaySeconds": 11, "timeoutSeconds": 13, "periodSeconds": 15,
                "successThreshold": 11, "failureThreshold": 112},
            "livenessProbe": {"initialDelaySeconds": 260, "timeoutSeconds": 23, "periodSeconds": 25,
                "failureThreshold": 212},
            "startupProbe": {"initialDelaySeconds": 0, "timeoutSeconds": 0, "periodSeconds": 0, "failureThreshold": 0},
            "resources": {"requests": {"cpu": "150m", "memory": "164Mi"}, "limits": {"cpu": "1100m", "memory": "1512Mi"}},
        },
        "initContainer": {"image": "kuma/kuma-init:latest", "resources": resources},
        "validationContainer": {"resources": resources},
    });
    let sidecar = |change: Value| json!({"sidecarContainer": change});
    let change = match case {
        "17" | "18" => {
            json!({"sidecarTraffic": {"excludeInboundPorts": [1234, 5678], "excludeOutboundPorts": [4321, 7654]}})
        }
        "19" | "20" | "40" => json!({}),
        "22" => sidecar(json!({"envVars": {
            "TEST_ENV_VAR": "test123", "KUMA_DATAPLANE_RUNTIME_TOKEN_PATH": "/some/other/path",
            "KUMA_DATAPLANE_DRAIN_TIME": "1s"}})),
        "23" | "24" | "29" => json!({"builtinDNS": {"enabled": true, "port": 25053}}),
        "25" => json!({"builtinDNS": {"enabled": true, "port": 25053},
            "sidecarContainer": {"resources": {"limits": {"cpu": "8500m"}}}}),
        "33" => sidecar(json!({"ipFamilyMode": "ipv4"})),
        _ if CNI_CASES.contains(&case) => json!({"cniEnabled": true,
            "sidecarContainer": {"ipFamilyMode": "ipv4", "redirectPortInbound": 15055}}),
        _ => {
            let startup = json!({"initialDelaySeconds": 261, "timeoutSeconds": 24, "periodSeconds": 26,
                "failureThreshold": 213});
            json!({"applicationProbeProxyPort": 9000, "spire": {"enabled": case == "43"},
                "sidecarContainer": {"startupProbe": startup}})
        }
    };
    let mut settings = SettingsTree::defaults().json(keys::INJECTOR_SECTION).clone();
    settings["exceptions"]["labels"] = json!({});
    json_merge(&mut settings, common);
    json_merge(&mut settings, change);
    serde_json::from_value(settings).expect("settings")
}

fn json_merge(base: &mut Value, over: Value) {
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            over.into_iter().for_each(|(key, value)| json_merge(base.entry(key).or_insert(Value::Null), value));
        }
        (base, over) => *base = over,
    }
}

fn patches() -> BTreeMap<String, ContainerPatchSpec> {
    let mount = r#"{ "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount/", "name": "{{ template \"kong.serviceAccountTokenName\" . }}", "readOnly": true }"#;
    let patch = json!({
        "sidecarPatch": [
            {"op": "add", "path": "/securityContext/privileged", "value": "false"},
            {"op": "add", "path": "/volumeMounts/-", "value": mount},
        ],
        "initPatch": [{"op": "remove", "path": "/securityContext/runAsUser"}],
    });
    [("container-patch-1".to_owned(), serde_json::from_value(patch).expect("patch"))].into()
}

/// The certificate of the control plane, which goes through unchanged.
fn ca_cert(golden: &Value) -> String {
    let containers = golden["spec"]["initContainers"].as_array().into_iter().flatten();
    let mut variables = containers.flat_map(|container| container["env"].as_array().into_iter().flatten());
    let certificate = variables.find(|variable| variable["name"] == "KUMA_CONTROL_PLANE_CA_CERT");
    certificate.and_then(|variable| variable["value"].as_str()).unwrap_or_default().to_owned()
}

/// Injects as Kuma's test does.
fn injected(pod: &Value, case: &str, ca_cert: String, is_enabled: bool) -> Result<Injection, String> {
    let wish = if case == "10" { "disabled" } else { "enabled" };
    let mut namespace_labels = Labels::new();
    if is_enabled {
        namespace_labels.insert("kuma.io/sidecar-injection".to_owned(), wish.to_owned());
    }
    if ["11", "12"].contains(&case) {
        namespace_labels.insert("kuma.io/mesh".to_owned(), "mesh-name-from-ns".to_owned());
    }
    let mesh = match case {
        "04" => "demo",
        "11" => "mesh-name-from-ns",
        "12" => "mesh-name-from-pod",
        _ => "default",
    };
    let facts = InjectionFacts {
        hook_token: "token",
        constraints: &Default::default(),
        control_plane_ip: None,
        namespace_labels: &namespace_labels,
        meshes: &BTreeSet::from([mesh.to_owned()]),
        services: &[],
        container_patches: &patches(),
        transparent_proxy: Some(TRANSPARENT_PROXY),
    };
    let defaults = ProxyDefaults {
        control_plane_url: "http://kuma-control-plane.kuma-system:5681".to_owned(),
        ca_cert,
        admin_port: 9901,
        readiness_port: 9902,
        has_native_sidecars: true,
    };
    inject(pod, &facts, &settings(case), &defaults).map_err(|error| error.to_string())
}

const ADDED_VARIABLES: [&str; 2] = [
    // The sidecar forwards only the probes that the Pod has.
    "KUMA_APPLICATION_PROBES",
    // Since Kuma 3.0 the sidecar always forwards telemetry, by default to its node. The cases switch that off.
    "HOST_IP",
];
const REMOVED_VARIABLES: [&str; 1] = ["KUMA_DATAPLANE_RUNTIME_OTEL_PIPE_ENABLED"];

fn without_variables(mut pod: Value, names: &[&str]) -> Value {
    for list in ["initContainers", "containers"] {
        for container in pod["spec"][list].as_array_mut().into_iter().flatten() {
            if let Some(variables) = container["env"].as_array_mut() {
                variables.retain(|variable| !names.iter().any(|name| variable["name"] == *name));
            }
        }
    }
    pod
}

/// Since the release, probes of the sidecar always use its readiness port, which is not redirected.
fn with_readiness_port(mut golden: Value) -> Value {
    let containers = golden["spec"]["initContainers"].as_array_mut().into_iter().flatten();
    for sidecar in containers.filter(|container| container["name"] == "kuma-sidecar") {
        for probe in ["livenessProbe", "readinessProbe", "startupProbe"] {
            sidecar[probe]["httpGet"]["port"] = json!(9902);
        }
        let variables = sidecar["env"].as_array_mut().expect("variables");
        variables.push(json!({"name": "KUMA_READINESS_PORT", "value": "9902"}));
        variables.sort_by(|a, b| a["name"].as_str().cmp(&b["name"].as_str()));
    }
    let annotation = &mut golden["metadata"]["annotations"]["traffic.kuma.io/transparent-proxy-config"];
    let mut config = model::yaml::read(annotation.as_str().expect("an annotation")).expect("YAML");
    let ports = &mut config["redirect"]["inbound"]["excludePorts"];
    *ports = ports.as_array().into_iter().flatten().cloned().chain([json!(9902)]).collect();
    *annotation = model::yaml::to_string(&config).into();
    golden
}

/// The differences that let hardened Pods start, and `kumactl check` say why others do not.
fn with_hardened_pods(case: &str, mut golden: Value) -> Value {
    let is_token = |mount: &Value| mount["mountPath"] == TOKEN_DIR;
    let has_token_volume = golden["metadata"]["annotations"]["kuma.io/service-account-token-volume"].is_string();
    let has_pod_resources = golden["spec"]["resources"].is_object();
    let containers = golden["spec"]["initContainers"].as_array_mut().into_iter().flatten();
    let mut token = None;
    for container in containers.filter(|it| INJECTED_CONTAINERS.iter().any(|name| it["name"] == *name)) {
        container["terminationMessagePolicy"] = json!("FallbackToLogsOnError");
        if has_pod_resources {
            container["resources"] = json!({});
        }
        // With the CNI plugin, injected containers meet the Pod Security level `restricted`.
        if CNI_CASES.contains(&case) {
            container["securityContext"]["runAsNonRoot"] = json!(true);
            container["securityContext"]["seccompProfile"] = json!({"type": "RuntimeDefault"});
        }
        if container["name"] == "kuma-init" {
            container["securityContext"]["runAsNonRoot"] = json!(false);
        } else if container["name"] == "kuma-sidecar" && !has_token_volume {
            // Kuma's sidecar borrows the token of the application, if that has one.
            let mounts = container["volumeMounts"].as_array_mut().expect("mounts");
            mounts.retain(|mount| !is_token(mount));
            if mounts.iter().all(|mount| mount["mountPath"] != format!("{TOKEN_DIR}/")) {
                mounts.push(json!({"name": "kuma-sidecar-token", "mountPath": TOKEN_DIR, "readOnly": true}));
                let source = json!({"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}});
                token = Some(json!({"name": "kuma-sidecar-token", "projected": {"sources": [source]}}));
            }
        }
    }
    golden["spec"]["volumes"].as_array_mut().expect("volumes").extend(token);
    golden
}

/// Adds the warning about a field that can break the sidecar or bypass it. Kuma has no such warnings.
fn add_field_warning(case: &str, mut golden: Value) -> Value {
    let warning = match case {
        "03" => {
            "spec.dnsPolicy: the sidecar starts only if the name servers of this Pod resolve \
             kuma-control-plane.kuma-system: add it to hostAliases"
        }
        "31" => {
            "securityContext.runAsUser: the init container init runs as the sidecar's user 5678, so its calls \
             bypass the mesh: choose another user, since init containers can call services"
        }
        _ => return golden,
    };
    golden["metadata"]["annotations"]["kuma.io/field-warnings"] = json!(warning);
    golden
}

fn golden(dir: &Path, family: &str, case: &str) -> Value {
    document(&dir.join(format!("{family}.{case}.golden.yaml")))
}

#[test]
fn pods_are_injected_as_by_kuma() {
    let Some(dir) = family_dir("k8s-injector") else { return };
    let mut tally = Tally::default();
    for (case, file) in with_ending(&dir, ".input.yaml") {
        let pod = document(&file);
        let outcome = match case.rsplit_once('.').unwrap_or_default() {
            ("inject.shouldfail", _) => match injected(&pod, "", String::new(), true) {
                Err(_) => Ok(()),
                Ok(injection) => Err(format!("not refused: {injection:?}")),
            },
            ("skip_inject", number) => match injected(&pod, "", String::new(), number != "3") {
                Ok(Injection::Skipped(_)) => same(pod, golden(&dir, "skip_inject", number)),
                other => Err(format!("not skipped: {other:?}")),
            },
            (family, number) => {
                let golden = add_field_warning(number, golden(&dir, family, number));
                match injected(&pod, number, ca_cert(&golden), true) {
                    Ok(Injection::Injected(pod)) => same(
                        without_variables(pod, &ADDED_VARIABLES),
                        without_variables(with_hardened_pods(number, with_readiness_port(golden)), &REMOVED_VARIABLES),
                    ),
                    other => Err(format!("not injected: {other:?}")),
                }
            }
        };
        tally.record(&case, outcome);
    }
    tally.finish("k8s-injector");
}
