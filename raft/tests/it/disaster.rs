//! Backup, restore, and recovery from the last replica.

use std::fs;
use std::process::Command;

use model::Labels;
use raft::{OpenError, RaftSettings, RaftStore};
use store::Store;
use store_conformance::fixture::{commit, config, number, number_in, put, secret, stored};

use crate::fixture::{Group, alone, applied, listening, open};

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_restores_everything_into_a_new_group() {
    let (store, dir) = open().await;
    for n in 0..20 {
        commit(&store, put(config(&n.to_string()), number(n)).put(secret("m", "s"), Labels::new(), number(n))).await;
    }
    let file = dir.path().join("all.backup");
    let saved = store.backup(&file).await.unwrap();
    commit(&store, put(config("later"), number(1))).await;
    let bytes = fs::read(&file).unwrap();
    assert!(!bytes.windows(13).any(|w| w == br#"{"data":"0019"#), "secrets are sealed");
    let place = tempfile::tempdir().unwrap();
    let settings = alone(place.path());
    let restore = async |settings: &RaftSettings| raft::restore(settings, &file, |_, _| store::Txn::new()).await;
    let keyless = tempfile::tempdir().unwrap();
    let named = RaftSettings { key_file: Some(keyless.path().join("typo")), ..alone(keyless.path()) };
    assert!(restore(&named).await.unwrap_err().to_string().contains("is missing"));
    assert_eq!(restore(&alone(keyless.path())).await.unwrap().losses.unwrap().missing, [secret("m", "s")]);
    assert_eq!(RaftStore::open(alone(keyless.path())).await.unwrap().snapshot().len(), 20);
    fs::copy(keyless.path().join("cluster.keys"), place.path().join("cluster.keys")).unwrap();
    let wrong = restore(&settings).await.unwrap_err().to_string();
    assert!(wrong.contains("does not decrypt the backup") && wrong.contains("move it away"), "{wrong}");
    fs::copy(dir.path().join("cluster.keys"), place.path().join("cluster.keys")).unwrap();
    let revision = restore(&settings).await.unwrap().revision;
    assert!(revision > store.snapshot().revision(), "no revision is used twice");
    let restored = RaftStore::open(settings.clone()).await.unwrap();
    assert_eq!(restored.snapshot().len(), 21);
    assert_eq!(number_in(&stored(&restored, &secret("m", "s")).spec), 19);
    assert!(restored.snapshot().get(&config("later")).is_none());
    assert_eq!(stored(&restored, &config("7")).meta, {
        let mut meta = stored(&store, &config("7")).meta.clone();
        meta.version = stored(&restored, &config("7")).meta.version;
        meta
    });
    let written = commit(&restored, put(config("new"), number(1))).await.revision;
    let second = tempfile::tempdir().unwrap();
    fs::copy(dir.path().join("cluster.keys"), second.path().join("cluster.keys")).unwrap();
    assert!(saved < written && written < restore(&alone(second.path())).await.unwrap().revision);
    restored.shutdown().await;
    drop(restored);
    let error = restore(&settings).await.unwrap_err();
    assert!(matches!(error, OpenError::Settings(_)), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_replica_of_a_group_recovers_and_others_join() {
    let mut group = Group::with_replicas(3).await;
    for n in 0..20 {
        commit(&group.replicas[1].0, put(config(&n.to_string()), number(n))).await;
    }
    let (survivor, dir) = group.replicas.remove(1);
    for (store, _) in &group.replicas {
        store.shutdown().await;
    }
    survivor.shutdown().await;
    let id = survivor.status().id;
    drop(survivor);
    let revision = raft::recover_alone(&listening(dir.path())).await.unwrap();
    assert_eq!(revision.0, 20);
    let survivor = RaftStore::open(listening(dir.path())).await.unwrap();
    assert_eq!(survivor.status().id, id);
    assert_eq!(survivor.snapshot().len(), 20);
    commit(&survivor, put(config("after"), number(1))).await;
    let mut group = Group::founded_by(survivor, dir, listening);
    group.join().await;
    commit(&group.replicas[1].0, put(config("joined"), number(1))).await;
    assert_eq!(group.replicas[1].0.snapshot().len(), 22);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_without_a_replica_has_nothing_to_recover() {
    let dir = tempfile::tempdir().unwrap();
    let error = raft::recover_alone(&RaftSettings::new(dir.path())).await.unwrap_err();
    assert!(matches!(error, OpenError::Settings(_)), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_disk_is_rolled_back_catches_up_under_the_same_leader() {
    let mut group = Group::with_replicas(3).await;
    let (follower, dir) = group.replicas.remove(2);
    let snapshot = tempfile::tempdir().unwrap();
    let leader = group.leader().await;
    let listen = follower.address().parse().ok();
    follower.shutdown().await;
    drop(follower);
    assert!(Command::new("cp").arg("-aT").args([dir.path(), snapshot.path()]).status().unwrap().success());
    for disk in [dir, snapshot] {
        let follower = RaftStore::open(RaftSettings { listen, ..listening(disk.path()) }).await.unwrap();
        // Also without a new write.
        applied(&follower, leader.snapshot().revision()).await;
        for n in 0..20 {
            applied(&follower, commit(leader, put(config("a"), number(n))).await.revision).await;
        }
        assert_eq!(follower.snapshot().fingerprint(), leader.snapshot().fingerprint());
        follower.shutdown().await;
    }
}
