//! What Kuma's own cases (`tests/cases`) do not show: refusals, classic sidecars, and what is better on purpose.

use std::collections::{BTreeMap, BTreeSet};

use model::Labels;
use serde_json::{Value, json};

use super::*;
use crate::annotations::TRANSPARENT_PROXY_CONFIG;
use crate::objects::read;

pub(super) fn defaults(has_native_sidecars: bool) -> ProxyDefaults {
    ProxyDefaults {
        control_plane_url: "https://kuma-control-plane.kuma-system:5678".to_owned(),
        ca_cert: String::new(),
        admin_port: 9901,
        readiness_port: 9902,
        has_native_sidecars,
    }
}

fn pod(annotations: Value) -> Value {
    json!({
        "metadata": {"labels": {"app": "web"}, "annotations": annotations},
        "spec": {
            "containers": [{
                "name": "web", "ports": [{"name": "http", "containerPort": 8080}],
                "readinessProbe": {"httpGet": {"path": "healthz", "port": "http"}, "timeoutSeconds": 5},
            }],
            "initContainers": [{"name": "migrate"}],
            "ofTomorrow": 1,
        },
    })
}

/// Injects where the namespace asks for it and only the mesh `default` exists.
fn injected_with(
    pod: &Value,
    change: impl FnOnce(&mut InjectorSettings, &mut ProxyDefaults),
) -> Result<Injection, InjectionError> {
    let facts = InjectionFacts {
        hook_token: "token",
        constraints: &ResourceConstraints::default(),
        control_plane_ip: None,
        namespace_labels: &Labels::from([("kuma.io/sidecar-injection".to_owned(), "enabled".to_owned())]),
        meshes: &BTreeSet::from(["default".to_owned()]),
        services: &[read(&json!({
            "metadata": {"labels": {"k8s.kuma.io/zone-proxy-type": "ingress"}},
            "spec": {"selector": {"app": "ingress"}},
        }))
        .unwrap()],
        container_patches: &BTreeMap::from([("bad".to_owned(), bad_patch())]),
        transparent_proxy: Some("redirect: {dns: {enabled: true, captureAll: true}}"),
    };
    let mut settings = InjectorSettings::default();
    let mut defaults = defaults(true);
    change(&mut settings, &mut defaults);
    inject(pod, &facts, &settings, &defaults)
}

fn bad_patch() -> ContainerPatchSpec {
    serde_json::from_value(json!({"sidecarPatch": [{"op": "remove", "path": "/nothing"}]})).unwrap()
}

fn injected(pod: &Value) -> Value {
    match injected_with(pod, |_, _| ()) {
        Ok(Injection::Injected(pod)) => pod,
        other => panic!("{other:?}"),
    }
}

fn names(containers: &Value) -> Vec<&str> {
    containers.as_array().into_iter().flatten().filter_map(|container| container["name"].as_str()).collect()
}

#[test]
fn pods_that_cannot_be_injected_are_refused_with_the_reason() {
    for (key, value, reason) in [
        ("kuma.io/init-first", "maybe", "annotation \"kuma.io/init-first\" has wrong value \"maybe\""),
        ("traffic.kuma.io/drop-invalid-packets", "enabled", "has wrong value \"enabled\""),
        ("kuma.io/sidecar-proxy-concurrency", "-1", "parsing \"-1\": invalid syntax"),
        ("kuma.io/envoy-admin-port", "70000", "parsing \"70000\": value out of range"),
        ("kuma.io/sidecar-drain-time", "soon", "failed to parse annotation \"kuma.io/sidecar-drain-time\""),
        ("kuma.io/sidecar-env-vars", "A=1;B", "invalid format. Map in \"kuma.io/sidecar-env-vars\""),
        ("kuma.io/container-patches", "bad,gone", "patches are missing: [\"gone\"]"),
        ("kuma.io/container-patches", "bad", "could not apply patches [\"bad\"]"),
        ("kuma.io/service-account-token-volume", "gone", "volume (gone) specified"),
        ("kuma.io/application-probe-proxy-port", "8080", "the port 8080 is already used in this Pod"),
        ("kuma.io/transparent-proxying-ip-family-mode", "ipv6", "ipv6: must be one of 'dualstack' or 'ipv4'"),
        ("traffic.kuma.io/exclude-inbound-ports", "80,x", "value 'x' is not a valid port"),
    ] {
        let error = injected_with(&pod(json!({key: value})), |_, _| ()).expect_err(key).to_string();
        assert!(error.contains(reason), "{error}");
    }
    let mut other = pod(json!({}));
    other["metadata"]["labels"]["kuma.io/mesh"] = "gone".into();
    let error = injected_with(&other, |_, _| ()).unwrap_err().to_string();
    assert_eq!(error, "meshes.kuma.io \"gone\" not found");
}

#[test]
fn only_a_sidecar_that_preserves_source_addresses_gets_a_capability() {
    for (value, added) in [("true", json!(["NET_RAW"])), ("false", Value::Null)] {
        let pod = injected(&pod(json!({"traffic.kuma.io/preserve-source-address": value})));
        assert_eq!(pod["spec"]["initContainers"][1]["securityContext"]["capabilities"]["add"], added);
        let settings = pod["metadata"]["annotations"]["traffic.kuma.io/transparent-proxy-config"].as_str().unwrap();
        assert_eq!(settings.contains("preserveSourceAddress: true"), value == "true");
    }
}

#[test]
fn proxies_of_a_zone_may_come_before_their_mesh() {
    let mut proxy = pod(json!({}));
    proxy["metadata"]["labels"] = json!({"app": "ingress", "kuma.io/mesh": "later"});
    assert_eq!(injected(&proxy)["metadata"]["labels"]["kuma.io/mesh"], "later");
}

#[test]
fn a_native_sidecar_starts_after_the_redirection_and_before_the_rest() {
    let pod = injected(&pod(json!({})));
    assert_eq!(names(&pod["spec"]["initContainers"]), ["kuma-init", "kuma-sidecar", "migrate"]);
    assert_eq!(pod["spec"]["initContainers"][1]["restartPolicy"], "Always");
    assert_eq!(pod["spec"]["ofTomorrow"], 1, "what is not known here is kept");
    let probe = json!({"timeoutSeconds": 5, "httpGet": {"path": "/8080/healthz", "port": 9001,
        "httpHeaders": [{"name": "X-Kuma-Probes-Timeout", "value": "5"}]}});
    assert_eq!(pod["spec"]["containers"][0]["readinessProbe"], probe);
    let variables = pod["spec"]["initContainers"][1]["env"].as_array().unwrap();
    let probes = "/8080/healthz\tX-Kuma-Probes-Timeout: 5";
    assert!(variables.contains(&json!({"name": "KUMA_APPLICATION_PROBES", "value": probes})));
    let redirection = pod["metadata"]["annotations"]["traffic.kuma.io/transparent-proxy-config"].as_str().unwrap();
    let redirection = model::yaml::read(redirection).unwrap();
    assert_eq!(redirection["redirect"]["inbound"]["excludePorts"], json!([9001, 9902]));
}

#[test]
fn a_classic_sidecar_is_a_container_and_waits_when_asked() {
    let wish = json!({"kuma.io/wait-for-dataplane-ready": "true"});
    let result = injected_with(&pod(wish), |_, defaults| defaults.has_native_sidecars = false);
    let Ok(Injection::Injected(pod)) = result else { panic!("{result:?}") };
    assert_eq!(names(&pod["spec"]["initContainers"]), ["migrate", "kuma-init"]);
    assert_eq!(names(&pod["spec"]["containers"]), ["kuma-sidecar", "web"]);
    let command = &pod["spec"]["containers"][0]["lifecycle"]["postStart"]["exec"]["command"];
    assert_eq!(*command, json!(["kuma-dp", "wait", "--url", "http://localhost:9902/ready"]));
}

#[test]
fn the_gateway_annotation_has_no_effect() {
    let [marked, plain] = [json!({"kuma.io/gateway": "enabled"}), json!({})].map(|own| injected(&pod(own)));
    assert_eq!(marked["spec"], plain["spec"]);
    let config = |pod: &Value| pod["metadata"]["annotations"][TRANSPARENT_PROXY_CONFIG].clone();
    assert_eq!(config(&marked), config(&plain));
}

#[test]
fn the_admin_port_and_the_networks_of_a_pod_are_kept() {
    let wish = json!({"kuma.io/envoy-admin-port": "9000", "k8s.v1.cni.cncf.io/networks": "own"});
    let result = injected_with(&pod(wish), |settings, _| settings.cni_enabled = true);
    let Ok(Injection::Injected(pod)) = result else { panic!("{result:?}") };
    assert_eq!(pod["metadata"]["annotations"]["kuma.io/envoy-admin-port"], "9000");
    assert_eq!(pod["metadata"]["annotations"]["k8s.v1.cni.cncf.io/networks"], "own,kuma-cni");
    assert_eq!(names(&pod["spec"]["initContainers"]), ["kuma-validation", "kuma-sidecar", "migrate"]);
}

#[test]
fn with_the_cni_plugin_injected_containers_are_restricted() {
    for (of_pod, expected) in
        [(Value::Null, json!({"type": "RuntimeDefault"})), (json!({"type": "Localhost"}), Value::Null)]
    {
        let mut pod = pod(json!({}));
        pod["spec"]["securityContext"] = json!({"seccompProfile": of_pod});
        let result = injected_with(&pod, |settings, _| settings.cni_enabled = true);
        let Ok(Injection::Injected(pod)) = result else { panic!("{result:?}") };
        for context in [0, 1].map(|i| &pod["spec"]["initContainers"][i]["securityContext"]) {
            assert_eq!((&context["runAsNonRoot"], &context["seccompProfile"]), (&json!(true), &expected));
        }
    }
}

#[test]
fn a_patch_makes_what_it_adds_to() {
    let patch = json!({"sidecarPatch": [{"op": "add", "path": "/a~1b/list/0/x", "value": "1"},
        {"op": "add", "path": "/a~1b/list/-", "value": "\"y\""}]});
    let known = BTreeMap::from([("p".to_owned(), serde_json::from_value(patch).unwrap())]);
    let (sidecar, _) = container_patch::find(&["p".to_owned()], &known).unwrap();
    let error = sidecar.apply(json!({})).unwrap_err().to_string();
    assert!(error.starts_with("could not apply patches [\"p\"]"), "a list has no item 0: {error}");
    assert_eq!(sidecar.apply(json!({"a/b": {"list": [{}]}})).unwrap(), json!({"a/b": {"list": [{"x": 1}, "y"]}}));
}

#[test]
fn native_sidecars_came_with_kubernetes_1_29() {
    for (major, minor, expected) in
        [("1", "28", false), ("1", "29", true), ("1", "37+", true), ("2", "0", true), ("", "", false)]
    {
        assert_eq!(has_native_sidecars(&json!({"major": major, "minor": minor})), expected, "{major}.{minor}");
    }
}

#[test]
fn the_cni_plugin_redirects_what_the_injector_prepares_for_it() {
    let of = |change: fn(&mut InjectorSettings, &mut ProxyDefaults)| {
        let Injection::Injected(pod) = injected_with(&pod(json!({})), change).unwrap() else { panic!("skipped") };
        pod
    };
    let reason = |pod: &Value| match network_setup(&read(pod).unwrap()).unwrap() {
        NetworkSetup::Untouched(reason) => reason,
        NetworkSetup::Redirected(_) => "",
    };
    let mut with_plugin = of(|settings, _| settings.cni_enabled = true);
    let NetworkSetup::Redirected(settings) = network_setup(&read(&with_plugin).unwrap()).unwrap() else {
        panic!("untouched")
    };
    assert_eq!((&*settings.kuma_dp_user, settings.redirect.inbound.port, settings.cni_mode), ("5678", 15006, true));
    assert_eq!(reason(&of(|_, _| {})), "an init container redirects its traffic");
    assert_eq!(reason(&pod(json!({}))), "it has no sidecar");
    let mut on_node = with_plugin.clone();
    on_node["spec"]["hostNetwork"] = true.into();
    assert_eq!(reason(&on_node), "it uses the network of its node");
    with_plugin["metadata"]["annotations"][TRANSPARENT_PROXY_CONFIG] = "".into();
    assert!(network_setup(&read(&with_plugin).unwrap()).is_err(), "its traffic would leave the mesh");
    // What its author writes there does not choose programs and files of the node.
    let wish = "{kumaDPUser: 5678, iptablesExecutables: {iptables: /tmp/own}, redirect: {dns: {resolvConfigPath: /etc/shadow}}}";
    with_plugin["metadata"]["annotations"][TRANSPARENT_PROXY_CONFIG] = wish.into();
    let NetworkSetup::Redirected(settings) = network_setup(&read(&with_plugin).unwrap()).unwrap() else {
        panic!("untouched")
    };
    assert_eq!(
        (&settings.iptables_executables, &*settings.redirect.dns.resolv_config_path),
        (&json!({}), "/etc/resolv.conf")
    );
    with_plugin["metadata"]["annotations"] = json!({});
    assert_eq!(reason(&with_plugin), "its sidecar was not injected");
}

#[test]
fn the_proxy_of_a_gateway_replaces_its_placeholder_and_redirects_nothing() {
    let resources = json!({"limits": {"memory": "2Gi"}});
    let variable = json!({"name": "OWN", "value": "1"});
    let ports = json!([{"containerPort": 80, "hostPort": 80}]);
    let pod = injected(&json!({
        "metadata": {"labels": {"gateways.kuma.io/name": "edge.shop", "kuma.io/sidecar-injection": "disabled"}},
        "spec": {"containers": [{"name": "kuma-sidecar", "resources": resources, "env": [variable], "ports": ports}]},
    }));
    assert_eq!(pod["spec"]["containers"][0]["env"].as_array().unwrap().last(), Some(&variable));
    assert_eq!(pod["spec"]["containers"][0]["ports"], ports);
    assert_eq!(names(&pod["spec"]["containers"]), ["kuma-sidecar"]);
    assert_eq!(pod["spec"]["containers"][0]["resources"], resources);
    assert!(pod["spec"]["initContainers"].is_null() && !pod.to_string().contains("transparent"), "{pod}");
    assert!(matches!(network_setup(&read(&pod).unwrap()), Ok(NetworkSetup::Untouched(_))));
    assert_eq!(injected(&pod), pod, "two webhooks may select it");
}
