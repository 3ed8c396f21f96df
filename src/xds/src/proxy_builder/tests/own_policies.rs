//! The policies of a namespace add a limited size to the outbounds of its own proxies.

use std::sync::Arc;

use super::routes::{by, named, policy};
use super::*;
use crate::proxy_builder::context::ProxyContext;
use crate::test_mesh::in_namespace;
use crate::view::ViewSettings;
use crate::{ProxyCache, ProxyInputs};

const SERVICES: usize = 40;
const PROXIES: [&str; 2] = ["sidecar", "patched"];

/// The [`PROXIES`] in the namespace `own`, a proxy of the namespace `other`, and services in the namespace `called`.
fn world(called: &str) -> World {
    let patch = json!({"type": "MeshProxyPatch", "name": "whole", "spec": {
        "targetRef": {"kind": "Dataplane", "labels": {"app": "patched"}},
        "default": {"appendModifications": [{"cluster": {"operation": "Add", "value": "name: added"}}]}}});
    let proxies = [("own", "sidecar"), ("own", "patched"), ("other", "neighbour")];
    let proxies = (1..).zip(proxies).map(|(n, (of, name))| in_namespace(of, dataplane(name, &format!("10.0.0.{n}"))));
    let services = (0..SERVICES).map(|n| in_namespace(called, service(&format!("s{n}"), "s", &format!("241.0.0.{n}"))));
    let settings = ViewSettings { ports_of_namespace_max: 1024.try_into().ok(), ..ViewSettings::default() };
    World::with_settings(&proxies.chain(services).chain([patch]).collect::<Vec<_>>(), settings)
}

fn route(name: &str, target: &Value, matches: usize) -> Value {
    let matches: Vec<_> =
        (0..matches).map(|n| json!({"path": {"type": "PathPrefix", "value": format!("/{n}")}})).collect();
    let to = json!([{"targetRef": target, "rules": [{"matches": matches, "default": {}}]}]);
    json!({"type": "MeshHTTPRoute", "name": name, "spec": {"to": to}})
}

/// A route with so many matches for each service.
fn routes(author: (&str, &str), matches: usize) -> Vec<Value> {
    let target = |n| in_namespace("shop", named("MeshService", &format!("s{n}")));
    let target = |n| if author == ("producer", "own") { in_namespace("own", target(n)) } else { target(n) };
    (0..SERVICES).map(|n| by(author, route(&format!("r{n}"), &target(n), matches))).collect()
}

/// A policy of the namespace `own` that copies about so many bytes into each route.
fn in_each_route(kind: &str, target: &Value, bytes: usize) -> Value {
    let text = "x".repeat(bytes);
    let conf = match kind {
        "MeshRetry" => json!({"http": {"retriableResponseHeaders": [{"type": "Exact", "name": "a", "value": text}]}}),
        _ => json!({"hashPolicies": [{"type": "Header", "header": {"name": text}}]}),
    };
    by(("consumer", "own"), policy(kind, "large", target, &conf))
}

/// The names of the services that the proxy loses. Nothing is generated for the answer.
fn lost(world: &World, proxy: &str) -> Vec<String> {
    let (inputs, entry) = (ProxyInputs::new(proxy, Arc::default()), world.view.dataplane(proxy).unwrap());
    let proxy = ProxyContext::derive(&world.view, &inputs, entry, &ProxyCache::default());
    proxy.outbounds.beyond_limit.iter().map(|outbound| outbound.destination.name.to_string()).collect()
}

#[test]
fn policies_of_a_namespace_do_not_multiply_in_its_own_proxies() {
    let (mesh, consumer) = (json!({"kind": "Mesh"}), ("consumer", "own"));
    let for_all = vec![by(consumer, route("all", &mesh, 45))];
    for (called, routes, kind, target) in [
        ("shop", for_all.clone(), "MeshRetry", &mesh),
        ("shop", for_all.clone(), "MeshLoadBalancingStrategy", &mesh),
        ("shop", for_all, "MeshRetry", &named("MeshHTTPRoute", "all")),
        ("shop", routes(consumer, 45), "MeshRetry", &mesh),
        ("shop", routes(("producer", "shop"), 45), "MeshRetry", &mesh),
        ("own", routes(("producer", "own"), 45), "MeshRetry", &mesh),
    ] {
        let mut world = world(called);
        routes.iter().for_each(|route| _ = world.put(route));
        assert!(lost(&world, "sidecar").is_empty());
        world.put(&in_each_route(kind, target, 3500));
        assert!(!lost(&world, "sidecar").is_empty() && lost(&world, "neighbour").is_empty(), "{kind} {target}");
    }
}

#[test]
fn routes_of_a_namespace_count_for_all_ports_together() {
    for (author, called, matches) in [(("consumer", "own"), "shop", 220), (("producer", "own"), "own", 600)] {
        let mut world = world(called);
        routes(author, matches).iter().for_each(|route| _ = world.put(route));
        assert!((1..SERVICES / 2).contains(&lost(&world, "sidecar").len()), "{author:?}");
    }
}

#[test]
fn the_filters_of_a_route_count_for_each_of_its_copies() {
    let mut world = world("shop");
    let header = json!({"name": "a", "value": "x".repeat(15_000)});
    for mut route in routes(("consumer", "own"), 20) {
        let filters = json!([{"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [header]}}]);
        route["spec"]["to"][0]["rules"][0]["default"]["filters"] = filters;
        world.put(&route);
    }
    assert!((SERVICES / 2..SERVICES).contains(&lost(&world, "sidecar").len()));
}

#[test]
fn who_fills_the_limit_of_another_namespace_loses_only_its_own_services() {
    let mut world = world("shop");
    world.put(&in_namespace("bank", service("pay", "pay", "241.0.1.1")));
    world.put(&by(("consumer", "own"), route("to-pay", &in_namespace("bank", named("MeshService", "pay")), 2)));
    world.put(&in_each_route("MeshRetry", &json!({"kind": "Mesh"}), 3500));
    world.put(&in_each_route("MeshLoadBalancingStrategy", &json!({"kind": "Mesh"}), 3500));
    let configs = |world: &mut World| {
        PROXIES.map(|proxy| {
            let config = world.config(proxy).unwrap();
            assert!(Some(&config) == world.config_anew(proxy).as_ref(), "{proxy}");
            let version = |name| config.get(ResourceType::Listener, name).map(|listener| listener.version);
            (version("kri_msvc_m_east_bank_pay_http"), version("kri_msvc_m_east_shop_s0_http"), config.faults.len())
        })
    };
    let before = configs(&mut world);
    // It is written without the role, because a producer needs several services for so many routes.
    let large = &routes(("producer", "shop"), 1000)[0];
    world.put(&json!({"type": "MeshHTTPRoute", "name": "r0", "spec": large["spec"]}));
    assert_eq!(configs(&mut world), before.map(|(to_pay, ..)| (to_pay, None, 1)));
    world.delete(large);
    assert_eq!(configs(&mut world), before);
}

#[test]
fn ordinary_policies_do_not_count_whatever_others_write() {
    let mut world = world("shop");
    routes(("producer", "shop"), 400).iter().for_each(|route| _ = world.put(route));
    world.put(&in_each_route("MeshRetry", &json!({"kind": "Mesh"}), 900));
    let of_route = policy("MeshRetry", "of-route", &named("MeshHTTPRoute", "r0"), &json!({"http": {"numRetries": 1}}));
    world.put(&by(("producer", "shop"), of_route));
    assert!(lost(&world, "sidecar").is_empty());
}
