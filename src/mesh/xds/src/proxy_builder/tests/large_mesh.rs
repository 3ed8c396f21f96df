//! A proxy gets all of its configuration, however large that is and however little memory the proxy has.

use prost::Message as _;

use super::routes::{by, named, policy};
use super::*;
use crate::envoy::cluster::Cluster;
use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::test_mesh::in_namespace;

const API: &str = "kri_msvc_m_east_shop_api_http";

/// These resources, the service `api` in the namespace `shop`, and a sidecar `web` with 512 MiB in another one.
fn world(documents: impl IntoIterator<Item = Value>) -> World {
    let mut identity = identity();
    identity["spec"]["spiffeID"] = json!({"path": "/all"});
    let web = in_namespace("own", dataplane("web", "10.0.0.1"));
    let base = [identity, web, in_namespace("shop", service("api", "api", "241.0.0.1"))];
    let mut world = World::new(&base.into_iter().chain(documents).collect::<Vec<_>>());
    world.set_memory("web", 512 << 20);
    assert_eq!(world.config("web").unwrap().unapplied, []);
    world
}

fn instances(count: usize) -> impl Iterator<Item = Value> {
    (0..count).map(|n| {
        let mut pod = in_namespace("shop", dataplane("api", &format!("10.1.{}.{}", n / 256, n % 256)));
        pod["name"] = json!(format!("api-{n}"));
        pod
    })
}

fn services(count: usize) -> impl Iterator<Item = Value> {
    (0..count).map(|n| {
        let name = format!("s{n}");
        in_namespace("shop", service(&name, &name, &format!("241.1.{}.{}", n / 256, n % 256)))
    })
}

fn body(world: &mut World, ty: ResourceType, name: &str) -> Vec<u8> {
    world.config("web").unwrap().get(ty, name).unwrap().bytes().into_owned()
}

fn occurrences(body: &[u8], text: &str) -> usize {
    String::from_utf8_lossy(body).matches(text).count()
}

#[test]
fn sidecars_and_ingresses_get_all_ports_of_a_large_namespace() {
    let listeners = json!([{"type": "ZoneIngress", "address": "10.0.0.9", "port": 10001}]);
    let ingress = json!({"type": "Dataplane", "name": "ingress",
        "spec": {"networking": {"address": "10.0.0.9", "listeners": listeners}}});
    let mut world = world(services(1500).chain([ingress]));
    for (proxy, ty) in
        [("web", ResourceType::Listener), ("web", ResourceType::Cluster), ("ingress", ResourceType::Cluster)]
    {
        assert_eq!(world.names(proxy, ty).iter().filter(|name| name.contains("_shop_s")).count(), 1500, "{proxy}");
    }
}

#[test]
fn all_300_instances_of_a_service_are_health_checked() {
    for author in [("system", ""), ("producer", "shop")] {
        let check = policy("MeshHealthCheck", "p", &named("MeshService", "api"), &json!({"http": {"path": "/"}}));
        let mut world = world(instances(300).chain([by(author, check)]));
        let cluster = Cluster::decode(&*body(&mut world, ResourceType::Cluster, API)).unwrap();
        assert_eq!(cluster.health_checks.len(), 1, "{author:?}");
        assert!(cluster.ignore_health_on_host_removal, "a removed endpoint gets no calls");
        let endpoints = ClusterLoadAssignment::decode(&*body(&mut world, ResourceType::Endpoint, API)).unwrap();
        assert_eq!(endpoints.endpoints[0].lb_endpoints.len(), 300);
        assert!(!crate::json::to_json(&endpoints).unwrap().to_string().contains("disableActiveHealthCheck"));
    }
}

#[test]
fn a_permission_allows_thousands_of_clients_on_many_inbounds() {
    let client = |n| json!({"spiffeID": {"type": "Exact", "value": format!("spiffe://m.east.mesh.local/client-{n}")}});
    let rule = json!({"default": {"allow": (0..5000).map(client).collect::<Value>()}});
    let permission = json!({"type": "MeshTrafficPermission", "name": "p", "spec": {"rules": [rule]}});
    let mut web = in_namespace("own", dataplane("web", "10.0.0.1"));
    web["spec"]["networking"]["inbound"] = (1..=16).map(|port| json!({"port": port, "protocol": "http"})).collect();
    let mut world = world([web, by(("workload-owner", "own"), permission)]);
    assert_eq!(occurrences(&body(&mut world, ResourceType::Listener, "self_inbound_dp_16"), "/client-"), 5000);
}

#[test]
fn clients_get_all_routes_and_limits_of_a_producer() {
    let api = named("MeshService", "api");
    let matches: Value =
        (0..1100).map(|n| json!({"path": {"type": "RegularExpression", "value": format!(".*/item-{n}/.*")}})).collect();
    let to = json!([{"targetRef": api, "rules": [{"matches": matches, "default": {}}]}]);
    let route = json!({"type": "MeshHTTPRoute", "name": "r", "spec": {"to": to}});
    let breaker = policy("MeshCircuitBreaker", "p", &api, &json!({"connectionLimits": {"maxConnections": 2000}}));
    let mut world = world([route, breaker].map(|policy| by(("producer", "shop"), policy)));
    assert_eq!(occurrences(&body(&mut world, ResourceType::Listener, API), "/item-"), 1100);
    let cluster = Cluster::decode(&*body(&mut world, ResourceType::Cluster, API)).unwrap();
    assert_eq!(cluster.circuit_breakers.unwrap().thresholds[0].max_connections.unwrap().value, 2000);
}

#[test]
fn a_multi_zone_service_keeps_all_members() {
    let member = |n| json!({"name": format!("s{n}"), "mesh": "m", "zone": "east", "namespace": "shop"});
    let all = json!({"type": "MeshMultiZoneService", "name": "all",
        "spec": {"selector": {"meshService": {}}, "ports": [{"port": 80, "name": "http", "appProtocol": "http"}]},
        "status": {"vips": [{"ip": "242.0.0.1"}], "meshServices": (0..300).map(member).collect::<Value>()}});
    let view = world(services(300).chain([all])).view;
    let port = view.port(&view.destinations().last().unwrap().kri).unwrap();
    assert_eq!(port.port.spiffe_ids.as_ref().unwrap().len(), 300);
}

#[test]
fn direct_access_reaches_all_instances() {
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["transparentProxying"]["directAccessServices"] = json!(["*"]);
    let names = world(instances(1500).chain([web])).names("web", ResourceType::Listener);
    assert_eq!(names.iter().filter(|name| name.starts_with("direct_access_")).count(), 1500);
}

/// A real sidecar needed 237 MiB for this mesh with access logs and traces.
#[test]
fn the_memory_estimate_is_close_to_a_measurement_and_only_warns() {
    let pods = instances(2).map(|mut pod| {
        (0..10).for_each(|n| pod["labels"][format!("app.kubernetes.io/label-{n}")] = json!("some-value"));
        pod
    });
    let services = services(1500).map(|mut service| {
        service["spec"]["selector"]["dataplaneLabels"]["matchLabels"]["app"] = json!("api");
        service
    });
    let mut world = world(pods.chain(services));
    let config = world.config("web").unwrap();
    assert!((215..260).contains(&(config.estimated_memory(2) >> 20)), "{}", config.estimated_memory(2) >> 20);
    assert_eq!(config.memory_warning(&world.inputs("web").metadata), None);
    assert_eq!(config.memory_warning(&Default::default()), None, "its memory is unknown");

    world.set_memory("web", 256 << 20);
    assert!(config.memory_warning(&world.inputs("web").metadata).unwrap().contains("MeshScope"));
    assert!(world.config("web").unwrap() == config);

    world.set_memory("web", 384 << 20);
    assert_eq!(config.memory_warning(&world.inputs("web").metadata), None);
    world.put(&policy("MeshHealthCheck", "p", &json!({"kind": "Mesh"}), &json!({"http": {"path": "/"}})));
    assert!(world.config("web").unwrap().memory_warning(&world.inputs("web").metadata).is_some());
}
