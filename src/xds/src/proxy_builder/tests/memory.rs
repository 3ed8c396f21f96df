//! Other namespaces and zones take limited memory in every kind of proxy.

use model::labels::{ORIGIN, ZONE};
use prost::Message as _;
use serde_json::{Value, json};

use crate::ResourceType;
use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::envoy::listener::Listener;
use crate::names::passthrough_outbound;
use crate::test_mesh::{World, dataplane, identity, in_namespace, service};
use crate::view::ViewSettings;

const PROXIES: [&str; 3] = ["sidecar", "patched", "ingress"];

/// The [`PROXIES`], in the namespace `own`. Another namespace may take 4 MiB of each.
fn world() -> World {
    let listeners = json!([{"type": "ZoneIngress", "address": "10.0.0.9", "port": 10001}]);
    let ingress = json!({"type": "Dataplane", "name": "ingress",
        "spec": {"networking": {"address": "10.0.0.9", "listeners": listeners}}});
    let patch = json!({"type": "MeshProxyPatch", "name": "whole", "spec": {
        "targetRef": {"kind": "Dataplane", "labels": {"app": "patched"}},
        "default": {"appendModifications": [{"cluster": {"operation": "Add", "value": "name: added"}}]}}});
    let mut identity = identity();
    identity["spec"]["spiffeID"] = json!({"path": "/all"});
    let proxies = [dataplane("sidecar", "10.0.0.1"), dataplane("patched", "10.0.0.2"), ingress];
    let documents: Vec<_> =
        proxies.into_iter().map(|proxy| in_namespace("own", proxy)).chain([identity, patch]).collect();
    let settings = ViewSettings { ports_of_namespace_max: 16.try_into().ok(), ..ViewSettings::default() };
    let mut world = World::with_settings(&documents, settings);
    assert!(world.names("patched", ResourceType::Cluster).contains(&"added".to_owned()));
    world
}

/// A service with the name of its namespace, and its Pods.
fn add_pods(world: &mut World, namespace: &str, network: u8, count: u16) {
    world.put(&in_namespace(namespace, service(namespace, namespace, &format!("241.0.0.{network}"))));
    for n in 0..count {
        let mut pod = dataplane(&format!("{namespace}-{n}"), &format!("10.{network}.{}.{}", n / 256, n % 256));
        pod["labels"]["app"] = json!(namespace);
        world.put(&in_namespace(namespace, pod));
    }
}

/// The number of endpoints in each cluster whose name has this part.
fn endpoints(world: &mut World, proxy: &str, part: &str) -> Vec<usize> {
    let config = world.config(proxy).unwrap();
    assert_eq!(config, world.config_anew(proxy).unwrap(), "{proxy}");
    let sets = config.of(ResourceType::Endpoint).iter().filter(|set| set.resource.name.contains(part));
    let sets = sets.map(|set| ClusterLoadAssignment::decode(&*set.resource.body.bytes()).unwrap());
    sets.map(|set| set.endpoints.iter().map(|locality| locality.lb_endpoints.len()).sum()).collect()
}

fn services_in_faults(world: &mut World, proxy: &str) -> Vec<String> {
    world.config(proxy).unwrap().faults.iter().map(|fault| fault.key.name.to_string()).collect()
}

fn multi_zone_service(zone: &str, members: &[(&str, &str)]) -> Value {
    let member =
        |(namespace, name): &(&str, &str)| json!({"name": name, "mesh": "m", "zone": zone, "namespace": namespace});
    json!({"type": "MeshMultiZoneService", "name": "all",
        "spec": {"selector": {"meshService": {}}, "ports": [{"port": 80, "name": "http", "appProtocol": "http"}]},
        "status": {"vips": [{"ip": "242.0.0.1"}], "meshServices": members.iter().map(member).collect::<Vec<_>>()}})
}

#[test]
fn endpoints_of_a_namespace_are_limited_on_every_way_into_a_proxy() {
    let mut world = world();
    add_pods(&mut world, "small", 1, 2);
    world.put(&multi_zone_service("east", &[("large", "large"), ("small", "small")]));
    for (pods, of_large, of_all) in [(3, vec![3], 5), (400, vec![], 2)] {
        add_pods(&mut world, "large", 2, pods);
        for proxy in PROXIES {
            let found = ["_small_", "_large_", "_all_"].map(|service| endpoints(&mut world, proxy, service));
            assert_eq!(found, [vec![2], of_large.clone(), vec![of_all]], "{proxy}");
            assert_eq!(services_in_faults(&mut world, proxy) == ["large"], of_large.is_empty(), "{proxy}");
        }
    }
    assert_eq!(endpoints(&mut world, "large-0", "_all_"), [402], "its own proxies get all");
}

#[test]
fn a_backend_takes_no_memory_from_the_namespace_that_leads_to_it() {
    let mut world = world();
    add_pods(&mut world, "small", 1, 2);
    add_pods(&mut world, "large", 2, 400);
    let named = |name| in_namespace(name, json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}}));
    let rule = json!({"matches": [{}], "default": {"backendRefs": [named("small"), named("large")]}});
    let to = json!([{"targetRef": named("small"), "rules": [rule]}]);
    world.put(&json!({"type": "MeshHTTPRoute", "name": "r", "spec": {"to": to}}));
    for proxy in ["sidecar", "patched"] {
        assert_eq!(["_small_", "_large_"].map(|service| endpoints(&mut world, proxy, service)), [[2], [0]], "{proxy}");
        assert_eq!(services_in_faults(&mut world, proxy), ["large"]);
    }

    // A backend that fits keeps its endpoints, although a later service of its namespace does not.
    world.put(&in_namespace("large", service("large", "few", "241.0.0.2")));
    world.put(&in_namespace("large", dataplane("few", "10.3.0.1")));
    world.put(&in_namespace("large", service("later", "large", "241.0.0.3")));
    assert_eq!(endpoints(&mut world, "sidecar", "_large_"), [1]);
    assert_eq!(services_in_faults(&mut world, "sidecar"), ["later"]);
}

#[test]
fn namespaces_together_take_a_part_of_the_memory_and_the_largest_give_way() {
    let mut world = world();
    PROXIES.into_iter().for_each(|proxy| world.set_memory(proxy, 10 << 20));
    for (network, (namespace, pods)) in (1..).zip([("own", 400), ("small", 2), ("a", 150), ("b", 140), ("c", 160)]) {
        add_pods(&mut world, namespace, network, pods);
        // Proxies with much memory come first, so that the others find their outbounds in the cache.
        ["small-0"].into_iter().chain(PROXIES).for_each(|proxy| drop(world.config(proxy)));
    }
    for proxy in PROXIES {
        assert_eq!(endpoints(&mut world, proxy, "_msvc_"), [140, 400, 2], "{proxy}");
        assert_eq!(services_in_faults(&mut world, proxy), ["a", "c"]);
        world.set_memory(proxy, 64 << 20);
        assert_eq!(endpoints(&mut world, proxy, "_msvc_"), [150, 140, 160, 400, 2], "{proxy}");
    }
}

#[test]
fn a_zone_gets_no_more_memory_by_inventing_namespaces() {
    for has_namespaces in [false, true] {
        let mut world = world();
        world.set_memory("sidecar", 10 << 20);
        add_pods(&mut world, "local", 1, 50);
        for n in 0..100 {
            let mut copy = service(&format!("s{n}"), "far", &format!("241.1.0.{n}"));
            copy["labels"] = json!({"kuma.io/zone": "west", "kuma.io/origin": "global"});
            world.put(&if has_namespaces { in_namespace(&format!("n{n}"), copy) } else { copy });
        }
        assert_eq!(endpoints(&mut world, "sidecar", "_local_"), [50]);
        assert!((10..30).contains(&endpoints(&mut world, "sidecar", "_west_").len()));
        assert_eq!(endpoints(&mut world, "patched", "_west_").len(), 100, "its memory is not known");
    }
}

#[test]
fn a_zone_takes_nothing_from_many_small_namespaces() {
    let mut world = world();
    world.set_memory("sidecar", 10 << 20);
    (1..=16).for_each(|n| add_pods(&mut world, &format!("local{n}"), n, 1));
    for n in 0..100 {
        let mut copy = service(&format!("s{n}"), "far", &format!("241.1.0.{n}"));
        copy["labels"] = json!({"kuma.io/zone": "west", "kuma.io/origin": "global"});
        world.put(&copy);
    }
    assert_eq!(endpoints(&mut world, "sidecar", "_local").len(), 16);
}

fn for_all(kind: &str, mut item: Value) -> Value {
    item["targetRef"] = json!({"kind": "MeshService", "labels": {"kuma.io/zone": "east"}});
    json!({"type": kind, "name": "p", "spec": {"to": [item]}})
}

/// The figures are what a port with two endpoints adds at least to the memory of Envoy 1.40 with four workers, in KiB.
#[test]
fn what_envoy_builds_at_run_time_counts() {
    let ring = json!({"default": {"loadBalancer": {"type": "RingHash", "ringHash": {"minRingSize": 16_384}}}});
    let redirect = json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}});
    for (policy, in_envoy) in [
        (for_all("MeshLoadBalancingStrategy", ring), 800),
        (for_all("MeshHTTPRoute", json!({"rules": [{"matches": [{}], "default": {"filters": [redirect]}}]})), 475),
        (for_all("MeshHealthCheck", json!({"default": {"http": {"path": "/"}}})), 160),
    ] {
        let mut world = world();
        (1..=16).for_each(|n| add_pods(&mut world, &format!("n{n}"), n, 2));
        let size =
            |world: &mut World| world.config("sidecar").unwrap().iter().map(|e| e.resource.envoy_bytes).sum::<usize>();
        let before = size(&mut world);
        world.put(&policy);
        assert!(size(&mut world) >= before + 16 * (in_envoy << 10), "{policy}");
        world.set_memory("sidecar", 10 << 20);
        assert!(endpoints(&mut world, "sidecar", "_msvc_").len() <= 4096 / (in_envoy + 200), "{policy}");
    }
}

#[test]
fn an_owner_has_few_endpoints_checked_and_keeps_its_services() {
    let unchecked = |world: &mut World, proxy: &str, part: &str| {
        let config = world.config(proxy).unwrap();
        assert_eq!(config, world.config_anew(proxy).unwrap(), "{proxy}");
        let set = config.of(ResourceType::Endpoint).iter().find(|set| set.resource.name.contains(part)).unwrap();
        let set = crate::json::to_json(&ClusterLoadAssignment::decode(&*set.resource.body.bytes()).unwrap()).unwrap();
        set.to_string().matches("disableActiveHealthCheck").count()
    };
    let mut world = world();
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"http": {"path": "/"}}}]);
    world.put(&json!({"type": "MeshHealthCheck", "name": "p", "spec": {"to": to}}));
    world.put(&multi_zone_service("east", &[("large", "large"), ("small", "small")]));
    let locality = json!({"localZone": {"affinityTags": [{"key": "app"}]}});
    world.put(&for_all("MeshLoadBalancingStrategy", json!({"default": {"localityAwareness": locality}})));
    for (network, (namespace, pods)) in (1..).zip([("own", 12), ("small", 4), ("large", 12)]) {
        add_pods(&mut world, namespace, network, pods);
    }
    for proxy in ["sidecar", "patched"] {
        for (memory, faults) in [(50 << 20, 1), (140 << 20, 0)] {
            world.set_memory(proxy, memory);
            let counts = ["_own_", "_small_", "_large_", "_all_"].map(|service| unchecked(&mut world, proxy, service));
            assert_eq!(counts, [0, 0, 12 * faults, 12 * faults], "{proxy}");
            assert_eq!(services_in_faults(&mut world, proxy), ["large"].repeat(faults));
        }
    }

    world.set_memory("sidecar", 50 << 20);
    for (network, name, count) in [(4, "few", 8), (5, "many", 12), (6, "some", 8)] {
        world.put(&service(name, name, &format!("241.0.0.{network}")));
        for n in 0..count {
            let mut machine = dataplane(&format!("{name}-{n}"), &format!("10.{network}.0.{n}"));
            machine["labels"]["app"] = json!(name);
            world.put(&machine);
        }
    }
    let counts = ["_few_", "_many_", "_some_"].map(|service| unchecked(&mut world, "sidecar", service));
    assert_eq!(counts, [0, 12, 0], "without namespaces, each service has the limit");
}

#[test]
fn namespaces_share_a_limited_number_of_listeners_for_direct_access() {
    let mut world = world();
    let mut direct = dataplane("direct", "10.0.0.3");
    direct["spec"]["networking"]["transparentProxying"]["directAccessServices"] = json!(["*"]);
    world.put(&direct);
    world.set_memory("direct", 12 << 20);
    add_pods(&mut world, "large", 1, 100);
    add_pods(&mut world, "small", 2, 5);
    let names = world.names("direct", ResourceType::Listener);
    let count = |network| names.iter().filter(|name| name.starts_with(&format!("direct_access_10.{network}."))).count();
    assert_eq!([0, 1, 2].map(count), [2, 25, 5]);
    assert_eq!(services_in_faults(&mut world, "direct"), ["direct"]);
}

#[test]
fn little_is_generated_beyond_what_fits_into_a_proxy() {
    let mut world = world();
    world.set_memory("sidecar", 10 << 20);
    for n in 0..250 {
        let mut copy = service(&format!("s{n}"), "far", &format!("241.1.0.{n}"));
        copy["labels"] = json!({"kuma.io/zone": "west", "kuma.io/origin": "global"});
        world.put(&in_namespace(&format!("n{}", n % 16), copy));
    }
    world.config("sidecar");
    assert!(world.view.counters().generated_outbounds < 80, "{:?}", world.view.counters());
}

#[test]
fn a_removed_endpoint_is_not_kept_for_its_health() {
    let settings = ViewSettings::default();
    let check = for_all("MeshHealthCheck", json!({"default": {"http": {"path": "/"}}}));
    let mut world =
        World::with_settings(&[dataplane("web", "10.0.0.1"), service("db", "db", "241.0.0.1"), check], settings);
    let config = world.config("web").unwrap();
    let cluster = config.of(ResourceType::Cluster).iter().find(|e| e.resource.name.contains("_db_")).unwrap();
    assert!(
        crate::envoy::cluster::Cluster::decode(&*cluster.resource.body.bytes()).unwrap().ignore_health_on_host_removal
    );
}

#[test]
fn a_listener_that_is_too_large_to_replace_is_left_out() {
    let settings = ViewSettings { ports_of_namespace_max: 1024.try_into().ok(), ..ViewSettings::default() };
    let mut world = World::with_settings(&[dataplane("web", "10.0.0.1")], settings);
    add_pods(&mut world, "large", 1, 1);
    let regex = |n| json!({"path": {"type": "RegularExpression", "value": format!("/{n}({}){{7}}", "ab".repeat(64))}});
    for (count, faults) in [(10, 0), (40, 1)] {
        let matches: Vec<_> = (0..count).map(regex).collect();
        world.put(&for_all("MeshHTTPRoute", json!({"rules": [{"matches": matches, "default": {}}]})));
        assert_eq!(services_in_faults(&mut world, "web"), ["large"].repeat(faults));
    }
}

#[test]
fn routes_of_a_producer_with_many_growing_expressions_are_left_out() {
    let mut world = world();
    add_pods(&mut world, "shop", 1, 1);
    let target = json!({"kind": "MeshService", "labels": {model::labels::DISPLAY_NAME: "shop"}});
    for (role, text, faults) in [("producer", "/a.{20}", 0), ("producer", ".*a.{20}", 1), ("system", ".*a.{20}", 0)] {
        let matches = vec![json!({"path": {"type": "RegularExpression", "value": text}}); 10];
        let route = json!({"type": "MeshHTTPRoute", "name": "r", "labels": {"kuma.io/policy-role": role},
            "spec": {"to": [{"targetRef": target, "rules": [{"matches": matches, "default": {}}]}]}});
        world.put(&in_namespace("shop", route));
        assert_eq!(services_in_faults(&mut world, "sidecar"), ["r"].repeat(faults), "{role} {text}");
        assert_eq!(endpoints(&mut world, "sidecar", "_shop_"), [1], "the service stays");
    }
}

/// Adds a MeshMultiZoneService. Each member has a namespace, a name, and so many short SPIFFE IDs. Returns the names of those
/// whose IDs callers accept.
fn accepted_members(world: &mut World, zone: &str, members: &[(&str, &str, usize)]) -> String {
    for (namespace, name, count) in members {
        let id = |n| json!({"type": "SpiffeID", "value": format!("spiffe://m/{name}/{n:03}")});
        let mut member = in_namespace(namespace, service(name, namespace, ""));
        member["spec"]["identities"] = (0..*count).map(id).collect();
        member["labels"][ZONE] = json!(zone);
        member["labels"][ORIGIN] = json!(if zone == "east" { "zone" } else { "global" });
        world.put(&member);
    }
    let names: Vec<_> = members.iter().map(|(namespace, name, _)| (*namespace, *name)).collect();
    world.put(&multi_zone_service(zone, &names));
    let service = world.view.destinations().last().unwrap();
    let ids = world.view.port(&service.kri).unwrap().port.spiffe_ids.as_ref().unwrap();
    let is_accepted = |name: &&str| ids.iter().any(|id| id.starts_with(&format!("spiffe://m/{name}/")));
    names.into_iter().map(|(_, name)| name).filter(is_accepted).collect()
}

#[test]
fn identities_of_a_namespace_do_not_multiply_by_its_members() {
    let members = [("large", "a", 200), ("large", "b", 200), ("large", "c", 1), ("small", "d", 200)];
    assert_eq!(accepted_members(&mut world(), "west", &members), "acd");
    let unlimited = ViewSettings { ports_of_namespace_max: None, ..ViewSettings::default() };
    assert_eq!(accepted_members(&mut World::with_settings(&[], unlimited), "east", &members), "abcd");

    let mut world = world();
    add_pods(&mut world, "large", 2, 1);
    assert_eq!(accepted_members(&mut world, "east", &members), "acd");
    let service = world.view.destinations().last().unwrap();
    assert_eq!(world.view.port(&service.kri).unwrap().endpoints.endpoints.len(), 2, "of a and c");
    for proxy in PROXIES {
        assert!(services_in_faults(&mut world, proxy).contains(&"all".to_owned()), "{proxy}");
    }
}

#[test]
fn identities_of_another_zone_do_not_multiply_by_its_namespaces() {
    let members = [("a", 100), ("b", 90), ("c", 90), ("d", 90), ("e", 90), ("f", 1)].map(|(n, count)| (n, n, count));
    assert_eq!(accepted_members(&mut world(), "west", &members), "bcdef");
    assert_eq!(accepted_members(&mut world(), "east", &members), "abcdef");
}

/// The addresses that the passthrough closes.
fn closed(world: &mut World, proxy: &str) -> Vec<String> {
    let config = world.config(proxy).unwrap();
    assert_eq!(config, world.config_anew(proxy).unwrap(), "{proxy}");
    let passthrough = &config.get(ResourceType::Listener, &passthrough_outbound(4)).unwrap().resource;
    let chains = Listener::decode(&*passthrough.body.bytes()).unwrap().filter_chains.into_iter();
    let matches = chains.filter(|chain| chain.filters.is_empty()).filter_map(|chain| chain.filter_chain_match);
    matches.flat_map(|matched| matched.prefix_ranges).map(|range| range.address_prefix).collect()
}

#[test]
fn a_service_that_is_left_out_is_not_called_in_plain_text() {
    for proxy in ["sidecar", "patched"] {
        let mut world = world();
        add_pods(&mut world, "small", 1, 2);
        add_pods(&mut world, "medium", 2, 100);
        assert!(closed(&mut world, proxy).is_empty());

        add_pods(&mut world, "large", 3, 400);
        let mut many_ports = in_namespace("ports", service("ports", "ports", "241.0.0.4"));
        many_ports["spec"]["ports"] = (1..=17).map(|port| json!({"port": port})).collect();
        world.put(&many_ports);
        world.set_memory(proxy, 2 << 20);
        assert_eq!(closed(&mut world, proxy), ["241.0.0.2", "241.0.0.3", "241.0.0.4"], "{proxy}");

        many_ports["status"]["tls"]["status"] = json!("NotReady");
        world.put(&many_ports);
        assert_eq!(closed(&mut world, proxy), ["241.0.0.2", "241.0.0.3"], "its calls never had TLS");
    }
}
