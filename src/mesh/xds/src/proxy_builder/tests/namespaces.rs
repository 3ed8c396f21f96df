//! Proxies of different namespaces share caches, but not their policies.

use prost::Message as _;
use serde_json::{Value, json};

use crate::ResourceType;
use crate::envoy::listener::Listener;
use crate::json::to_json;
use crate::test_mesh::{World, dataplane, identity, in_namespace, service};

fn named(name: &str) -> Value {
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}})
}

#[test]
fn equal_routes_of_two_namespaces_lead_to_their_own_backends() {
    let mut documents = vec![service("api", "api", "241.0.0.1")];
    for (namespace, n) in [("first", 2), ("second", 3)] {
        let rule = json!({"matches": [{}], "default": {"backendRefs": [named("cache")]}});
        let route = json!({"type": "MeshHTTPRoute", "labels": {"kuma.io/policy-role": "consumer"},
            "spec": {"to": [{"targetRef": named("api"), "rules": [rule]}]}});
        let mut web = dataplane("web", "10.0.0.1");
        web["spec"]["networking"]["transparentProxying"]["reachableBackends"] = json!({"refs": [named("api")]});
        for mut document in [web, service("cache", "cache", &format!("241.0.0.{n}")), route] {
            document["name"] = json!(namespace);
            document["labels"][model::labels::NAMESPACE] = json!(namespace);
            documents.push(document);
        }
    }
    let mut world = World::new(&documents);
    for namespace in ["first", "second"] {
        let clusters = world.names(namespace, ResourceType::Cluster);
        assert!(clusters.contains(&format!("kri_msvc_m_east_{namespace}_cache_http")), "{clusters:?}");
    }
}

#[test]
fn a_producer_mirrors_the_calls_of_all_clients() {
    let mirror = json!({"type": "RequestMirror", "requestMirror": {"backendRef": named("shadow")}});
    let rule = json!({"matches": [{}], "default": {"filters": [mirror], "backendRefs": [named("canary")]}});
    for origin in ["zone", "global"] {
        let mut world = World::new(&[]);
        for (n, name) in (1..).zip(["api", "shadow", "canary"]) {
            world.put(&in_namespace("shop", service(name, name, &format!("241.0.0.{n}"))));
        }
        let route = json!({"type": "MeshHTTPRoute", "name": "r",
            "labels": {"kuma.io/policy-role": "producer", "kuma.io/origin": origin},
            "spec": {"to": [{"targetRef": named("api"), "rules": [rule]}]}});
        world.put(&in_namespace("shop", route));
        let clients = ["shop", "other"];
        clients.iter().for_each(|client| _ = world.put(&in_namespace(client, dataplane(client, "10.0.0.1"))));
        for client in clients {
            let config = world.config(client).unwrap();
            let listener = &config.get(ResourceType::Listener, "kri_msvc_m_east_shop_api_http").unwrap().resource;
            let has = |backend| String::from_utf8_lossy(&listener.body.bytes()).contains(backend);
            let found = [has("_canary_"), has("_shadow_"), config.unapplied.is_empty()];
            assert_eq!(found, [true; 3], "{origin} {client}");
        }
    }
}

/// A client in each of two namespaces. They reach only `api`, whose route leads to `bank`.
fn two_clients() -> World {
    let rule = json!({"matches": [{}], "default": {"backendRefs": [named("bank")]}});
    let route =
        json!({"type": "MeshHTTPRoute", "name": "r", "spec": {"to": [{"targetRef": named("api"), "rules": [rule]}]}});
    let mut documents =
        vec![service("api", "api", "241.0.0.1"), service("bank", "bank", "241.0.0.2"), route, identity()];
    for namespace in ["own", "other"] {
        let mut client = dataplane(namespace, "10.0.0.1");
        client["labels"][model::labels::NAMESPACE] = json!(namespace);
        client["spec"]["networking"]["transparentProxying"]["reachableBackends"] = json!({"refs": [named("api")]});
        documents.push(client);
    }
    World::new(&documents)
}

#[test]
fn a_policy_changes_the_proxies_of_its_namespace_and_no_others() {
    let to_bank = |conf| json!({"to": [{"targetRef": named("bank"), "default": conf}]});
    let abort = json!({"http": [{"abort": {"httpStatus": 500, "percentage": 1}}]});
    let versions = |world: &mut World, client| -> Vec<_> {
        let config = world.config(client).unwrap();
        let types = [ResourceType::Cluster, ResourceType::Listener, ResourceType::Endpoint];
        types.into_iter().flat_map(|ty| config.resources(ty).iter().map(|entry| entry.version)).collect()
    };
    for (kind, spec) in [
        ("MeshCircuitBreaker", to_bank(json!({"connectionLimits": {"maxRequests": 1}}))),
        ("MeshHealthCheck", to_bank(json!({"http": {}}))),
        ("MeshLoadBalancingStrategy", to_bank(json!({"loadBalancer": {"type": "RingHash"}}))),
        ("MeshTimeout", to_bank(json!({"connectionTimeout": "77s"}))),
        ("MeshFaultInjection", json!({"rules": [{"default": abort}]})),
    ] {
        for clients in [["own", "other"], ["other", "own"]] {
            let mut world = two_clients();
            if spec.get("to").is_some() {
                // Both have rules of this kind.
                let to = json!([{"targetRef": named("api"), "default": spec["to"][0]["default"]}]);
                world.put(&json!({"type": kind, "name": "all", "spec": {"to": to}}));
            }
            let before = clients.map(|client| versions(&mut world, client));
            let labels = json!({"kuma.io/policy-role": "consumer", model::labels::NAMESPACE: "own"});
            let touched = world.put(&json!({"type": kind, "name": "p", "labels": labels, "spec": spec}));
            assert!(touched.contains("own"), "{kind}");
            for (client, before) in clients.into_iter().zip(before) {
                assert_eq!(versions(&mut world, client) != before, client == "own", "{kind} {client}");
            }
        }
    }
}

#[test]
fn a_producer_repeats_no_request_that_a_route_leads_elsewhere() {
    let to = |path: &str, name: &str, namespace: &str| {
        let backend = in_namespace(namespace, named(name));
        json!({"matches": [{"path": {"type": "Exact", "value": path}}], "default": {"backendRefs": [backend]}})
    };
    let rules = [to("/a", "bank", "shop"), to("/b", "cache", "evil")];
    let retry = |name: &str, count: u32| {
        json!({"type": "MeshRetry", "name": name, "labels": {"kuma.io/zone": "east"},
            "spec": {"to": [{"targetRef": named("api"), "default": {"http": {"numRetries": count}}}]}})
    };
    let mut of_producer = in_namespace("evil", retry("producer", 100));
    of_producer["labels"][model::labels::POLICY_ROLE] = json!("producer");
    let mut world = World::new(&[
        in_namespace("shop", dataplane("web", "10.0.0.1")),
        in_namespace("evil", service("api", "api", "241.0.0.1")),
        in_namespace("evil", service("cache", "cache", "241.0.0.2")),
        in_namespace("shop", service("bank", "bank", "241.0.0.3")),
        json!({"type": "MeshHTTPRoute", "name": "r", "spec": {"to": [{"targetRef": named("api"), "rules": rules}]}}),
        retry("operator", 2),
        of_producer,
    ]);
    let config = world.config("web").unwrap();
    let listener = config.get(ResourceType::Listener, "kri_msvc_m_east_evil_api_http").unwrap();
    let listener = to_json(&Listener::decode(&*listener.bytes()).unwrap()).unwrap();
    let hcm = &listener["filterChains"][0]["filters"][0]["typedConfig"];
    let routes = hcm["routeConfig"]["virtualHosts"][0]["routes"].as_array().unwrap();
    for (path, expected) in [("/a", 2), ("/b", 100)] {
        let route = routes.iter().rfind(|route| route["match"]["path"] == path).unwrap();
        assert_eq!(route["route"]["retryPolicy"]["numRetries"], expected, "{path}");
    }
}

#[test]
fn a_stored_producer_policy_with_an_unsafe_field_is_reported() {
    let own_clients = in_namespace("shop", json!({"kind": "Dataplane"}));
    for (target, expected) in [(json!({"kind": "Mesh"}), Some(true)), (own_clients, None)] {
        let policy = json!({"type": "MeshHealthCheck", "name": "p", "labels": {"kuma.io/policy-role": "producer"},
            "spec": {"targetRef": target, "to": [{"targetRef": named("api"), "default": {"eventLogPath": "/log"}}]}});
        let documents = [dataplane("web", "10.0.0.1"), service("api", "api", "241.0.0.1"), policy];
        let unapplied = World::new(&documents.map(|document| in_namespace("shop", document))).view.unapplied();
        let error = unapplied.iter().find(|item| &*item.key.name == "p" && !item.reason.is_warning());
        assert_eq!(error.map(|error| error.message.contains("spec.to[0].default.eventLogPath")), expected);
    }
}
