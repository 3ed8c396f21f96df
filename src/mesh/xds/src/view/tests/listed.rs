//! Services whose endpoints Kubernetes lists.

use serde_json::{Value, json};

use crate::test_mesh::{World, dataplane, resource, service};

/// The service `backend` with these states of the Pods `backend` and `db`. Its selector matches only the first.
pub(super) fn listing(states: [&str; 2]) -> Value {
    let port = &dataplane("db", "")["spec"]["networking"]["inbound"][0]["port"];
    let pod = |name, address, state| json!({"name": name, "address": address, "state": state, "ports": {"http": port}});
    let mut listing = service("backend", "backend", "241.0.0.1");
    listing["labels"][model::labels::MANAGED_BY] = json!("k8s-controller");
    listing["status"]["endpoints"]["pods"] =
        json!([pod("backend", "10.0.1.1", states[0]), pod("db", "10.0.2.1", states[1])]);
    listing
}

#[test]
fn the_list_decides_who_gets_calls_and_changes_only_endpoints() {
    let mut unready = dataplane("db", "10.0.2.1");
    unready["spec"]["networking"]["inbound"][0]["state"] = json!("NotReady");
    let mut world = World::new(&[dataplane("backend", "10.0.1.1"), unready, listing(["Ready"; 2])]);
    let called = |world: &mut World, service: &Value| {
        world.put(service);
        let port = &world.view.endpoints_of(&resource(service).key).unwrap().ports[0];
        assert_eq!(port.local, port.endpoints, "zone ingresses agree");
        port.endpoints.endpoints.iter().map(|it| &*it.address).collect::<Vec<_>>().join(" ")
    };
    let ports = world.view.ports_version();
    for (states, expected) in [
        (["Ready", "Ready"], "10.0.1.1 10.0.2.1"),
        (["Terminating", "Ready"], "10.0.2.1"),
        (["Ready", "Joining"], "10.0.1.1"),
        (["Terminating", "NotReady"], "10.0.1.1"),
        (["NotReady", "NotReady"], ""),
    ] {
        assert_eq!(called(&mut world, &listing(states)), expected, "{states:?}");
    }
    assert!(world.view.ports_version() == ports);

    let of_db = listing(["NotReady", "Ready"]);
    for (case, pointer, value, expected) in [
        ("before an upgrade", "/status/endpoints", Value::Null, "10.0.1.1"),
        ("too many Pods", "/status/endpoints", json!({"partial": true}), "10.0.1.1"),
        ("written by a user", "/labels/kuma.io~1managed-by", json!("me"), "10.0.1.1"),
        ("the Dataplane of a former Pod", "/status/endpoints/pods/1/address", json!("10.0.2.2"), ""),
    ] {
        let mut service = of_db.clone();
        *service.pointer_mut(pointer).unwrap() = value;
        assert_eq!(called(&mut world, &service), expected, "{case}");
    }
}
