//! The rules of all stores.

use std::cell::RefCell;

use anyhow::Result;
use postgres_store::PostgresStore;
use store::{Store, Txn};
use store_conformance::{far_behind, history, times};

use crate::fixture::{agree, migrated, open};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_passes_the_suite_and_other_replicas_see_the_same() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = migrated().await?;
    let follower: RefCell<Option<PostgresStore>> = RefCell::default();
    let empty = async || {
        if let Some(follower) = follower.take() {
            agree(&settings, &[&follower]).await.unwrap();
            follower
                .commit(follower.snapshot().iter().map(|it| it.key.clone()).fold(Txn::new(), Txn::delete))
                .await
                .unwrap();
            follower.close().await;
        }
        server.sql("DELETE FROM locks").await.unwrap();
        let leader = open(&settings).await.unwrap();
        follower.replace(Some(open(&settings).await.unwrap()));
        (leader, ())
    };
    store_conformance::check_mirror!(empty);
    times::times_are_those_of_transactions(&empty().await.0).await;
    times::times_of_a_copy_are_kept(&empty().await.0).await;
    far_behind::a_reader_too_far_behind_gets_a_snapshot_and_goes_on(&empty().await.0).await;
    assert_eq!(server.sql("SELECT count(*) FROM store_log").await?, "4096");
    Ok(())
}

#[test]
fn random_histories_agree_with_the_model() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = tokio::runtime::Runtime::new()?.block_on(migrated())?;
    history::agrees_with_the_model(4, || async {
        server
            .sql("UPDATE store_head SET lease_expires = NULL; DELETE FROM locks; DELETE FROM resources")
            .await
            .unwrap();
        (open(&settings).await.unwrap(), ())
    });
    Ok(())
}
