//! Tests of the endpoints and load balancers that callers of Kubernetes Services get.

use std::sync::Arc;

use model::labels::topology::{INTERNAL_TRAFFIC_POLICY, NODE_NAME, SESSION_AFFINITY, TOPOLOGY_ZONE};
use prost::Message;
use serde_json::{Value, json};

use crate::envoy::cluster::{Cluster, cluster::LbPolicy};
use crate::proxy_config::{EncodedResource, ResourceType};
use crate::test_mesh::{World, dataplane, service};

/// Each has a node of the same name, in the zone of its letter. The first three are the endpoints.
const PODS: [&str; 5] = ["a1", "a2", "b1", "a3", "c1"];

fn world() -> World {
    let pod = |(index, name): (usize, &str)| {
        let mut pod = dataplane(name, &format!("10.0.0.{index}"));
        pod["labels"][NODE_NAME] = name.into();
        pod["labels"][TOPOLOGY_ZONE] = name[..1].into();
        pod
    };
    World::new(&PODS.into_iter().enumerate().map(pod).collect::<Vec<_>>())
}

/// A service with a label, whose endpoints have these types of hints. The first endpoint has `state`.
fn web(label: &str, hints: &[&str], state: &str) -> Value {
    let pods = PODS[..3].iter().enumerate().map(|(index, name)| {
        let address = format!("10.0.0.{index}");
        let state = if index == 0 { state } else { "Ready" };
        let mut pod = json!({"name": name, "address": address, "ports": {"http": 8080}, "state": state, "node": name});
        for hint in hints {
            pod[*hint] = json!([if *hint == "forZones" { &name[..1] } else { *name }]);
        }
        pod
    });
    let mut web = service("web", "web", "241.0.0.1");
    web["labels"][model::labels::MANAGED_BY] = "k8s-controller".into();
    web["labels"][label] = "set".into();
    web["status"]["endpoints"]["pods"] = pods.collect();
    web
}

fn strategy(conf: &Value) -> Value {
    let spec = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]});
    json!({"type": "MeshLoadBalancingStrategy", "name": "all", "spec": spec})
}

fn resource(world: &mut World, caller: &str, ty: ResourceType) -> Arc<EncodedResource> {
    world.config(caller).unwrap().get(ty, "kri_msvc_m_east__web_http").unwrap().versioned().resource
}

/// For each caller, the indices of its endpoints.
fn endpoints(world: &mut World) -> [String; 5] {
    PODS.map(|caller| {
        let text = String::from_utf8_lossy(&resource(world, caller, ResourceType::Endpoint).body.bytes()).into_owned();
        ('0'..='2').filter(|index| text.contains(&format!("10.0.0.{index}"))).collect()
    })
}

#[test]
fn callers_get_the_endpoints_that_kube_proxy_would_use() {
    let mut world = world();
    for (service, expected) in [
        (web("app", &[], "Ready"), ["012"; 5]),
        (web("app", &["forZones"], "Ready"), ["01", "01", "2", "01", "012"]),
        (web("app", &["forZones", "forNodes"], "Ready"), ["0", "1", "2", "01", "012"]),
        (web("app", &["forZones", "forNodes"], "Terminating"), ["1", "1", "2", "1", "12"]),
        (web(INTERNAL_TRAFFIC_POLICY, &["forZones"], "Terminating"), ["0", "1", "2", "", ""]),
        (web(INTERNAL_TRAFFIC_POLICY, &[], "NotReady"), ["", "1", "2", "", ""]),
    ] {
        world.put(&service);
        assert_eq!(endpoints(&mut world), expected, "{service}");
    }
}

#[test]
fn endpoints_are_encoded_once_for_each_zone() {
    let mut world = world();
    world.put(&web("app", &["forZones"], "Ready"));
    endpoints(&mut world);
    let before = world.view.counters();
    world.put(&web("app", &["forZones"], "NotReady"));
    endpoints(&mut world);
    let cost = world.view.counters().since(before);
    assert_eq!((cost.encoded_endpoints, cost.generated_outbounds), (2, 0));
}

#[test]
fn a_policy_replaces_hints_but_neither_local_nor_affinity() {
    let mut world = world();
    world.put(&web(SESSION_AFFINITY, &["forZones"], "Ready"));
    world.put(&strategy(&json!({"loadBalancer": {"type": "LeastRequest"}})));
    assert_eq!(endpoints(&mut world)[0], "01");
    let cluster = Cluster::decode(&*resource(&mut world, "a1", ResourceType::Cluster).body.bytes()).unwrap();
    assert_eq!(cluster.lb_policy(), LbPolicy::Maglev);
    let [first, second] = ["a1", "c1"].map(|caller| resource(&mut world, caller, ResourceType::Listener));
    assert!(Arc::ptr_eq(&first, &second));
    let sent = world.config("c1").unwrap().get(ResourceType::Listener, &first.name).unwrap().bytes().into_owned();
    assert!(String::from_utf8_lossy(&sent).contains("10.0.0.4"), "each caller hashes its own address");
    world.put(&strategy(&json!({"localityAwareness": {"disabled": true}})));
    assert_eq!(endpoints(&mut world), ["012"; 5]);
    world.put(&web(INTERNAL_TRAFFIC_POLICY, &[], "Ready"));
    assert_eq!(endpoints(&mut world), ["0", "1", "2", "", ""]);
}
