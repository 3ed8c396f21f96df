//! Which proxies are instances of a gateway, and what its changes cost.

use model::labels::GATEWAY;
use serde_json::{Value, json};

use crate::proxy_builder::tests::{BACKEND, mesh};
use crate::proxy_config::ResourceType::{Endpoint, Listener};
use crate::test_mesh::{World, dataplane, in_namespace};
use crate::view::Touched;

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
fn a_pod_of_another_namespace_is_no_instance() {
    let mut world = start();
    for (namespace, is_instance) in [("shop", true), ("other", false)] {
        world.put(&in_namespace(namespace, instance("pod")));
        assert_eq!(world.names("pod", Listener).contains(&crate::names::gateway(80)), is_instance);
    }
}

#[test]
fn mistakes_in_routes_are_reported() {
    let (mut world, mut secure, mut redirect) = (start(), gateway("*"), route("b", "b.test"));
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
