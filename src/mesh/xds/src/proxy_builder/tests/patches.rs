//! Patches are applied to each part by itself. Endpoints have the labels that patches and policies read.

use super::routes::{named, policy, route};
use super::*;

pub(super) fn patch(modifications: &[Value]) -> Value {
    json!({"type": "MeshProxyPatch", "name": "patch", "spec": {"default": {"appendModifications": modifications}}})
}

pub(super) fn add_lua(matched: &Value) -> Value {
    let lua = "{name: lua, typedConfig: {'@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua}}";
    json!({"httpFilter": {"operation": "AddFirst", "match": matched, "value": lua}})
}

fn merge(target: &str, origin: &str, value: &str) -> Value {
    json!({target: {"operation": "Patch", "match": {"origin": origin}, "value": value}})
}

/// Modifications that read what differs by proxy, or that concern several parts.
pub(super) fn difficult_modifications() -> Vec<Value> {
    let add = |target: &str, value: &str| json!({target: {"operation": "Add", "value": value}});
    let copy = json!([{"op": "copy", "from": "/address/socketAddress/address", "path": "/statPrefix"}]);
    vec![
        add_lua(&json!({"listenerTags": {"node": "node-1"}})),
        add_lua(&json!({"listenerName": BACKEND})),
        json!({"listener": {"operation": "Patch", "match": {"origin": "inbound"}, "jsonPatches": copy}}),
        json!({"listener": {"operation": "Remove", "match": {"tags": {"pod": "web-1"}}}}),
        json!({"cluster": {"operation": "Remove", "match": {"name": BACKEND}}}),
        merge("listener", "inbound", "address: {socketAddress: {portValue: 81}}"),
        merge("cluster", "inbound", "load_assignment: {policy: {overprovisioningFactor: 7}}"),
        merge("cluster", "proxy-template-modifications", "connectTimeout: 9s"),
        merge("cluster", "outbound", "lbSubsetConfig: {subsetSelectors: [{keys: [pod]}]}"),
        add("cluster", &format!("{{name: {BACKEND}, type: EDS, edsClusterConfig: {{edsConfig: {{ads: {{}}}}}}}}")),
        add("cluster", "{name: self_inbound_dp_main, type: STATIC}"),
        add("listener", "{name: added, address: {socketAddress: {address: 127.0.0.1, portValue: 9}}}"),
    ]
}

#[test]
fn endpoints_have_only_the_labels_that_are_read() {
    let to_all = |kind, conf: Value| policy(kind, "p", &json!({"kind": "Mesh"}), &conf);
    let log = |text: &str| {
        to_all(
            "MeshAccessLog",
            json!({"backends": [{"type": "File", "file": {"path": "/log", "format": {"type": "Plain", "plain": text}}}]}),
        )
    };
    let of_outbounds = |target, value| patch(&[merge(target, "outbound", value)]);
    let app = json!({"app": "backend"});
    let all =
        json!({"app": "backend", "kuma.io/protocol": "http", "kuma.io/workload": "backend", "kuma.io/zone": "east"});
    let route =
        "routes: [{match: {prefix: /}, route: {cluster: a, metadataMatch: {filterMetadata: {envoy.lb: {app: a}}}}}]";
    for (policy, expected) in [
        (log("%UPSTREAM_HOST%"), Value::Null),
        (
            to_all(
                "MeshLoadBalancingStrategy",
                json!({"localityAwareness": {"localZone": {"affinityTags": [{"key": "kuma.io/zone"}]}}}),
            ),
            Value::Null,
        ),
        (of_outbounds("cluster", "connectTimeout: 1s"), Value::Null),
        (log("%UPSTREAM_METADATA(envoy.lb:app)%"), json!({"envoy.lb": app})),
        (log("%UPSTREAM_METADATA(envoy.lb)%"), json!({"envoy.lb": all})),
        (of_outbounds("cluster", "lbSubsetConfig: {subsetSelectors: [{keys: [app]}]}"), json!({"envoy.lb": app})),
        (of_outbounds("virtualHost", route), json!({"envoy.lb": app})),
        (
            of_outbounds("cluster", "transportSocketMatches: [{name: a, match: {app: a}}]"),
            json!({"envoy.transport_socket_match": app}),
        ),
        (of_outbounds("cluster", "metadata: {filterMetadata: {envoy.lb: {}}}"), json!({"envoy.lb": all})),
    ] {
        let mut world = World::new(&mesh());
        world.config("web");
        world.put(&policy);
        let shown = crate::inspect::to_json(&world.config("web").unwrap()).unwrap();
        let endpoint = &shown[ResourceType::Endpoint.type_url()][BACKEND]["endpoints"][0]["lbEndpoints"][0];
        assert!(endpoint.is_object());
        assert_eq!(endpoint["metadata"]["filterMetadata"], expected, "{policy}");
    }
}

#[test]
fn only_a_modification_that_matches_in_no_part_is_reported() {
    let by_origin = ["inbound", "outbound", "egress", "transparent", "admin"]
        .map(|origin| merge("cluster", origin, "connectTimeout: 1s"));
    let config = World::new(&[mesh(), vec![patch(&by_origin)]].concat()).config("web").unwrap();
    assert!(
        matches!(&config.unapplied[..], [only] if only.message.ends_with("appendModifications[2]")),
        "{:?}",
        config.unapplied
    );
}

#[test]
fn all_outbounds_together_have_one_limit_for_what_patches_add() {
    let services = (3..40).map(|number| service(&format!("s{number}"), "db", &format!("241.0.0.{number}"))).collect();
    let large = patch(&[merge("cluster", "outbound", &format!("altStatName: {}", "a".repeat(900_000)))]);
    let config = World::new(&[mesh(), services, vec![large]].concat()).config("web").unwrap();
    assert!(config.iter().map(|entry| entry.bytes().len()).sum::<usize>() < 11 << 20);
    assert!(matches!(&config.unapplied[..], [only] if only.message.contains("add too much")), "{:?}", config.unapplied);
}

#[test]
fn a_route_with_many_backends_does_not_use_up_that_limit() {
    let mut wide = service("a", "db", "241.0.0.3");
    let mut backend = named("MeshService", "a");
    wide["spec"]["ports"] =
        (1..=16).map(|port| json!({"port": port, "targetPort": 8080, "appProtocol": "http"})).collect();
    let backends = (1..=16).map(|port| {
        backend["port"] = json!(port);
        backend.clone()
    });
    let route = route("r", "a", &json!({"backendRefs": backends.collect::<Value>()}));
    let patch = patch(&[merge("cluster", "outbound", &format!("altStatName: {}", "a".repeat(40_000)))]);
    assert_eq!(World::new(&[mesh(), vec![wide, route, patch]].concat()).config("web").unwrap().unapplied, []);
}
