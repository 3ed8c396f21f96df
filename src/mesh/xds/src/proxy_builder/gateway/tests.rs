//! Which proxies are instances of a gateway, and what its changes cost.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model::FaultReason;
use model::kinds::mesh_gateway::{GatewayListener, SHARED_ROUTE_LABEL};
use model::labels::GATEWAY;
use serde_json::{Value, json};

use crate::bootstrap::{Feature, ProxyMetadata};
use crate::generators::gateway::build_misdirected_host;
use crate::proxy_builder::tests::{BACKEND, mesh};
use crate::proxy_config::ResourceType::{Endpoint, Listener};
use crate::test_mesh::{World, dataplane, in_namespace};
use crate::view::Touched;
use crate::{ProxyCache, ProxyInputs, generate};

const INSTANCES: [&str; 2] = ["edge-1", "edge-2"];

fn instance(name: &str) -> Value {
    json!({"type": "Dataplane", "name": name, "labels": {GATEWAY: "edge"}, "spec": {"networking": {"address": "10.0.3.1"}}})
}

fn gateway(hostname: &str) -> Value {
    let listeners = json!([{"port": 80, "protocol": "HTTP", "hostname": hostname}]);
    json!({"type": "MeshGateway", "name": "edge", "spec": {"instanceNamespace": "shop", "conf": {"listeners": listeners}}})
}

fn named(kind: &str, name: &str) -> Value {
    json!({"kind": kind, "labels": {"kuma.io/display-name": name}})
}

fn route(name: &str, hostname: &str) -> Value {
    let rules = json!([{"matches": [{}], "default": {"backendRefs": [named("MeshService", "backend")]}}]);
    let to = json!([{"targetRef": {"kind": "Mesh"}, "hostnames": [hostname], "rules": rules}]);
    json!({"type": "MeshHTTPRoute", "name": name, "spec": {"targetRef": named("MeshGateway", "edge"), "to": to}})
}

fn start() -> World {
    let mut world =
        World::new(&[mesh(), INSTANCES.map(instance).into(), vec![gateway("*.test"), route("a", "a.test")]].concat());
    for name in INSTANCES {
        assert_eq!(world.names(name, Endpoint), [BACKEND]);
    }
    world
}

#[test]
fn a_new_route_is_generated_once_and_only_for_the_instances() {
    let mut world = start();
    let before = world.view.counters();
    assert_eq!(world.put(&route("b", "b.test")), Touched::Some(INSTANCES.map(Into::into).into()));
    assert!(INSTANCES.iter().all(|name| world.config(name).is_some()));
    let cost = world.view.counters().since(before);
    assert_eq!((cost.generated_outbounds, cost.encoded_listeners), (1, 1));
}

#[test]
fn instances_follow_all_that_they_read() {
    let timeout = |target, after| {
        let to = json!([{"targetRef": target, "default": {"http": {"streamIdleTimeout": after}}}]);
        json!({"type": "MeshTimeout", "name": after, "spec": {"to": to}})
    };
    let rules = json!([{"default": {"local": {"http": {"requestRate": {"num": 1, "interval": "1s"}}}}}]);
    let mut world = start();
    for change in [
        gateway("*"),
        dataplane("backend", "10.0.1.9"),
        timeout(named("MeshService", "backend"), "0s"),
        timeout(named("MeshHTTPRoute", "a"), "7s"),
        json!({"type": "MeshRateLimit", "name": "a", "spec": {"targetRef": named("MeshGateway", "edge"), "rules": rules}}),
    ] {
        let before = world.config("edge-1");
        assert!(world.put(&change).contains("edge-1"), "{change}");
        assert!(world.config("edge-1") != before && world.config("edge-1") == world.config_anew("edge-1"), "{change}");
    }
}

#[test]
fn a_listener_limits_its_unsent_bytes() {
    let world = start();
    for features in [vec![Feature::CallReports.flag()], vec![]] {
        let metadata = ProxyMetadata::parse(&json!({"features": features})).unwrap().into();
        let inputs = ProxyInputs { metadata, ..world.inputs("edge-1").clone() };
        let config = generate(&world.view, &inputs, &mut ProxyCache::default()).unwrap();
        let mut listeners = config.resources(Listener).iter();
        let found = listeners.any(|listener| String::from_utf8_lossy(&listener.bytes()).contains("TCP_NOTSENT_LOWAT"));
        assert!(found, "{features:?}");
    }
}

#[test]
fn a_pod_of_another_namespace_is_no_instance() {
    let mut world = start();
    for (namespace, is_instance) in [("shop", true), ("other", false)] {
        world.put(&in_namespace(namespace, instance("pod")));
        assert_eq!(world.names("pod", Listener).contains(&crate::names::gateway(80)), is_instance);
    }
}

#[test]
fn mistakes_in_routes_are_reported() {
    let mut world = start();
    let mut secure = gateway("*");
    let mut redirect = route("b", "b.test");
    secure["spec"]["conf"]["listeners"] =
        json!([{"port": 443, "protocol": "HTTPS", "hostname": "*.test", "tls": {"certificates": [{"secret": "a"}]}}]);
    redirect["spec"]["to"][0]["rules"][0]["default"] =
        json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]});
    world.put(&secure);
    for (route, expected, is_warning) in [
        (route("b", "a.test"), r#"the route "a" has the same match"#, true),
        (route("b", "b.example"), "hostname of no listener", false),
        (redirect, "redirects b.test to itself", false),
    ] {
        world.put(&route);
        let found = world.view.unapplied();
        let item = found.iter().find(|it| &*it.key.name == "b" && it.message.contains(expected));
        assert_eq!(item.map(|it| it.reason.is_warning()), Some(is_warning), "{found:?}");
    }
}

#[test]
fn a_route_that_takes_requests_from_another_is_reported_until_that_is_shared() {
    let mut world = start();
    let mut protected = route("a", "a.test");
    protected["spec"]["to"][0]["rules"][0]["default"]["allowedAddresses"] = json!(["10.0.0.0/8"]);
    let mut taker = route("b", "a.test");
    taker["spec"]["to"][0]["rules"][0]["matches"] = json!([{"path": {"type": "PathPrefix", "value": "/pay"}}]);
    world.put(&taker);
    let mut shared = protected.clone();
    shared["labels"] = json!({SHARED_ROUTE_LABEL: "true"});
    let taken = r#"spec.to[0]: it takes requests for a.test/pay from the route "a""#;
    for (loser, expected) in [
        (route("a", "a.test"), Some(taken.to_owned())),
        (protected, Some(format!("{taken}, without its allowedAddresses"))),
        (shared, None),
        (route("a", "*.test"), None),
    ] {
        world.put(&loser);
        let found = world.view.unapplied().into_iter().find(|it| it.reason == FaultReason::RouteOverlaps);
        assert_eq!(found.map(|it| it.message), expected, "{loser}");
    }
}

#[test]
fn a_permission_for_the_instances_of_a_gateway_is_reported() {
    let mut world = start();
    let target = json!({"kind": "Dataplane", "labels": {"kuma.io/display-name": "edge-1"}});
    let spec = json!({"targetRef": target, "rules": [{"default": {"deny": [{"method": "GET"}]}}]});
    world.put(&json!({"type": "MeshTrafficPermission", "name": "a", "spec": spec}));
    assert!(world.view.unapplied().iter().any(|it| it.message.contains("selects only gateways")));
}

#[test]
fn instances_follow_the_users_of_a_route_and_an_external_service_that_they_call_directly() {
    let users = |line: &str| json!({"type": "Secret", "name": "users", "spec": {"data": STANDARD.encode(line)}});
    let external = |address: &str, gateways: &[&str]| {
        let spec = json!({"match": {"port": 80, "protocol": "http"}, "endpoints": [{"address": address, "port": 80}], "directGateways": gateways});
        json!({"type": "MeshExternalService", "name": "legacy", "spec": spec})
    };
    let mut protected = route("b", "b.test");
    protected["spec"]["to"][0]["rules"][0]["default"] =
        json!({"basicAuth": {"secret": "users"}, "backendRefs": [named("MeshExternalService", "legacy")]});
    let mut world = start();
    world.put(&external("192.0.2.1", &[]));
    world.put(&protected);
    for change in [
        users("ada:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="),
        users("bob:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="),
        external("192.0.2.1", &["edge"]),
        external("192.0.2.2", &["edge"]),
        external("192.0.2.2", &["other"]),
    ] {
        let before = world.config("edge-1");
        assert!(world.put(&change).contains("edge-1"), "{change}");
        assert!(world.config("edge-1") != before && world.config("edge-1") == world.config_anew("edge-1"), "{change}");
    }
}

#[test]
fn the_first_route_to_a_service_reaches_its_sidecars() {
    let mut world = World::new(&[mesh(), vec![instance("edge-1"), gateway("*.test")]].concat());
    let touched = world.put(&route("a", "a.test"));
    assert!(touched != Touched::All && touched.contains("backend"), "{touched:?}");
    assert!(world.view.dataplane("backend").is_some_and(|entry| world.view.is_behind_gateway(entry)));
}

#[test]
fn a_listener_lists_only_the_misdirected_names_that_it_would_serve() {
    let read = |hostname: &str| {
        serde_json::from_value(json!({"port": 443, "protocol": "HTTPS", "hostname": hostname})).unwrap()
    };
    let all: [GatewayListener; 4] = ["a.test", "b.test", "*.test", "c.example"].map(read);
    for (own, expected) in [(0, "*"), (2, "a.test b.test *")] {
        assert_eq!(build_misdirected_host(&all[own], all.iter()).unwrap().domains.join(" "), expected);
    }
    assert!(build_misdirected_host(&all[0], all[..1].iter()).is_none());
}
