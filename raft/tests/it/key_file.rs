//! A key file outside the data directory, which may be read-only like a credential of systemd.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use raft::{OpenError, RaftSettings, RaftStore};
use store::{Store, Txn};
use store_conformance::fixture::{commit, number, put, secret};

use crate::fixture::{Group, alone, listening, open};

/// A key file that not even root can replace: its path is in `/proc`.
struct Credential(File);

impl Credential {
    /// Each key is its ID, and a letter that stands for its bytes.
    fn new(active: u32, keys: &[(u32, &str)]) -> Self {
        let mut file = tempfile::tempfile().unwrap();
        writeln!(file, "active {active}").unwrap();
        for (id, letter) in keys {
            writeln!(file, "{id} {}A=", letter.repeat(42)).unwrap();
        }
        Self(file)
    }

    fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }

    fn add_to(&self, settings: RaftSettings) -> RaftSettings {
        RaftSettings { key_file: Some(self.path()), ..settings }
    }
}

fn read_tree(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let read =
        |path: PathBuf| if path.is_dir() { read_tree(&path) } else { [(path.clone(), fs::read(path).unwrap())].into() };
    dir.read_dir().unwrap().flat_map(|entry| read(entry.unwrap().path())).collect()
}

/// Starts a replica, writes a Secret, and stops the replica. Returns the number of its resources.
async fn write_secret(settings: RaftSettings, name: &str) -> usize {
    let store = RaftStore::open(settings).await.unwrap();
    commit(&store, put(secret("m", name), number(1))).await;
    store.shutdown().await;
    store.snapshot().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_or_wrong_key_stops_the_start_and_changes_no_byte() {
    let right = Credential::new(1, &[(1, "B")]);
    let written = tempfile::tempdir().unwrap();
    write_secret(right.add_to(alone(written.path())), "s").await;
    let imported = tempfile::tempdir().unwrap();
    raft::import(right.add_to(alone(imported.path())), Some(store::State::new())).await.unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let wrong = Credential::new(1, &[(1, "C")]);
    let later = Credential::new(2, &[(2, "B")]);
    let damaged = Credential::new(1, &[]);
    for dir in [written.path(), imported.path()] {
        let before = read_tree(dir);
        for (key_file, expected) in [
            (None, "cluster.keys (store.raft.keyFile) is missing"),
            (Some(elsewhere.path().join("keys")), "keys (store.raft.keyFile) is missing"),
            (Some(elsewhere.path().to_owned()), "cannot be read"),
            (Some(wrong.path()), "has another key 1"),
            (Some(later.path()), "lacks the key 1"),
            (Some(damaged.path()), "is damaged"),
        ] {
            let settings = RaftSettings { key_file, ..listening(dir) };
            let recovery = raft::recover_alone(&settings).await.unwrap_err();
            for error in [recovery, RaftStore::open(settings).await.unwrap_err()] {
                assert!(error.to_string().contains(expected), "{error}");
            }
            assert!(read_tree(dir) == before, "{expected}: the directory has changed");
        }
    }
    assert!(read_tree(elsewhere.path()).is_empty(), "no key is generated for existing data");
    assert_eq!(write_secret(right.add_to(alone(written.path())), "t").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_key_does_not_lock_the_right_one_out_of_a_directory_of_an_earlier_release() {
    let right = Credential::new(1, &[(1, "B")]);
    let dir = tempfile::tempdir().unwrap();
    write_secret(right.add_to(alone(dir.path())), "s").await;
    fs::remove_file(dir.path().join("key-check")).unwrap();
    let wrong = Credential::new(1, &[(1, "C")]);
    let error = RaftStore::open(wrong.add_to(alone(dir.path()))).await.unwrap_err();
    assert!(matches!(error, OpenError::KeyUnusable { .. }), "{error}");
    assert_eq!(write_secret(right.add_to(alone(dir.path())), "t").await, 2);
    assert!(dir.path().join("key-check").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_runs_with_a_read_only_key_file() {
    let key = Credential::new(1, &[(1, "B")]);
    let first = tempfile::tempdir().unwrap();
    let group =
        Group::founded_by(RaftStore::open(key.add_to(listening(first.path()))).await.unwrap(), first, listening);
    let leader = group.leader().await;
    commit(leader, put(secret("m", "s"), number(1))).await;

    let second = tempfile::tempdir().unwrap();
    let joining = RaftSettings { join: Some(group.invitation()), ..listening(second.path()) };
    let wrong = Credential::new(1, &[(1, "C")]);
    let error = RaftStore::open(wrong.add_to(joining.clone())).await.unwrap_err();
    assert!(error.to_string().contains("copy the key file of another replica"), "{error}");
    let joined = RaftStore::open(key.add_to(joining)).await.unwrap();
    assert_eq!(joined.snapshot().len(), 1);
    assert!(!second.path().join("cluster.keys").exists());

    let error = leader.rotate_key().await.unwrap_err();
    assert!(error.to_string().contains("add a key to it by hand"), "{error}");
    commit(leader, put(secret("m", "t"), number(1))).await;

    let place = tempfile::tempdir().unwrap();
    let backup = place.path().join("backup");
    leader.backup(&backup).await.unwrap();
    let restored = key.add_to(alone(&place.path().join("data")));
    raft::restore(&restored, &backup, |_, _| Txn::new()).await.unwrap();
    assert_eq!(write_secret(restored, "u").await, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_was_active_is_needed_after_a_rotation() {
    let dir = tempfile::tempdir().unwrap();
    let first = Credential::new(1, &[(1, "B")]);
    write_secret(first.add_to(alone(dir.path())), "s").await;
    let rotated = Credential::new(2, &[(1, "B"), (2, "C")]);
    assert_eq!(write_secret(rotated.add_to(alone(dir.path())), "t").await, 2);
    let error = RaftStore::open(first.add_to(alone(dir.path()))).await.unwrap_err();
    assert!(error.to_string().contains("lacks the key 2"), "{error}");

    let (store, dir) = open().await;
    let copy = tempfile::NamedTempFile::new().unwrap();
    fs::copy(dir.path().join("cluster.keys"), &copy).unwrap();
    store.rotate_key().await.unwrap();
    store.shutdown().await;
    drop(store);
    let outdated = RaftSettings { key_file: Some(copy.path().to_owned()), ..alone(dir.path()) };
    let error = RaftStore::open(outdated).await.unwrap_err();
    assert!(error.to_string().contains("lacks the key 2"), "{error}");
}
