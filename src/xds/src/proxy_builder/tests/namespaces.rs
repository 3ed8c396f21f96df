//! Proxies of different namespaces share caches, but not their policies.

use prost::Message as _;
use serde_json::{Value, json};

use crate::ResourceType;
use crate::envoy::listener::Listener;
use crate::json::to_json;
use crate::test_mesh::{World, dataplane, identity, in_namespace, service};
use crate::view::ViewSettings;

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
fn a_producer_mirrors_only_the_calls_of_his_namespace() {
    let mirror = json!({"type": "RequestMirror", "requestMirror": {"backendRef": named("shadow")}});
    let rule = json!({"matches": [{}], "default": {"filters": [mirror], "backendRefs": [named("canary")]}});
    for (role, origin, trusts_producers, expected) in [
        ("producer", "zone", false, [true, false]),
        ("producer", "global", false, [false, false]),
        ("producer", "zone", true, [true, true]),
        ("system", "zone", false, [true, true]),
    ] {
        let mut world = World::with_settings(&[], ViewSettings { trusts_producers, ..ViewSettings::default() });
        for (n, name) in (1..).zip(["api", "shadow", "canary"]) {
            world.put(&in_namespace("shop", service(name, name, &format!("241.0.0.{n}"))));
        }
        let route = json!({"type": "MeshHTTPRoute", "name": "r",
            "labels": {"kuma.io/policy-role": role, "kuma.io/origin": origin},
            "spec": {"to": [{"targetRef": named("api"), "rules": [rule]}]}});
        world.put(&in_namespace("shop", route));
        let clients = ["shop", "other"];
        clients.iter().for_each(|client| _ = world.put(&in_namespace(client, dataplane(client, "10.0.0.1"))));
        for (client, mirrors) in clients.into_iter().zip(expected) {
            let config = world.config(client).unwrap();
            let listener = &config.get(ResourceType::Listener, "kri_msvc_m_east_shop_api_http").unwrap().resource;
            let has = |backend| String::from_utf8_lossy(&listener.body.bytes()).contains(backend);
            let found = [has("_canary_"), has("_shadow_"), config.faults.is_empty()];
            assert_eq!(found, [true, mirrors, mirrors], "{role} {origin} {client}");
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
        types.into_iter().flat_map(|ty| config.of(ty).iter().map(|entry| entry.version)).collect()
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
fn rules_of_a_namespace_do_not_multiply_by_matches_and_inbounds() {
    let client = |n| json!({"spiffeID": {"type": "Exact", "value": format!("spiffe://m.east.mesh.local/client-{n}")}});
    let clients = |count: u32| (0..count).map(client).collect::<Vec<_>>();
    let format = json!({"type": "Plain", "plain": "a".repeat(10_000)});
    let log = json!({"backends": [{"type": "File", "file": {"path": "/dev/null", "format": format}}]});
    for (kind, rule, inbounds, is_applied) in [
        ("MeshAccessLog", json!({"matches": clients(100), "default": log}), 1, true),
        ("MeshAccessLog", json!({"matches": clients(500), "default": log}), 1, false),
        ("MeshAccessLog", json!({"matches": clients(100), "default": log}), 5, false),
        ("MeshFaultInjection", json!({"matches": clients(100), "default": {"http": vec![json!({}); 100]}}), 1, false),
        ("MeshTrafficPermission", json!({"default": {"allow": clients(2000)}}), 2, true),
        ("MeshTrafficPermission", json!({"default": {"allow": clients(2000)}}), 50, false),
    ] {
        let mut web = dataplane("web", "10.0.0.1");
        web["spec"]["networking"]["inbound"] =
            (1..=inbounds).map(|port| json!({"port": port, "protocol": "http"})).collect();
        let labels = json!({"kuma.io/policy-role": "workload-owner", model::labels::NAMESPACE: "own"});
        web["labels"][model::labels::NAMESPACE] = json!("own");
        web["labels"]["k8s.kuma.io/service-account"] = json!("web");
        let policy = json!({"type": kind, "name": "large", "labels": labels, "spec": {"rules": [rule]}});
        let config = World::new(&[web, identity(), policy]).config("web").unwrap();
        let listeners = config.of(ResourceType::Listener).iter();
        let text: String =
            listeners.map(|listener| String::from_utf8_lossy(&listener.resource.body.bytes()).into_owned()).collect();
        let is_reported = config.faults.iter().any(|fault| fault.message.starts_with("spec.rules is not applied"));
        assert_eq!((text.contains("client-1"), is_reported), (is_applied, !is_applied), "{kind} {inbounds}");
    }
}

#[test]
fn loggers_do_not_multiply_by_the_matches_of_a_passthrough() {
    let domain = |n| json!({"type": "Domain", "value": format!("*.a{n}.test"), "protocol": "tls"});
    let file = json!({"type": "File", "file": {"path": format!("/{}", "a".repeat(100_000))}});
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"backends": [file]}}]);
    for (domains, is_logged) in [(10, true), (200, false)] {
        let matches: Vec<_> = (0..domains).map(domain).collect();
        let passthrough =
            json!({"type": "MeshPassthrough", "name": "p", "spec": {"default": {"appendMatch": matches}}});
        let log = json!({"type": "MeshAccessLog", "name": "log", "spec": {"to": to}});
        let config = World::new(&[dataplane("web", "10.0.0.1"), passthrough, log]).config("web").unwrap();
        let len: usize = config.of(ResourceType::Listener).iter().map(|listener| listener.resource.body.len()).sum();
        assert_eq!((len > 1_000_000, config.faults.is_empty()), (is_logged, is_logged), "{len}");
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
    let listener = to_json(&Listener::decode(&*listener.resource.body.bytes()).unwrap()).unwrap();
    let hcm = &listener["filterChains"][0]["filters"][0]["typedConfig"];
    let routes = hcm["routeConfig"]["virtualHosts"][0]["routes"].as_array().unwrap();
    for (path, expected) in [("/a", 2), ("/b", 100)] {
        let route = routes.iter().rfind(|route| route["match"]["path"] == path).unwrap();
        assert_eq!(route["route"]["retryPolicy"]["numRetries"], expected, "{path}");
    }
}

#[test]
fn other_namespaces_get_a_limited_number_of_ports() {
    let of = |namespace, n: u8| in_namespace(namespace, service(&format!("s{n}"), "app", &format!("241.0.0.{n}")));
    let mut documents =
        vec![of("large", 1), of("large", 2), of("large", 3), of("small", 4), of("small", 5), identity()];
    documents.extend((6..9).map(|n| of("", n)));
    documents.extend(["large", "small", "naming"].map(|name| in_namespace(name, dataplane(name, "10.0.0.1"))));
    let naming = &mut documents.last_mut().unwrap()["spec"]["networking"]["transparentProxying"];
    let labels = json!({model::labels::NAMESPACE: "large", "kuma.io/display-name": "s3"});
    naming["reachableBackends"] = json!({"refs": [{"kind": "MeshService", "labels": labels}]});
    documents.push(json!({"type": "Dataplane", "name": "ingress", "spec": {"networking": {"address": "10.0.0.9",
        "listeners": [{"type": "ZoneIngress", "address": "10.0.0.9", "port": 10001, "name": "ingress"}]}}}));
    let settings = ViewSettings { ports_of_namespace_max: 2.try_into().ok(), ..ViewSettings::default() };
    let mut world = World::with_settings(&documents, settings);
    let reached = |world: &mut World, proxy| -> String {
        let clusters = world.names(proxy, ResourceType::Cluster);
        ('1'..='8').filter(|n| clusters.iter().any(|name| name.ends_with(&format!("_s{n}_http")))).collect()
    };
    for (proxy, services) in [("large", "12345678"), ("small", "1245678"), ("ingress", "1245678"), ("naming", "3")] {
        assert_eq!(reached(&mut world, proxy), services, "{proxy}");
    }
    let faults = &world.config("small").unwrap().faults;
    assert!(faults.len() == 1 && &*faults[0].key.name == "s3", "{faults:?}");

    assert!(world.delete(&of("large", 1)).contains("small"));
    for proxy in ["small", "ingress"] {
        assert_eq!(reached(&mut world, proxy), "2345678");
        assert_eq!(world.config(proxy).unwrap().faults, []);
    }
}

#[test]
fn a_namespace_takes_limited_memory_in_the_proxies_of_others() {
    let pods = (0..100).map(|n| {
        let mut pod = dataplane(&format!("pod-{n}"), &format!("10.1.0.{n}"));
        pod["labels"]["app"] = json!("front");
        pod
    });
    let mut ports = service("ports", "ports", "241.0.0.9");
    ports["spec"]["ports"] = (1..=10).map(|port| json!({"port": port, "appProtocol": "http"})).collect();
    let backend = |port| json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "ports"}, "port": port});
    let rule = json!({"matches": [{}], "default": {"backendRefs": (1..=10).map(backend).collect::<Vec<_>>()}});
    let route = json!({"type": "MeshHTTPRoute", "name": "r", "labels": {"kuma.io/policy-role": "producer"},
        "spec": {"to": [{"targetRef": named("front"), "rules": [rule]}]}});
    for (case, added) in [("endpoints", pods.collect()), ("backends beyond the ports", vec![ports, route])] {
        let mut documents = vec![identity(), in_namespace("large", service("front", "front", "241.0.0.1"))];
        documents.push(in_namespace("small", service("other", "other", "241.0.0.2")));
        documents.extend(["large", "small"].map(|name| in_namespace(name, dataplane(name, "10.0.0.1"))));
        let settings = ViewSettings { ports_of_namespace_max: 2.try_into().ok(), ..ViewSettings::default() };
        let mut world = World::with_settings(&documents, settings);
        let reached = |world: &mut World| {
            ["small", "large"].map(|proxy| {
                assert_eq!(world.config(proxy), world.config_anew(proxy), "{case}");
                let listeners = world.names(proxy, ResourceType::Listener);
                ["_front_", "_other_"].map(|service| listeners.iter().any(|name| name.contains(service)))
            })
        };
        assert_eq!(reached(&mut world), [[true, true], [true, true]], "{case}");
        let added: Vec<_> = added.into_iter().map(|document| in_namespace("large", document)).collect();
        for document in &added {
            world.put(document);
            reached(&mut world);
        }
        assert_eq!(reached(&mut world), [[false, true], [true, true]], "{case}");
        assert!(world.config("small").unwrap().faults.iter().any(|fault| &*fault.key.name == "front"), "{case}");
        added.iter().for_each(|document| drop(world.delete(document)));
        assert_eq!(reached(&mut world), [[true, true], [true, true]], "{case}");
    }
}
