//! Zone ingresses publish their addresses.

use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::registry::{DATAPLANE, MESH_ZONE_ADDRESS};
use serde_json::json;

use super::{ControllerSettings, World};

#[tokio::test]
async fn only_ready_ingresses_that_advertise_an_address_are_published() {
    let world = World::new(ControllerSettings::default());
    let ingress = |name, port: Option<i32>, state| {
        let advertised = port.map(|port| json!({"address": "east.example", "port": port}));
        let listener =
            json!({"type": "ZoneIngress", "address": "10.0.0.1", "port": 1, "state": state, "advertised": advertised});
        let spec = json!({"networking": {"address": "10.0.0.1", "listeners": [listener]}});
        world.put(DATAPLANE, "default", name, &[("kuma.io/listener-zoneingress", "enabled")], spec);
    };
    let names_when_a_has = async |port| {
        ingress("a", Some(port), "Ready");
        world.until(MESH_ZONE_ADDRESS, "a-listener-0", |r| r.spec::<MeshZoneAddress>().unwrap().port == port).await;
        store::Store::snapshot(&*world.store)
            .list_kind(MESH_ZONE_ADDRESS)
            .map(|r| r.key.name.to_string())
            .collect::<Vec<_>>()
    };
    let spec = json!({"address": "10.0.0.9", "port": 9});
    world.put(MESH_ZONE_ADDRESS, "default", "manual", &[], spec.clone());
    let synced = [("kuma.io/origin", "global"), ("kuma.io/managed-by", "zone-address-generator")];
    world.put(MESH_ZONE_ADDRESS, "default", "west", &synced, spec);
    ingress("b", Some(2), "Ready");
    ingress("c", Some(3), "Ready");
    ingress("d", None, "Ready");
    assert_eq!(names_when_a_has(1).await, ["a-listener-0", "b-listener-0", "c-listener-0", "manual", "west"]);
    ingress("b", Some(2), "NotReady");
    world.delete(DATAPLANE, "c");
    assert_eq!(names_when_a_has(443).await, ["a-listener-0", "manual", "west"]);
}
