//! Outbounds are cached by their inputs: routes, backends, and the items of policies with their authors.

use proptest::prelude::*;
use proptest::sample::select;
use prost::Message as _;

use super::*;
use crate::envoy::listener::Listener;
use crate::json::to_json;
use crate::test_mesh::in_namespace;

pub(super) fn named(kind: &str, name: &str) -> Value {
    json!({"kind": kind, "labels": {model::labels::DISPLAY_NAME: name}})
}

pub(super) fn policy(kind: &str, name: &str, target: &Value, conf: &Value) -> Value {
    json!({"type": kind, "name": name, "spec": {"to": [{"targetRef": target, "default": conf}]}})
}

pub(super) fn route(name: &str, called: &str, conf: &Value) -> Value {
    let rule = json!({"matches": [{}], "default": conf});
    json!({"type": "MeshHTTPRoute", "name": name, "spec": {"to": [{"targetRef": named("MeshService", called), "rules": [rule]}]}})
}

fn to(backend: &str) -> Value {
    json!({"backendRefs": [named("MeshService", backend)]})
}

pub(super) fn by((role, namespace): (&str, &str), mut policy: Value) -> Value {
    policy["labels"]["kuma.io/policy-role"] = json!(role);
    if namespace.is_empty() { policy } else { in_namespace(namespace, policy) }
}

#[test]
fn a_change_generates_only_the_routed_outbounds_that_depend_on_it() {
    let mut world =
        World::new(&[mesh(), vec![route("a", "backend", &to("canary")), route("b", "db", &to("db"))]].concat());
    for (change, outbounds) in [
        (route("b", "db", &json!({})), 1),
        (policy("MeshTimeout", "t", &named("MeshHTTPRoute", "b"), &json!({"http": {"requestTimeout": "3s"}})), 1),
        (service("other", "other", "241.0.0.3"), 1),
        (service("canary", "canary", "241.0.0.4"), 2),
    ] {
        assert_eq!(cost(&mut world, |world| world.put(&change)).1.generated_outbounds, outbounds, "{change}");
    }
}

#[test]
fn a_backend_by_port_number_has_a_cluster_of_its_own_only_if_a_patch_names_it() {
    const COPY: &str = "kri_msvc_m_east__backend_80";
    let mut by_number = to("backend");
    by_number["backendRefs"][0]["port"] = json!(80);
    let mut world = World::new(&[mesh(), vec![route("a", "db", &by_number)]].concat());
    assert_eq!(world.names("web", ResourceType::Endpoint), [BACKEND]);
    let matching =
        |name| json!({"cluster": {"operation": "Patch", "match": {"name": name}, "value": "connectTimeout: 7s"}});
    let routes = format!("routes: [{{match: {{prefix: /}}, route: {{cluster: {COPY}}}}}]");
    let calling = json!({"virtualHost": {"operation": "Patch", "match": {"name": BACKEND}, "value": routes}});
    for (modification, clusters) in
        [(matching(COPY), &[COPY, BACKEND][..]), (matching(BACKEND), &[BACKEND]), (calling, &[COPY, BACKEND])]
    {
        world.put(&json!({"type": "MeshProxyPatch", "name": "p", "spec": {"default": {"appendModifications": [modification]}}}));
        assert_eq!(world.names("web", ResourceType::Endpoint), clusters);
        assert_eq!(world.config("web").unwrap().unapplied, []);
    }
}

#[test]
fn timeouts_and_retries_of_a_rule_replace_those_of_policies() {
    let all = json!({"kind": "Mesh"});
    let mut world = World::new(&mesh());
    world.put(&policy("MeshTimeout", "t", &all, &json!({"http": {"requestTimeout": "3s"}})));
    world.put(&policy("MeshRetry", "r", &all, &json!({"http": {"numRetries": 7, "perTryTimeout": "2s"}})));
    for (conf, expected) in [
        (json!({}), json!(["3s", "1800s", "2s", 7])),
        (json!({"timeouts": {"request": "1h"}}), json!(["3600s", "3600s", "2s", 7])),
        (json!({"timeouts": {"request": "0s"}}), json!(["0s", "1800s", "2s", 7])),
        (json!({"timeouts": {"backendRequest": "60s"}}), json!(["60s", "1800s", "60s", 7])),
        (json!({"retry": {"attempts": 2}}), json!(["3s", "1800s", null, 2])),
        (json!({"timeouts": {"backendRequest": "5s"}, "retry": {"backoff": "1s"}}), json!(["20s", "1800s", "5s", 1])),
    ] {
        world.put(&route("a", "backend", &conf));
        let config = world.config("web").unwrap();
        let listener = config.get(ResourceType::Listener, BACKEND).unwrap();
        let listener = to_json(&Listener::decode(&*listener.bytes()).unwrap()).unwrap();
        let hcm = &listener["filterChains"][0]["filters"][0]["typedConfig"];
        let action = &hcm["routeConfig"]["virtualHosts"][0]["routes"][0]["route"];
        let retry = &action["retryPolicy"];
        let found = json!([action["timeout"], action["idleTimeout"], retry["perTryTimeout"], retry["numRetries"]]);
        assert_eq!(found, expected, "{conf}");
    }
}

const SERVICES: &[&str] = &["api", "cache"];

fn any_service() -> impl Strategy<Value = Value> {
    (select(SERVICES), select(&["shop", "other"][..]), select(&["http", "grpc", "tcp"][..])).prop_map(
        |(name, namespace, protocol)| {
            let mut service = service(name, name, &format!("241.0.{}.{}", name.len(), namespace.len()));
            service["name"] = json!(format!("{name}.{namespace}"));
            service["spec"]["ports"][0]["appProtocol"] = json!(protocol);
            in_namespace(namespace, service)
        },
    )
}

fn any_policy() -> impl Strategy<Value = Value> {
    let authors = select(&[("system", ""), ("producer", "shop"), ("consumer", "shop"), ("consumer", "other")][..]);
    (0..7, authors, select(&["a", "b"][..]), select(SERVICES), select(SERVICES)).prop_map(|(shape, author, name, called, backend)| {
        let timeout = json!({"http": {"requestTimeout": format!("{}s", backend.len())}});
        let mirror = json!({"type": "RequestMirror", "requestMirror": {"backendRef": named("MeshService", backend)}});
        let target = named("MeshService", called);
        let policy = match shape {
            0 | 1 => route(name, called, &to(backend)),
            2 => route(name, called, &json!({"filters": [mirror]})),
            3 => json!({"type": "MeshTCPRoute", "name": name, "spec": {"to": [{"targetRef": target, "rules": [{"default": to(backend)}]}]}}),
            4 => policy("MeshTimeout", name, &named("MeshHTTPRoute", "a"), &timeout),
            5 => policy("MeshTimeout", name, &target, &timeout),
            _ => policy("MeshTimeout", name, &target, &json!({"connectionTimeout": "7s"})),
        };
        by(author, policy)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(test_support::short_or_long(6, 48)))]

    #[test]
    fn cached_outbounds_equal_new_ones(steps in prop::collection::vec((prop_oneof![1 => any_service(), 2 => any_policy()], 0..5), 40)) {
        let clients = ["shop", "other"];
        let mut world = World::new(&clients.map(|client| in_namespace(client, dataplane(client, "10.0.0.1"))));
        for (document, keeps) in steps {
            if keeps == 0 { world.delete(&document) } else { world.put(&document) };
            for client in clients {
                prop_assert!(world.config(client) == world.config_anew(client), "{client} after {document}");
            }
        }
    }
}

#[test]
fn no_policy_of_a_producer_keeps_clients_from_sharing_their_outbounds() {
    let cost_of = |kind: &str, conf: Value| {
        let mut world = World::new(&[mesh(), vec![in_namespace("shop", service("api", "api", "241.0.0.9"))]].concat());
        let policy = |conf| by(("producer", "shop"), policy(kind, "p", &named("MeshService", "api"), &conf));
        cost(&mut world, |world| world.put(&policy(conf))).1
    };
    let has_to = |kind: &model::Kind| {
        !(kind.codec.shape)().unwrap().openapi()["properties"]["to"]["items"]["properties"]["default"].is_null()
    };
    for kind in crate::policies::POLICIES.iter().map(|policy| policy.kind).filter(has_to) {
        let cost = cost_of(kind.name, json!({}));
        assert!(cost.assembled_outbounds <= 1 && cost.generated_outbounds <= 1, "{kind} {cost:?}");
    }
}

fn affinity(key: &str) -> Value {
    json!({"localityAwareness": {"localZone": {"affinityTags": [{"key": key}]}}})
}

#[test]
fn clients_prefer_their_own_node_however_many_nodes_there_are() {
    let on_node = |name: &str, node: usize| {
        let mut pod = in_namespace("shop", dataplane(name, &format!("10.0.{}.{node}", name.len())));
        pod["name"] = json!(format!("{name}-{node}"));
        pod["labels"]["node"] = json!(node.to_string());
        pod["labels"]["rack"] = json!(node.to_string());
        pod["labels"]["large"] = json!("x".repeat(7000));
        pod
    };
    let by_node =
        |author| by(author, policy("MeshLoadBalancingStrategy", "p", &named("MeshService", "api"), &affinity("node")));
    let mut two_tags = by_node(("producer", "shop"));
    two_tags["spec"]["to"][0]["default"]["localityAwareness"]["localZone"]["affinityTags"] =
        json!([{"key": "node"}, {"key": "rack"}]);
    let api = in_namespace("shop", service("api", "api", "241.0.0.1"));
    let mut world = World::new(&[api, by_node(("producer", "shop")), on_node("client", 1), on_node("client", 2)]);
    for (changes, expected) in [
        (vec![on_node("api", 3)], [false, false]),
        (vec![on_node("api", 2)], [false, true]),
        (vec![on_node("api", 1)], [true, true]),
        ((4..20).map(|node| on_node("api", node)).collect(), [true, true]),
        (vec![two_tags], [true, true]),
        (vec![by_node(("producer", "shop"))], [true, true]),
        ((20..80).map(|node| on_node("api", node)).collect(), [true, true]),
        (vec![by_node(("system", ""))], [true, true]),
    ] {
        changes.iter().for_each(|change| _ = world.put(change));
        let prefers_own_node = [1, 2].map(|node| {
            let config = world.config(&format!("client-{node}")).unwrap();
            assert_eq!(config.unapplied, []);
            let endpoints = &config.get(ResourceType::Endpoint, "kri_msvc_m_east_shop_api_http").unwrap().resource;
            String::from_utf8_lossy(&endpoints.body.bytes()).contains(&format!("node={node}"))
        });
        assert_eq!(prefers_own_node, expected);
    }
}

#[test]
fn a_policy_cannot_forge_a_placeholder() {
    let placeholder = crate::ProxyValues::new(|_| "value".to_owned()).placeholders()[0];
    let mut forged = route("a", "db", &json!({}));
    forged["spec"]["to"][0]["rules"][0]["matches"] =
        json!([{"queryParams": [{"type": "Exact", "name": "a", "value": placeholder}]}]);
    let mut world = World::new(&mesh());
    let before = world.config("web");
    world.put(&forged);
    assert_eq!((world.config("web"), world.view.policies().invalid().count()), (before, 1));
    let forged = crate::test_mesh::resource(&forged);
    let document = model::Document { mesh: "m", name: "a", labels: &forged.meta.labels, spec: &forged.spec };
    let violations = (forged.key.kind.codec.validate)(&document).to_string();
    assert!(violations.ends_with(r"spec: remove the reserved text \u0000kuma-proxy-value"), "{violations}");
}
