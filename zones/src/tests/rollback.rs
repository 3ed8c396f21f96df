//! Tests of stores that are rolled back, or lose copies, while the zone is disconnected.

use model::registry::{MESH, MESH_SERVICE};
use serde_json::json;
use store::MemoryStore;
use wire::zone_link::zone_link_client::ZoneLinkClient;
use wire::zone_link::{Position, ZoneHello, ZoneMessage, global_message, zone_message};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn both_sides_get_lost_copies_back_when_they_connect() {
    let mut stores: [Arc<dyn Store>; 2] = [Arc::new(MemoryStore::new()), Arc::new(MemoryStore::new())];
    write(&stores[0], MESH, "", "default", json!({})).await;
    write(&stores[1], MESH_SERVICE, "default", "api", json!({})).await;
    for _ in 0..2 {
        let [global, zone] = &stores;
        let address = serve(global, &ConnectedZones::default(), Protocol::Link, ZoneAuthentication::None).await;
        connect("east", zone, &address, None);
        until(zone, "the mesh comes", |state| state.count(MESH) == 1).await;
        until(global, "the service comes", |state| state.count(MESH_SERVICE) == 1).await;
        stores = [(global, MESH_SERVICE), (zone, MESH)].map(|(store, lost)| -> Arc<dyn Store> {
            let mut state = State::clone(&store.snapshot());
            let txn = state.list_kind(lost).fold(Txn::new(), |txn, copy| txn.delete(copy.key.clone()));
            state.apply(&txn, clock::now(), 1).unwrap();
            Arc::new(MemoryStore::with_state(state))
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_is_told_that_its_position_is_of_another_history() {
    let global: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let context = context(&["global-1"], &global, &ConnectedZones::default(), ZoneAuthentication::None);
    let channel = tonic::transport::Endpoint::new(listen(&context, Protocol::Link).await.replace("grpc", "http"));
    let mut client = ZoneLinkClient::new(channel.unwrap().connect_lazy());
    let store = format!("{} false ", crate::link::store_id(&*global).await.unwrap());
    let revision = global.snapshot().revision().0;
    let own = global.snapshot().fingerprint().0;
    for (zone, fingerprint, resumes) in [("same", Some(own), true), ("other", Some(!own), false), ("old", None, false)]
    {
        let received = Some(Position { store: store.clone(), revision, fingerprint });
        let message = Some(zone_message::Message::Hello(ZoneHello { received, ..ZoneHello::default() }));
        let mut request = tonic::Request::new(futures::stream::iter([ZoneMessage { message }]));
        request.metadata_mut().insert("client-id", zone.parse().unwrap());
        let first = client.exchange(request).await.unwrap().into_inner().message().await.unwrap().unwrap();
        let Some(global_message::Message::Hello(hello)) = first.message else { panic!("expected a hello") };
        assert_eq!(hello.store == store, resumes, "{zone}");
    }
}
