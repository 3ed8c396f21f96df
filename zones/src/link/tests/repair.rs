//! Tests of the conditions under which all copies are sent again.

use store::State;

use super::*;

#[tokio::test]
async fn a_restart_keeps_positions_valid_but_one_without_a_fingerprint_is_not() {
    let mut world = World::new().await;
    write(&world.global, MESH, "", "default", &[], json!({})).await;
    world.to_zone().await;
    let state = world.global.snapshot();
    let restarted = State::restore(state.revision(), state.iter().map(|resource| (**resource).clone()));
    world.global = Arc::new(MemoryStore::with_state(restarted));
    assert_eq!(world.to_zone().await, Sent::default());

    // A stored position can lack the fingerprint.
    let position: Position = serde_json::from_value(json!({"store": "id", "revision": state.revision().0})).unwrap();
    assert!(!position.leads_to(&state));
}

#[tokio::test(start_paused = true)]
async fn refused_resources_cause_one_resync_and_hide_no_damage() {
    let zone: Arc<dyn Store> = Arc::new(SmallTransactions(MemoryStore::new()));
    let global = World::new().await.global;
    // The zone rejects more resources than fit into the list of rejections.
    for name in (0..120).map(|n| format!("bad-{n}")).chain(["good".to_owned()]) {
        write(&global, MESH, "", &name, &[], json!({})).await;
    }
    let mut inbox = Inbox::new(Arc::clone(&zone), Sender::Global { term: 1 });
    let mut outbox = Outbox::new(Arc::clone(&global), "id".to_owned(), Receiver::Zone(ZonePeer::new("east")), None);
    drain(&mut outbox, &mut inbox).await;
    let mut next_interval = async || {
        tokio::time::sleep(DIGEST_INTERVAL).await;
        drain(&mut outbox, &mut inbox).await.resources
    };
    assert_eq!([next_interval().await, next_interval().await], [121, 0]);
    write(&global, MESH, "", "new", &[], json!({})).await;
    assert_eq!(next_interval().await, 1);
    zone.commit(Txn::new().delete(Key::global(MESH, "good"))).await.unwrap();
    assert_eq!([next_interval().await, next_interval().await], [122, 0]);
    assert_eq!(names(&zone, MESH), ["good", "new"]);
}

#[tokio::test]
async fn what_a_zone_adds_to_a_copy_is_no_difference_but_another_spec_is() {
    let world = World::new().await;
    write(&world.global, MESH_EXTERNAL_SERVICE, "default", "bank", &[], external("a")).await;
    world.to_zone().await;
    let mut copy = Resource::clone(world.zone.snapshot().list_kind(MESH_EXTERNAL_SERVICE).next().unwrap());
    copy.meta.labels.insert(model::labels::MESH.to_owned(), "default".to_owned());
    let status = Spec::from_typed(json!({"vip": {"ip": "242.0.0.1"}})).unwrap();
    for (spec, resent) in [(copy.spec.clone(), 0), (Spec::from_typed(external("b")).unwrap(), 1)] {
        let put = Txn::new().put(copy.key.clone(), copy.meta.labels.clone(), spec);
        world.zone.commit(put.put_status(copy.key.clone(), status.clone())).await.unwrap();
        assert_eq!(world.to_zone().await.resources, resent);
        assert_eq!(world.zone.snapshot().get(&copy.key).unwrap().spec, copy.spec);
    }
}
