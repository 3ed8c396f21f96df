//! Which destinations get listeners and DNS names.

use serde_json::{Value, json};

use crate::bootstrap::ProxyMetadata;
use crate::proxy_builder::{ProxyCache, ProxyInputs, generate};
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, identity, service};
use crate::view::ViewSettings;

fn outbounds(world: &mut World, proxy: &str, ty: ResourceType) -> Vec<String> {
    world.names(proxy, ty).iter().filter_map(|name| name.strip_prefix("kri_msvc_m_")).map(str::to_owned).collect()
}

/// A headless service of the Pod `db`.
fn headless(name: &str) -> Value {
    let mut headless = service(name, "db", "10.0.0.1");
    headless["labels"][model::labels::IS_HEADLESS_SERVICE] = json!("true");
    headless["spec"]["selector"] = json!({"dataplaneRef": {"name": "db"}});
    headless
}

#[test]
fn names_of_headless_services_resolve_without_a_listener() {
    let mut world =
        World::new(&[dataplane("db", "10.0.0.1"), dataplane("web", "10.0.0.2"), headless("a"), headless("b")]);
    for (proxy, count) in [("db", 0), ("web", 1)] {
        assert_eq!(outbounds(&mut world, proxy, ResourceType::Listener).len(), count);
        let config = world.config(proxy).unwrap();
        let listeners = config.resources(ResourceType::Listener).iter();
        let text: String = listeners.map(|listener| String::from_utf8_lossy(&listener.bytes()).into_owned()).collect();
        assert!(text.contains("a.svc.mesh.local") && text.contains("b.svc.mesh.local"), "{proxy}");
    }
}

#[test]
fn a_dual_stack_pod_has_an_outbound_for_each_address() {
    let mut both = headless("db");
    both["status"]["vips"] = json!([{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]);
    let mut world = World::new(&[dataplane("db", "10.0.0.1"), dataplane("web", "10.0.0.2"), both]);
    assert_eq!(outbounds(&mut world, "web", ResourceType::Listener), ["east__db_http", "east__db_http_fd00::1"]);
    assert_eq!(outbounds(&mut world, "web", ResourceType::Cluster), ["east__db_http"]);
    assert!(outbounds(&mut world, "db", ResourceType::Listener).is_empty());
}

#[test]
fn an_outbound_that_a_later_one_hides_is_a_fault() {
    let to_db = |port| json!({"port": port, "backendRef": {"kind": "MeshService", "name": "db", "port": 80}});
    let mut web = dataplane("web", "10.0.0.2");
    web["spec"]["networking"] = json!({"address": "10.0.0.2", "outbound": [to_db(1000), to_db(1001)]});
    let config = World::new(&[web, service("db", "db", "241.0.0.1")]).config("web").unwrap();
    let unapplied: Vec<_> = config.unapplied.iter().map(|problem| problem.message.as_str()).collect();
    assert_eq!(
        unapplied,
        ["networking.outbound with port 1000 is not used: a later outbound leads to kri_msvc_m_east__db_http too"]
    );
}

#[test]
fn calls_do_not_go_to_another_zone_when_their_service_is_gone() {
    let backend = |name| json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}, "port": 80});
    let route = |kind, mut rule: Value| {
        if kind == "MeshHTTPRoute" {
            rule["matches"] = json!([{"method": "GET"}]);
        }
        let front = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "front"}});
        Some(json!({"type": kind, "name": "route", "spec": {"to": [{"targetRef": front, "rules": [rule]}]}}))
    };
    let to_pay = json!({"default": {"backendRefs": [backend("pay")]}});
    let mirror = json!({"type": "RequestMirror", "requestMirror": {"backendRef": backend("pay")}});
    for (called, route, blamed) in [
        ("pay", None, "web"),
        ("front", route("MeshTCPRoute", to_pay.clone()), "route"),
        ("front", route("MeshHTTPRoute", to_pay), "route"),
        ("front", route("MeshHTTPRoute", json!({"default": {"filters": [mirror]}})), "route"),
    ] {
        let mut web = dataplane("web", "10.0.0.2");
        web["spec"]["networking"] =
            json!({"address": "10.0.0.2", "outbound": [{"port": 1, "backendRef": backend(called)}]});
        let pay = service("pay", "pay", "241.0.0.1");
        let mut of_west = service("of-west", "pay", "241.0.0.2");
        of_west["labels"] = json!({"kuma.io/display-name": "pay", "kuma.io/zone": "west", "kuma.io/origin": "global"});
        let all = [web, pay.clone(), of_west, service("front", "front", "241.0.0.3")];
        let mut world = World::new(&all.into_iter().chain(route).collect::<Vec<_>>());
        assert!(outbounds(&mut world, "web", ResourceType::Cluster).concat().contains("east__pay"));
        assert_eq!(world.config("web").unwrap().unapplied, []);

        world.delete(&pay);
        assert!(!outbounds(&mut world, "web", ResourceType::Cluster).concat().contains("pay"));
        let config = world.config("web").unwrap();
        assert_eq!(config.unapplied.iter().map(|problem| &*problem.key.name).collect::<Vec<_>>(), [blamed]);
    }
}

#[test]
fn redirects_of_a_listener_share_one_script() {
    let redirect = json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}});
    let rule = json!({"matches": [{"method": "GET"}, {"method": "PUT"}], "default": {"filters": [redirect]}});
    let pay = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "pay"}});
    let route =
        json!({"type": "MeshHTTPRoute", "name": "route", "spec": {"to": [{"targetRef": pay, "rules": [rule]}]}});
    let config =
        World::new(&[dataplane("web", "10.0.0.2"), service("pay", "pay", "241.0.0.1"), route]).config("web").unwrap();
    let listener = config.get(ResourceType::Listener, "kri_msvc_m_east__pay_http").unwrap();
    assert_eq!(String::from_utf8_lossy(&listener.bytes()).matches("envoy_on_response").count(), 1);
}

#[test]
fn an_envoy_that_lets_requests_be_smuggled_upgrades_only_to_websocket() {
    let world = World::new(&[dataplane("web", "10.0.0.2"), service("pay", "pay", "241.0.0.1")]);
    // They share the caches of one view.
    for (version, generic) in [("1.39.1", 2), ("1.39.0", 0), ("1.100.0-dev", 2), ("1.9.9", 0), ("odd", 0)] {
        let metadata = ProxyMetadata::parse(&json!({"version": {"envoy": {"version": version}}})).unwrap();
        let config =
            generate(&world.view, &ProxyInputs::new("web", metadata.into()), &mut ProxyCache::default()).unwrap();
        let listeners = config.resources(ResourceType::Listener).iter();
        let text: String = listeners.map(|listener| String::from_utf8_lossy(&listener.bytes()).into_owned()).collect();
        assert_eq!(["websocket", "spdy/3.1"].map(|name| text.matches(name).count()), [2, generic], "{version}");
    }
}

#[test]
fn a_new_service_is_not_called_in_plain_text() {
    for (tls, is_encrypted) in [(json!({}), true), (json!({"status": "NotReady"}), false)] {
        let mut pay = service("pay", "pay", "241.0.0.1");
        pay["status"]["tls"] = tls;
        let config =
            World::new(&[dataplane("web", "10.0.0.2"), pay, crate::test_mesh::identity()]).config("web").unwrap();
        let cluster = &config.resources(ResourceType::Cluster).get("kri_msvc_m_east__pay_http").unwrap().resource;
        assert_eq!(String::from_utf8_lossy(&cluster.body.bytes()).contains("UpstreamTlsContext"), is_encrypted);
    }
}

#[test]
fn no_endpoint_is_an_outbound_of_the_proxy_itself() {
    let caller = |name, address, port| {
        let mut caller = dataplane(name, "10.0.0.1");
        let backend = json!({"kind": "MeshService", "name": "api", "port": 80});
        caller["spec"]["networking"] =
            json!({"address": "10.0.0.1", "outbound": [{"address": address, "port": port, "backendRef": backend}]});
        caller
    };
    let patch = json!({"type": "MeshProxyPatch", "name": "whole", "spec": {"default": {"appendModifications": [
        {"cluster": {"operation": "Remove", "match": {"name": "none"}}}]}}});
    for (listener, endpoint, is_loop) in [
        ("127.0.0.1", "127.0.0.1", true),
        ("127.0.0.1", "::ffff:127.0.0.1", true),
        ("127.0.0.1", "0.0.0.0", true),
        ("0.0.0.0", "127.0.0.9", true),
        ("10.0.0.1", "10.0.0.1", true),
        ("0.0.0.0", "10.0.0.1", true),
        ("0.0.0.0", "10.0.0.2", false),
        ("127.0.0.1", "127.0.0.9", false),
    ] {
        let callers = [caller("same", listener, 8080), caller("other", listener, 8081)];
        let others = [dataplane("api", endpoint), service("api", "api", "241.0.0.1")];
        // Otherwise no loopback address would be used at all.
        let settings = ViewSettings { allows_local_endpoints: true, ..ViewSettings::default() };
        let mut world = World::with_settings(&[&callers[..], &others].concat(), settings);
        for _ in ["in parts", "as a whole"] {
            let has_endpoint = |proxy| {
                let config = world.config(proxy).unwrap();
                let sets = config.resources(ResourceType::Endpoint);
                sets.iter().any(|set| String::from_utf8_lossy(&set.bytes()).contains(endpoint))
            };
            assert_eq!(["other", "same"].map(has_endpoint), [true, !is_loop], "{listener} {endpoint}");
            world.put(&patch);
        }
    }
}

#[test]
fn no_caller_connects_to_what_only_its_machine_reaches() {
    let patch = json!({"type": "MeshProxyPatch", "name": "whole", "spec": {"default": {"appendModifications": [
        {"cluster": {"operation": "Remove", "match": {"name": "none"}}}]}}});
    // The results are for a caller at 10.0.0.1, and for one on loopback.
    for (endpoint, has_identity, tls, allows_local_endpoints, expected) in [
        ("10.0.0.2", false, "NotReady", false, [true, true]),
        ("127.0.0.9", false, "NotReady", false, [false, true]),
        ("127.0.0.9", false, "Ready", false, [false, true]),
        ("127.0.0.9", true, "NotReady", false, [false, true]),
        ("127.0.0.9", true, "Ready", false, [false, true]),
        ("241.0.0.7", true, "Ready", false, [false, false]),
        ("127.1.0.7", true, "Ready", false, [false, false]),
        ("127.0.0.9", false, "NotReady", true, [true, true]),
        ("169.254.169.254", false, "NotReady", false, [false, false]),
    ] {
        let mut api = service("api", "api", "241.0.0.1");
        api["status"]["tls"]["status"] = json!(tls);
        let mut documents =
            vec![dataplane("far", "10.0.0.1"), dataplane("near", "127.0.0.1"), dataplane("api", endpoint), api];
        documents.extend(has_identity.then(identity));
        let virtual_ranges = ["241.0.0.0/8", "127.1.0.0/16"].map(|range| range.parse().unwrap()).into();
        let settings = ViewSettings { allows_local_endpoints, virtual_ranges, ..ViewSettings::default() };
        let mut world = World::with_settings(&documents, settings);
        for _ in ["in parts", "as a whole"] {
            let has_endpoint = |proxy| {
                let config = world.config(proxy).unwrap();
                let mut sets = config.resources(ResourceType::Endpoint).iter();
                let has = sets.any(|set| String::from_utf8_lossy(&set.bytes()).contains(endpoint));
                assert_ne!(
                    config.unapplied.iter().any(|problem| &*problem.key.name == "api"),
                    has,
                    "{proxy} {endpoint}"
                );
                has
            };
            assert_eq!(["far", "near"].map(has_endpoint), expected, "{endpoint} {has_identity} {tls}");
            world.put(&patch);
        }
    }
}

#[test]
fn a_proxy_without_an_identity_has_no_endpoints_in_other_zones() {
    let of_west = json!({"kuma.io/origin": "global", "kuma.io/zone": "west"});
    let mut remote = service("api", "api", "241.0.0.1");
    remote["labels"] = of_west.clone();
    let spec = json!({"address": "10.9.0.7", "port": 8080});
    let ingress = json!({"type": "MeshZoneAddress", "name": "west", "labels": of_west, "spec": spec});
    let mut of_web = identity();
    of_web["spec"]["selector"] = json!({"dataplane": {"matchLabels": {"app": "web"}}});
    let patch = json!({"type": "MeshProxyPatch", "name": "whole", "spec": {"default": {"appendModifications": [
        {"cluster": {"operation": "Remove", "match": {"name": "none"}}}]}}});
    let mut world =
        World::new(&[dataplane("web", "10.0.0.1"), dataplane("plain", "10.0.0.2"), remote, ingress, of_web]);
    for _ in ["in parts", "as a whole"] {
        let has_endpoint = |proxy| {
            let config = world.config(proxy).unwrap();
            let sets = config.resources(ResourceType::Endpoint);
            sets.iter().any(|set| String::from_utf8_lossy(&set.bytes()).contains("10.9.0.7"))
        };
        assert_eq!(["web", "plain"].map(has_endpoint), [true, false]);
        let refuses_them = |proxy| {
            let config = world.config(proxy).unwrap();
            let mut clusters = config.resources(ResourceType::Cluster).iter();
            clusters.any(|cluster| String::from_utf8_lossy(&cluster.bytes()).contains("other_zones"))
        };
        assert_eq!(["web", "plain"].map(refuses_them), [false, true]);
        world.put(&patch);
    }
    let spec = json!({"address": "127.0.0.7", "port": 8080});
    world.put(&json!({"type": "MeshZoneAddress", "name": "west", "labels": of_west, "spec": spec}));
    let config = world.config("web").unwrap();
    let mut sets = config.resources(ResourceType::Endpoint).iter();
    assert!(!sets.any(|set| String::from_utf8_lossy(&set.bytes()).contains("127.0.0.7")));
    assert_eq!(config.unapplied.iter().filter(|item| !item.reason.is_warning()).count(), 1);
}
