//! Tests for the case that the resources of a kind do not all fit into the first KDS response.

use super::*;

fn lengths(stream: &Exchange, kind: Kind) -> Vec<usize> {
    stream.responses.iter().filter(|sent| sent.kind == kind.name).map(|sent| sent.resources).collect()
}

/// A MeshService spec that is so large that only two such services fit into one message.
fn large() -> Value {
    json!({"ports": (1..=100).map(|port| json!({"port": port, "name": format!("p{port:039}")})).collect::<Vec<_>>()})
}

#[tokio::test]
async fn large_resources_of_one_owner_do_not_end_the_exchange() {
    let world = World::new().await;
    for (name, owner) in [("a", "large"), ("b", "large"), ("c", "large"), ("z", "small")] {
        write(&world.global, MESH_SERVICE, "default", name, &[(ORIGIN, "zone"), (ZONE_LABEL, owner)], large()).await;
        write(&world.zone, MESH_SERVICE, "default", name, &[(model::labels::NAMESPACE, owner)], large()).await;
    }
    let global = Receiver::Global(ZoneIdentity::new("east"));
    let zone = Receiver::Zone(ZonePeer::new("east"));
    for (from, receiver) in [(&world.zone, global), (&world.global, zone)] {
        let request = DeltaDiscoveryRequest { type_url: MESH_SERVICE.name.to_owned(), ..Default::default() };
        let first = Publisher::new("cp", receiver, from.snapshot(), LEN_MAX).request(request).unwrap().1.remove(0);
        let initial = |sent: &bytes::Bytes| codec::decode(MESH_SERVICE, sent).unwrap().id.name.remove(0);
        assert_eq!(first.resources.iter().map(initial).collect::<String>(), "az");
        assert!(first.encoded_len() <= LEN_MAX);
    }
    assert_eq!(lengths(&world.to_zone().await, MESH_SERVICE), [2, 2]);
    assert_eq!(names(&world.zone, MESH_SERVICE).len(), 8);
}

#[tokio::test]
async fn a_zone_never_lacks_a_policy_of_the_global_control_plane() {
    let world = World::new().await;
    for name in 0..200 {
        write(&world.global, MESH_TIMEOUT, "default", &format!("t{name}"), &[], timeout("1s")).await;
    }
    assert_eq!(lengths(&world.to_zone().await, MESH_TIMEOUT), [200]);
}
