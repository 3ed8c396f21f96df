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

#[test]
fn a_zone_without_a_serving_instance_is_the_last_resort_of_a_caller() {
    let offline = json!({"Offline": "2020-01-01T00:00:00Z"});
    let here = "10.0.1.1";
    let there = "10.9.0.1";
    for (presence, state_there, stays_in_zone, expected) in [
        (&json!("Serving"), "Available", false, vec![here, there]),
        (&json!("Serving"), "Unavailable", false, vec![here, there]),
        (&json!("Pending"), "Available", false, vec![there, here]),
        (&offline, "Available", false, vec![there, here]),
        (&offline, "Available", true, vec![here]),
        (&offline, "Unavailable", false, vec![here, there]),
    ] {
        let mut instance = dataplane("db", here);
        let mut remote = service_of("west", "db");
        remote["spec"]["state"] = json!(state_there);
        let members = ["east", "west"].map(|zone| json!({"name": "db", "mesh": "m", "zone": zone}));
        let all = json!({"type": "MeshMultiZoneService", "name": "all",
            "spec": {"selector": {"meshService": {}}, "ports": [{"port": 80, "name": "http", "appProtocol": "http"}]},
            "status": {"vips": [{"ip": "242.0.0.1"}], "meshServices": members}});
        let address = json!({"type": "MeshZoneAddress", "name": "west", "labels": remote["labels"],
            "spec": {"address": there, "port": 10001}});
        let web = dataplane("web", "10.0.0.1");
        let local = service("db", "db", "241.0.0.1");
        let mut world = World::new(&[web, instance.clone(), local, remote, all, address, identity(), trust("ca")]);
        if stays_in_zone {
            let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"localityAwareness": {"localZone": {}}}}]);
            world.put(&json!({"type": "MeshLoadBalancingStrategy", "name": "local", "spec": {"to": to}}));
        }
        instance["status"] = json!({"presence": presence});
        world.put(&instance);
        let config = crate::inspect::to_json(&world.config("web").unwrap()).unwrap();
        let sent = config[ResourceType::Endpoint.type_url()]["kri_mzsvc_m___all_http"]["endpoints"].clone();
        let mut groups = sent.as_array().unwrap().clone();
        groups.sort_by_key(|group| group["priority"].as_u64());
        let sent = Vec::from_iter(
            groups.iter().map(|it| &it["lbEndpoints"][0]["endpoint"]["address"]["socketAddress"]["address"]).cloned(),
        );
        assert_eq!(sent, expected, "{presence} {state_there} {stays_in_zone}");
    }
}

#[test]
fn a_multi_zone_port_without_a_name_leads_to_the_named_port_with_its_number() {
    let all = json!({"type": "MeshMultiZoneService", "name": "all",
        "spec": {"selector": {"meshService": {}}, "ports": [{"port": 80, "appProtocol": "http"}]},
        "status": {"vips": [{"ip": "242.0.0.1"}], "meshServices": [{"name": "db", "mesh": "m", "zone": "east"}]}});
    let web = dataplane("web", "10.0.0.1");
    let db = dataplane("db", "10.0.1.1");
    let mut world = World::new(&[web, db, service("db", "db", "241.0.0.1"), all]);
    let config = crate::inspect::to_json(&world.config("web").unwrap()).unwrap();
    assert!(config[ResourceType::Endpoint.type_url()]["kri_mzsvc_m___all_80"].to_string().contains("10.0.1.1"));
}
