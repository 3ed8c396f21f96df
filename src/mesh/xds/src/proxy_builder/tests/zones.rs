//! Destinations of other zones.

use prost::Message;
use serde_json::{Value, json};

use crate::envoy::{cluster::Cluster, listener::Listener};
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, identity, service, trust};

/// The copy of a service of another zone.
fn service_of(zone: &str, name: &str) -> Value {
    let mut copy = service(&format!("{name}-{zone}"), name, "241.0.9.9");
    copy["labels"] = json!({"kuma.io/display-name": name, "kuma.io/zone": zone, "kuma.io/origin": "global"});
    copy
}

fn client(to: &Value) -> Value {
    let mut client = dataplane("client", "10.0.0.1");
    let outbound = json!([{"port": 10001, "backendRef": to}]);
    client["spec"]["networking"] = json!({"address": "10.0.0.1", "outbound": outbound});
    client
}

#[test]
fn an_outbound_to_a_name_leads_to_the_own_zone_only() {
    let by_name = client(&json!({"kind": "MeshService", "name": "backend", "port": 80}));
    let remote = service_of("central", "backend");
    let local = service("backend", "backend", "241.0.0.1");
    let mut world = World::new(&[by_name, remote, identity(), trust("ca")]);
    let leads_to = |world: &mut World, service: &str| {
        world.names("client", ResourceType::Cluster).iter().any(|name| name.contains(service))
    };
    assert!(!leads_to(&mut world, "kri_msvc_m_central__backend_http"));
    world.put(&local);
    assert!(leads_to(&mut world, "kri_msvc_m_east__backend_http"));
    assert!(!leads_to(&mut world, "kri_msvc_m_central__backend_http"));
}

#[test]
fn a_zone_ingress_passes_on_only_the_tls_of_the_mesh() {
    let listeners = json!([{"type": "ZoneIngress", "address": "10.9.0.1", "port": 8080}]);
    let ingress = json!({"type": "Dataplane", "name": "a", "spec": {"networking": {"address": "10.9.0.1", "listeners": listeners}}});
    let config = World::new(&[ingress, service("web", "web", "241.0.0.1"), identity()]).config("a").unwrap();
    let body = |ty, name: &str| config.get(ty, name).unwrap().bytes();
    let listener = Listener::decode(&*body(ResourceType::Listener, &crate::names::zone_ingress("8080"))).unwrap();
    assert_eq!(listener.filter_chains[0].filter_chain_match.as_ref().unwrap().application_protocols, ["kuma"]);
    let cluster = Cluster::decode(&*body(ResourceType::Cluster, "kri_msvc_m_east__web_http")).unwrap();
    assert!(cluster.circuit_breakers.unwrap().thresholds[0].max_connections.unwrap().value > 100_000);
}
