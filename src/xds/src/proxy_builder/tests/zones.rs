//! Destinations of other zones.

use serde_json::{Value, json};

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
