//! Each Pod gets a sidecar that can start, or is skipped or refused with the remedy.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::annotations::{FIELD_WARNINGS, TRANSPARENT_PROXY_CONFIG};
use crate::injector::tests::defaults;
use crate::injector::{
    Injection, InjectionError, InjectionFacts, InjectorSettings, ResourceConstraints, SkipReason, inject,
};
use crate::objects::{Quantity, read};

/// A namespace with injection.
#[derive(Default)]
struct Namespace {
    pod_security: Option<&'static str>,
    rules: ResourceConstraints,
    has_cni_plugin: bool,
    control_plane_ip: Option<&'static str>,
}

impl Namespace {
    fn review(&self, pod: &Value) -> Result<Injection, InjectionError> {
        let level = self.pod_security.map(|level| ("pod-security.kubernetes.io/enforce", level));
        let labels = level.into_iter().chain([("kuma.io/sidecar-injection", "enabled")]);
        let facts = InjectionFacts {
            namespace_labels: &labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            meshes: &BTreeSet::from(["default".to_owned()]),
            services: &[],
            container_patches: &BTreeMap::new(),
            transparent_proxy: Some("redirect: {dns: {enabled: true}}"),
            constraints: &self.rules,
            control_plane_ip: self.control_plane_ip,
            hook_token: "token",
        };
        let settings = InjectorSettings { cni_enabled: self.has_cni_plugin, ..InjectorSettings::default() };
        inject(pod, &facts, &settings, &defaults(true))
    }

    fn inject(&self, pod: &Value) -> Value {
        match self.review(pod) {
            Ok(Injection::Injected(pod)) => pod,
            other => panic!("{pod}: {other:?}"),
        }
    }
}

/// A Pod with these fields in its spec and in its container `app`.
fn pod(spec: &Value, container: &Value) -> Value {
    let mut pod = json!({"metadata": {}, "spec": {"containers": [{"name": "app"}]}});
    json_patch::merge(&mut pod["spec"]["containers"][0], container);
    json_patch::merge(&mut pod["spec"], spec);
    pod
}

fn injected(spec: &Value, container: &Value) -> Value {
    Namespace::default().inject(&pod(spec, container))
}

/// A field of the init container and of the sidecar.
fn read_injected(pod: &Value, pointer: &str) -> [Value; 2] {
    [0, 1].map(|i| pod["spec"]["initContainers"][i].pointer(pointer).cloned().unwrap_or_default())
}

#[test]
fn pods_that_cannot_have_a_sidecar_are_skipped_with_a_warning() {
    let mut mirror = pod(&json!({}), &json!({}));
    mirror["metadata"]["annotations"] = json!({"kubernetes.io/config.mirror": "hash"});
    for (pod, reason) in [
        (pod(&json!({"hostNetwork": true}), &json!({})), SkipReason::HostNetwork),
        (pod(&json!({"os": {"name": "windows"}}), &json!({})), SkipReason::Windows),
        (pod(&json!({"nodeSelector": {"kubernetes.io/os": "windows"}}), &json!({})), SkipReason::Windows),
        (pod(&json!({}), &json!({"name": "kuma-sidecar"})), SkipReason::HasSidecar),
        (mirror, SkipReason::StaticPod),
    ] {
        assert_eq!(Namespace::default().review(&pod).unwrap(), Injection::Skipped(reason));
        assert!(reason.warning().is_some());
    }
}

#[test]
fn conflicts_are_refused_with_the_remedy() {
    let as_sidecar = json!({"runAsUser": 5678});
    let native = json!({"name": "logs", "restartPolicy": "Always", "securityContext": as_sidecar});
    let app = json!({"name": "app", "securityContext": as_sidecar});
    for (spec, expected) in [
        (json!({"containers": [app]}), "same UID as sidecar is unsupported: [\"app\"]; their traffic"),
        (json!({"securityContext": as_sidecar}), "[\"app\"]"),
        (json!({"initContainers": [native]}), "[\"logs\"]"),
        (json!({"initContainers": [{"name": "kuma-init"}]}), "spec.initContainers: the name \"kuma-init\""),
        (json!({"initContainers": [{"name": "kuma-init"}], "hostNetwork": true}), "spec.hostNetwork"),
        (json!({"initContainers": [{"name": "istio-init"}]}), "another service mesh"),
        (json!({"volumes": [{"name": "kuma-sidecar-tmp"}]}), "spec.volumes: the name \"kuma-sidecar-tmp\""),
    ] {
        let error = Namespace::default().review(&pod(&spec, &json!({}))).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    injected(&json!({"securityContext": as_sidecar}), &json!({"securityContext": {"runAsUser": 1000}}));
}

#[test]
fn pod_security_needs_the_cni_plugin_and_a_user_namespace_the_init_container() {
    for (pod_security, has_cni_plugin, spec, expected) in [
        (Some("baseline"), false, json!({}), Some("install the CNI plugin")),
        (Some("restricted"), false, json!({}), Some("install the CNI plugin")),
        (Some("restricted"), true, json!({}), None),
        (Some("privileged"), false, json!({"hostUsers": false}), None),
        (None, true, json!({"hostUsers": false}), Some("spec.hostUsers")),
    ] {
        let namespace = Namespace { pod_security, has_cni_plugin, ..Namespace::default() };
        let error = namespace.review(&pod(&spec, &json!({}))).err().map(|error| error.to_string());
        assert_eq!(error.is_some(), expected.is_some(), "{pod_security:?} {spec}: {error:?}");
        assert!(error.unwrap_or_default().contains(expected.unwrap_or_default()));
    }
}

#[test]
fn injected_containers_do_not_depend_on_the_user_and_the_token_of_the_pod() {
    let spec = json!({"securityContext": {"runAsNonRoot": true}, "automountServiceAccountToken": false});
    let pod = injected(&spec, &json!({}));
    assert_eq!(read_injected(&pod, "/securityContext/runAsNonRoot")[0], false);
    assert_eq!(read_injected(&pod, "/volumeMounts/2/name"), [Value::Null, json!("kuma-sidecar-token")]);
    assert_eq!(pod["spec"]["volumes"][3]["projected"]["sources"][0]["serviceAccountToken"]["path"], "token");
    assert_eq!(pod["spec"]["containers"], json!([{"name": "app"}]));
}

#[test]
fn a_sidecar_that_sees_the_processes_of_its_node_signals_none() {
    let hook = |spec| read_injected(&injected(&spec, &json!({})), "/lifecycle/preStop")[1].is_object();
    assert_eq!([json!({"hostPID": true}), json!({"shareProcessNamespace": true})].map(hook), [false, true]);
}

#[test]
fn the_sidecar_leaves_the_declared_ports_to_the_application() {
    let ports = [9001, 9901, 9902, 15001, 15006, 15053, 15100].map(|port| json!({"containerPort": port}));
    let pod = injected(&json!({}), &json!({"ports": ports, "readinessProbe": {"tcpSocket": {"port": 9001}}}));
    let annotations = &pod["metadata"]["annotations"];
    assert_eq!(
        pod["spec"]["containers"][0]["readinessProbe"],
        json!({"httpGet": {"path": "/tcp/9001", "port": 15101}})
    );
    assert_eq!(annotations["kuma.io/envoy-admin-port"], "15102");
    assert_eq!(read_injected(&pod, "/readinessProbe/httpGet/port")[1], 15103);
    let redirect = &model::yaml::read(annotations[TRANSPARENT_PROXY_CONFIG].as_str().unwrap()).unwrap()["redirect"];
    assert_eq!(["inbound", "outbound", "dns"].map(|name| redirect[name]["port"].clone()), [15104, 15105, 15106]);
    assert_eq!(redirect["inbound"]["excludePorts"], json!([15101, 15103]));
    let [_, variables] = read_injected(&pod, "/env");
    for (name, port) in [("KUMA_READINESS_PORT", "15103"), ("KUMA_DNS_PROXY_PORT", "15106")] {
        assert!(variables.as_array().unwrap().contains(&json!({"name": name, "value": port})), "{name}");
    }
}

#[test]
fn resources_fit_the_quotas_and_limit_ranges() {
    let quota = |name: &str| vec![read(&json!({"spec": {"hard": {name: "8"}}})).unwrap()];
    let range = |mut item: Value| {
        item["type"] = "Container".into();
        vec![read(&json!({"spec": {"limits": [item]}})).unwrap()]
    };
    // The request and limit for CPU, and those for memory.
    for (quotas, ranges, of_app, expected) in [
        (vec![], vec![], "1", "50m - 64Mi 512Mi"),
        (quota("requests.cpu"), vec![], "1", "50m - 64Mi 512Mi"),
        (quota("limits.cpu"), vec![], "500m", "50m 500m 64Mi 512Mi"),
        (quota("limits.cpu"), vec![], "10m", "50m 50m 64Mi 512Mi"),
        (quota("limits.cpu"), vec![], "16", "50m 2000m 64Mi 512Mi"),
        (quota("limits.cpu"), range(json!({"default": {"cpu": "30m"}})), "1", "30m 30m 64Mi 512Mi"),
        (vec![], range(json!({"min": {"cpu": "0.1", "memory": "1G"}})), "1", "100m - 1000000000 1000000000"),
        (vec![], range(json!({"max": {"memory": "256Mi"}})), "1", "50m - 64Mi 268435456"),
        (vec![], range(json!({"maxLimitRequestRatio": {"cpu": 4, "memory": "2"}})), "1", "250m 1000m 268435456 512Mi"),
    ] {
        let namespace = Namespace { rules: ResourceConstraints::new(&quotas, &ranges), ..Namespace::default() };
        let pod = namespace.inject(&pod(&json!({}), &json!({"resources": {"limits": {"cpu": of_app}}})));
        let [init, sidecar] = read_injected(&pod, "/resources");
        let amounts = ["/requests/cpu", "/limits/cpu", "/requests/memory", "/limits/memory"];
        assert_eq!(amounts.map(|at| sidecar.pointer(at).and_then(Value::as_str).unwrap_or("-")).join(" "), expected);
        assert_eq!(init["limits"]["cpu"].is_null(), sidecar["limits"]["cpu"].is_null());
    }
    let shared = injected(&json!({"resources": {"limits": {"cpu": "1"}}}), &json!({}));
    assert_eq!(read_injected(&shared, "/resources"), [json!({}), json!({})]);
}

#[test]
fn quantities_are_read_as_by_kubernetes() {
    for (text, millis) in
        [("0", 0), ("250m", 250), ("1.5", 1500), ("2k", 2_000_000), ("1Ki", 1_024_000), ("1e2", 100_000)]
    {
        assert_eq!(Quantity(text.to_owned()).millis(), Some(millis), "{text}");
    }
    assert_eq!(["", "null", "1x", "-1"].map(|text| Quantity(text.to_owned()).millis()), [None; 4]);
}

#[test]
fn fields_that_behave_differently_have_a_warning() {
    let host_port = json!({"ports": [{"containerPort": 80, "hostPort": 8080}]});
    let init = json!({"name": "fetch", "securityContext": {"runAsUser": 5678}});
    for (spec, container, expected) in [
        (json!({}), json!({}), None),
        (json!({}), host_port, Some("ports[].hostPort")),
        (json!({"initContainers": [init]}), json!({}), Some("securityContext.runAsUser")),
        (json!({"resources": {"limits": {"memory": "64Mi"}}}), json!({}), Some("spec.resources")),
        (json!({"resources": {"limits": {"memory": "1Gi"}}}), json!({}), None),
        (json!({}), json!({"resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}), Some("resources")),
        (json!({"dnsPolicy": "Default"}), json!({}), Some("spec.dnsPolicy")),
    ] {
        let warnings = &injected(&spec, &container)["metadata"]["annotations"][FIELD_WARNINGS];
        assert_eq!(warnings.as_str().and_then(|text| text.split(':').next()), expected, "{spec} {container}");
    }
}

#[test]
fn a_pod_with_its_own_name_servers_finds_the_control_plane() {
    let at = |ip| Namespace { control_plane_ip: Some(ip), ..Namespace::default() };
    let own = json!({"ip": "10.0.0.1", "hostnames": ["db"]});
    let spec = json!({"dnsPolicy": "None", "dnsConfig": {"nameservers": ["127.0.0.1"]}, "hostAliases": [own]});
    let restored = at("10.96.0.8").inject(&at("10.96.0.7").inject(&pod(&spec, &json!({}))));
    let added = json!({"ip": "10.96.0.8", "hostnames": ["kuma-control-plane.kuma-system"]});
    assert_eq!(restored["spec"]["hostAliases"], json!([own, added]));
    assert!(restored["metadata"]["annotations"][FIELD_WARNINGS].as_str().unwrap().contains("udp:53:UID"));
    assert!(at("10.96.0.7").inject(&pod(&json!({}), &json!({})))["spec"]["hostAliases"].is_null());
}

#[test]
fn a_copy_of_an_injected_pod_is_injected_like_the_original() {
    let headers = [json!({"name": "Host", "value": "shop"}), json!({"name": "Accept", "value": "a"})];
    let container = json!({
        "ports": [{"name": "http", "containerPort": 9001}],
        "readinessProbe": {"httpGet": {"path": "/a%20b?c", "port": "http", "scheme": "HTTPS", "httpHeaders": headers}, "timeoutSeconds": 5},
        "livenessProbe": {"tcpSocket": {"port": 80}},
        "startupProbe": {"grpc": {"port": 81, "service": "shop"}},
        "lifecycle": {"preStop": {"httpGet": {"port": 80}}},
    });
    let original = injected(&json!({"initContainers": [{"name": "migrate"}]}), &container);
    let mut by_debug = original.clone();
    let mut outdated = original.clone();
    let mut on_node = original.clone();
    by_debug["metadata"] = json!({});
    outdated["spec"]["initContainers"][1]["image"] = "kuma-dp:previous".into();
    outdated["metadata"]["annotations"][FIELD_WARNINGS] = "fixed since".into();
    for copy in [&original, &by_debug, &outdated] {
        assert_eq!(Namespace::default().inject(copy), original);
    }
    on_node["spec"]["hostNetwork"] = true.into();
    assert!(matches!(Namespace::default().review(&on_node), Err(InjectionError::HostNetwork)));
}
