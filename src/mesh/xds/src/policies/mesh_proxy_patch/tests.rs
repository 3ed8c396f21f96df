//! Tests of patches.

use model::registry::MESH_PROXY_PATCH;
use serde_json::{Value, json};

use super::Patches;
use crate::policies::fixtures::{World, cluster, kri_of, listener};
use crate::policies::{Part, UnappliedPolicies};
use crate::resource_set::ResourceSet;

fn patched(modifications: Value) -> (ResourceSet, UnappliedPolicies) {
    let spec = json!({"default": {"appendModifications": modifications}});
    let mut world = World::new().policy(MESH_PROXY_PATCH, spec);
    let patches = Patches::new(world.rules()[&MESH_PROXY_PATCH].proxy.as_ref().unwrap());
    let mut outcome = patches.apply(Part::Whole, &mut world.set);
    outcome.unapplied.0.extend(patches.no_match(&outcome.unmatched));
    (world.set, outcome.unapplied)
}

#[test]
fn clusters_are_added_removed_and_merged() {
    let (set, unapplied) = patched(json!([
        {"cluster": {"operation": "Add", "value": "{name: extra, connect_timeout: 3s, type: STATIC}"}},
        {"cluster": {"operation": "Remove", "match": {"name": "self_inbound_dp_db"}}},
        {"cluster": {"operation": "Patch", "match": {"origin": "inbound"}, "value": "connectTimeout: 0.5s"}}]));
    assert_eq!(unapplied, UnappliedPolicies::default());
    assert_eq!(cluster(&set, "extra"), json!({"name": "extra", "connectTimeout": "3s", "type": "STATIC"}));
    assert!(!set.clusters.contains_key("self_inbound_dp_db"));
    let inbound = cluster(&set, "self_inbound_dp_80");
    assert_eq!(inbound["connectTimeout"], "0.500s");
    assert!(inbound["typedExtensionProtocolOptions"].is_object());
    assert_eq!(cluster(&set, &kri_of("api"))["connectTimeout"], Value::Null);
}

#[test]
fn thresholds_are_merged_by_priority() {
    let patch = |list: &str| json!({"cluster": {"operation": "Patch", "value": format!("circuitBreakers: {{thresholds: [{list}]}}")}});
    let (set, _) = patched(json!([
        patch("{maxConnections: 1, maxRetries: 2}"),
        patch("{priority: HIGH, maxRetries: 3}, {priority: DEFAULT, maxRetries: 0}, {maxRetries: 5}")
    ]));
    let expected = json!([{"maxConnections": 1, "maxRetries": 0}, {"priority": "HIGH", "maxRetries": 3}]);
    assert_eq!(cluster(&set, &kri_of("api"))["circuitBreakers"]["thresholds"], expected);
}

#[test]
fn a_member_of_a_oneof_replaces_the_others() {
    let (set, unapplied) =
        patched(json!([{"cluster": {"operation": "Patch", "value": "cluster_type: {name: other}"}}]));
    assert_eq!(unapplied, UnappliedPolicies::default());
    let cluster = cluster(&set, &kri_of("api"));
    assert_eq!((cluster.get("type"), &cluster["clusterType"]), (None, &json!({"name": "other"})));
    assert!(!set.clusters[&kri_of("api")].needs_endpoints());
}

#[test]
fn go_durations_and_snake_case_paths_are_accepted() {
    let (set, unapplied) = patched(json!([
        {"cluster": {"operation": "Patch", "value": "{outlierDetection: {interval: 3h}, altStatName: 3h}"}},
        {"cluster": {"operation": "Patch", "jsonPatches": [
            {"op": "add", "path": "/outlier_detection/base_ejection_time", "value": "1m500ms"}]}}]));
    assert_eq!(unapplied, UnappliedPolicies::default());
    let cluster = cluster(&set, &kri_of("api"));
    assert_eq!(cluster["outlierDetection"], json!({"interval": "10800s", "baseEjectionTime": "60.500s"}));
    assert_eq!(cluster["altStatName"], "3h");
}

#[test]
fn json_patches_may_reach_what_is_not_there() {
    let (set, unapplied) = patched(json!([
        {"listener": {"operation": "Patch", "match": {"name": "inbound:passthrough:ipv4"}, "jsonPatches": [
            {"op": "add", "path": "/metadata/filterMetadata/a/b", "value": "c"},
            {"op": "remove", "path": "/nothing/here"},
            {"op": "replace", "path": "/filterChains/-1/filters/0/name", "value": "renamed"}]}}]));
    assert_eq!(unapplied, UnappliedPolicies::default());
    let passthrough = listener(&set, "self_transparentproxy_passthrough_inbound_ipv4");
    assert_eq!(passthrough["metadata"], json!({"filterMetadata": {"a": {"b": "c"}}}));
    assert_eq!(passthrough["filterChains"][0]["filters"][0]["name"], "renamed");
}

#[test]
fn filters_are_placed_and_merged_by_their_configuration() {
    let lua = "{name: envoy.filters.http.lua, typedConfig: {'@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua, defaultSourceCode: {inlineString: x}}}";
    let tcp = "{typedConfig: {'@type': type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy, idleTimeout: 9s}}";
    let router = json!({"name": "envoy.filters.http.router", "listenerTags": {"app": "*"}});
    let (set, unapplied) = patched(json!([
        {"httpFilter": {"operation": "AddBefore", "match": router, "value": lua}},
        {"networkFilter": {"operation": "Patch", "match": {"name": "envoy.filters.network.tcp_proxy", "origin": "inbound"}, "value": tcp}}]));
    assert_eq!(unapplied, UnappliedPolicies::default());
    let names = |name: &str| {
        let filters = listener(&set, name)["filterChains"][0]["filters"][0]["typedConfig"]["httpFilters"].clone();
        filters.as_array().expect("filters").iter().map(|filter| filter["name"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(names("self_inbound_dp_80"), ["envoy.filters.http.lua", "envoy.filters.http.router"]);
    assert_eq!(names(&kri_of("api")), ["envoy.filters.http.router"]);
    let tcp = &listener(&set, "self_inbound_dp_db")["filterChains"][0]["filters"][0]["typedConfig"];
    assert_eq!((&tcp["idleTimeout"], &tcp["cluster"]), (&json!("9s"), &json!("self_inbound_dp_db")));
}

#[test]
fn a_patch_for_websockets_takes_the_place_of_what_proxies_allow_by_themselves() {
    let hcm = "{typedConfig: {'@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, upgradeConfigs: [{upgradeType: WebSocket, enabled: false}]}}";
    let name = "envoy.filters.network.http_connection_manager";
    let (set, unapplied) =
        patched(json!([{"networkFilter": {"operation": "Patch", "match": {"name": name}, "value": hcm}}]));
    assert_eq!(unapplied, UnappliedPolicies::default());
    let inbound = listener(&set, "self_inbound_dp_80");
    let upgrades = &inbound["filterChains"][0]["filters"][0]["typedConfig"]["upgradeConfigs"];
    let expected =
        json!([{"upgradeType": "spdy/3.1"}, {"upgradeType": "tcp"}, {"upgradeType": "WebSocket", "enabled": false}]);
    assert_eq!(*upgrades, expected);
}

#[test]
fn virtual_hosts_are_found_by_origin_and_name() {
    let (set, unapplied) = patched(json!([
        {"virtualHost": {"operation": "Patch", "match": {"origin": "inbound"}, "value": "retryPolicy: {retryOn: 5xx}"}},
        {"virtualHost": {"operation": "Add", "match": {"routeConfigurationName": "self_inbound_dp_80"}, "value": "{name: more, domains: [x]}"}}]));
    assert_eq!(unapplied, UnappliedPolicies::default());
    let hosts = |name: &str| {
        listener(&set, name)["filterChains"][0]["filters"][0]["typedConfig"]["routeConfig"]["virtualHosts"].clone()
    };
    let inbound = hosts("self_inbound_dp_80");
    assert_eq!((&inbound[0]["retryPolicy"]["retryOn"], &inbound[1]["name"]), (&json!("5xx"), &json!("more")));
    assert_eq!(hosts(&kri_of("api"))[0]["retryPolicy"], Value::Null);
}

#[test]
fn a_modification_that_fails_is_reported_and_the_next_applies() {
    let (set, unapplied) = patched(json!([
        {"cluster": {"operation": "Add", "value": "{name: a, colour: red}"}},
        {"cluster": {"operation": "Add", "value": "{name: b}"}}]));
    assert!(!set.clusters.contains_key("a") && set.clusters.contains_key("b"));
    assert!(unapplied.0[0].message.starts_with("could not apply 0 modification: "), "{unapplied:?}");
}

/// Why these operations are not applied to clusters.
fn fault_of(operations: &[Value]) -> String {
    let (_, unapplied) = patched(json!([{"cluster": {"operation": "Patch", "jsonPatches": operations}}]));
    unapplied.0.first().map(|fault| fault.message.clone()).unwrap_or_default()
}

#[test]
fn short_patches_make_no_large_or_deep_messages() {
    let add = |path: &str, value| json!({"op": "add", "path": path, "value": value});
    let copies = |path: &str, count| vec![json!({"op": "copy", "from": "/x", "path": path}); count];
    for (first, rest, text) in [
        (add(&"/a".repeat(20_000), json!(1)), vec![], "path: must not have more than 48 levels"),
        (add(&format!("/{}", "a".repeat(2000)), json!(1)), vec![], "path: must not be longer than 1024 bytes"),
        (add("/x", json!(1)), vec![json!({"op": "remove", "path": "/absent"}); 10_000], "add too much"),
        (add("/x", json!({})), copies("/x/a", 100), "result must not have more than 48 levels"),
        (add("/x", json!([])), copies("/x/-", 40), "a copy must not be larger"),
        (add("/x", json!("a".repeat(200_000))), copies("/y", 400), "add too much"),
    ] {
        let fault = fault_of(&[vec![first], rest].concat());
        assert!(fault.contains(text), "{text}: {fault}");
    }
}

#[test]
fn patches_do_not_copy_keys() {
    let key = json!({"op": "add", "path": "/tls", "value": [{"privateKey": {"inlineBytes": "a2V5"}}]});
    for op in ["copy", "move"] {
        for from in [
            "",
            "/tls",
            "/tls/-1",
            "/tls/0/privateKey",
            "/tls/0/privateKey/inlineBytes",
            "/tls/0/private_key/inline_bytes",
        ] {
            let fault = fault_of(&[key.clone(), json!({"op": op, "from": from, "path": "/type"})]);
            assert!(fault.contains("cannot be copied or moved"), "{op} {from}: {fault}");
        }
    }
}

#[test]
fn many_modifications_take_no_long_time() {
    let large =
        json!({"cluster": {"operation": "Add", "value": format!("{{name: a, altStatName: {}}}", "a".repeat(1 << 20))}});
    let operations = json!([{"op": "remove", "path": "/altStatName/absent"}]);
    let patch = |name| json!({"cluster": {"operation": "Patch", "match": {"name": name}, "jsonPatches": operations}});
    for (name, texts) in
        [("a", &["only the first 1000", "change too much"][..]), ("none", &["only the first 1000", "nothing in"])]
    {
        let (_, unapplied) = patched(json!([vec![large.clone()], vec![patch(name); 2000]].concat()));
        assert_eq!(unapplied.0.len(), texts.len(), "{unapplied:?}");
        assert!(unapplied.0.iter().zip(texts).all(|(fault, text)| fault.message.contains(text)), "{unapplied:?}");
    }
}

#[test]
fn large_messages_of_others_switch_off_neither_the_first_patches_nor_additions() {
    let budget = super::Budget::for_resources(0);
    let large = json!("a".repeat(100 << 20));
    let applied = (0..20).take_while(|_| budget.begin_patch() && budget.convert(&large).is_ok());
    assert_eq!((applied.count(), budget.begin_patch(), budget.is_spent()), (16, false, false));
}
