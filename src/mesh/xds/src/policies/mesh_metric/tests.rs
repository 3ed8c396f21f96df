//! Tests of metrics.

use serde_json::{Value, json};

use super::POLICY;
use crate::policies::fixtures::{World, cluster, listener};

fn edited(default: Value) -> crate::resource_set::ResourceSet {
    World::new().policy(POLICY.kind, json!({ "default": default })).edited_by(POLICY).0
}

fn document(set: &crate::resource_set::ResourceSet) -> String {
    let listener = listener(set, "system_dynamicconfig");
    let routes = &listener["filterChains"][0]["filters"][0]["typedConfig"]["routeConfig"]["virtualHosts"][0]["routes"];
    assert_eq!(routes[1]["match"], json!({"path": "/meshmetric"}));
    routes[1]["directResponse"]["body"]["inlineString"].as_str().expect("a body").to_owned()
}

#[test]
fn without_backends_nothing_is_added() {
    let before = World::new().set;
    assert_eq!(World::new().edited_by(POLICY).0, before);
    assert_eq!(edited(json!({"applications": [{"port": 80}]})), before);
}

#[test]
fn prometheus_reads_through_a_listener_of_its_own() {
    let set = edited(
        json!({"backends": [{"type": "Prometheus", "prometheus": {"clientId": "My.Client", "path": "/m", "port": 1234}}]}),
    );
    let name = "system_meshmetric_prometheus_-y--lient";
    let listener = listener(&set, name);
    assert_eq!(listener["address"]["socketAddress"], json!({"address": "10.0.0.1", "portValue": 1234}));
    let host = &listener["filterChains"][0]["filters"][0]["typedConfig"]["routeConfig"]["virtualHosts"][0];
    assert_eq!(
        host["routes"],
        json!([{"match": {"prefix": "/m"}, "route": {"cluster": name, "prefixRewrite": "/meshmetric"}}])
    );
    let endpoint = &cluster(&set, name)["loadAssignment"]["endpoints"][0]["lbEndpoints"][0]["endpoint"];
    assert_eq!(endpoint["address"], json!({"pipe": {"path": "/tmp/kuma-mh-web-m.sock"}}));
}

#[test]
fn metrics_that_should_have_tls_are_not_served_in_plain_text() {
    for (mode, is_served) in [("Disabled", true), ("ProvidedTLS", false)] {
        let spec = json!({"default": {"backends": [{"type": "Prometheus", "prometheus": {"tls": {"mode": mode}}}]}});
        let (set, unapplied) = World::new().policy(POLICY.kind, spec).edited_by(POLICY);
        let has_port = set.listeners.contains_key("system_meshmetric_prometheus_default-backend");
        assert_eq!((has_port, unapplied.0.is_empty()), (is_served, is_served), "{mode}");
    }
}

#[test]
fn the_document_says_what_to_gather() {
    let set = edited(json!({
        "sidecar": {"includeUnused": true, "profiles": {"appendProfiles": [{"name": "All"}]}},
        "applications": [{"name": "app", "port": 8080}],
        "backends": [{"type": "Prometheus", "prometheus": {}}]}));
    assert_eq!(
        document(&set),
        r#"{"observability":{"metrics":{"applications":[{"name":"app","path":"/metrics","port":8080,"address":""}],"backends":[{"type":"Prometheus","name":null}],"sidecar":{"profiles":{"appendProfiles":[{"name":"All"}]},"includeUnused":true},"extraLabels":{"kuma.proxy_role":"sidecar","kuma.workload":"shop","mesh":"m","zone":"east"}}}}"#
    );
}

#[test]
fn telemetry_goes_through_kuma_dp_without_a_feature_flag() {
    let reference = json!({"kind": "MeshOpenTelemetryBackend", "labels": {"kuma.io/display-name": "collector"}});
    let set = edited(json!({"backends": [{"type": "OpenTelemetry", "openTelemetry": {"backendRef": reference}}]}));
    assert!(document(&set).contains(r#""backends":null"#));
    assert!(!set.clusters.contains_key("system_meshmetric_otel_collector"));
}

#[test]
fn only_local_scrapers_need_no_certificate_of_the_mesh() {
    let set =
        edited(json!({"backends": [{"type": "Prometheus", "prometheus": {"tls": {"mode": "ActiveMTLSBackend"}}}]}));
    let listener = listener(&set, "system_meshmetric_prometheus_default-backend");
    let [local, remote] = &listener["filterChains"].as_array().expect("chains")[..] else { panic!("{listener}") };
    assert_eq!(local["filterChainMatch"], json!({"sourceType": "SAME_IP_OR_LOOPBACK"}));
    assert_eq!(local.get("transportSocket"), None);
    assert_eq!(remote["transportSocket"]["typedConfig"]["requireClientCertificate"], true);
}
