//! What every store must do.

use kubernetes_store::KubernetesStore;

use crate::cluster::Fixture;

async fn open_empty(fixture: &Fixture) -> (KubernetesStore, ()) {
    fixture.clean().await;
    (fixture.open("test").await, ())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rules_of_every_store_hold() {
    let Some(fixture) = Fixture::start().await else { return };
    let open = || open_empty(&fixture);
    store_conformance::check_mirror!(open);
}

#[test]
fn random_histories_agree_with_the_model() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let Some(fixture) = runtime.block_on(Fixture::start()) else { return };
    store_conformance::history::agrees_with_the_model(6, || open_empty(&fixture));
}
