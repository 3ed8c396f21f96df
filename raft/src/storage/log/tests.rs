//! Tests of the log store.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use openraft::EntryPayload;
use openraft::storage::RaftLogStorageExt;
use tempfile::TempDir;
use tokio::sync::watch;

use super::*;
use crate::health::HealthTracker;
use crate::latency::Latency;
use crate::storage::disk::{Disk, SystemDisk};
use crate::storage::purge_gate::PurgeLimit;

/// A disk that counts the syncs of sled's data file, and can fail them.
#[derive(Debug, Default)]
struct ObservedDisk {
    db: PathBuf,
    syncs: watch::Sender<usize>,
    fails: AtomicBool,
}

impl Disk for ObservedDisk {
    fn write_at(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        SystemDisk.write_at(file, bytes, offset)
    }

    fn sync_file(&self, file: &File) -> io::Result<()> {
        if file.metadata()?.ino() == self.db.metadata()?.ino() {
            self.syncs.send_modify(|syncs| *syncs += 1);
            if self.fails.load(Ordering::Acquire) {
                return Err(io::Error::other("killed"));
            }
        }
        SystemDisk.sync_file(file)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        SystemDisk.sync_dir(dir)
    }
}

fn open_observed(dir: &TempDir) -> (Wal, Arc<ObservedDisk>) {
    let disk = Arc::new(ObservedDisk { db: dir.path().join("db"), ..ObservedDisk::default() });
    (Wal::open_on(disk.clone(), dir.path(), 1000).unwrap(), disk)
}

fn at(index: u64) -> LogId {
    log_id(LogIdRecord { term: 1, replica: 1, index })
}

fn open(wal: Wal) -> io::Result<LogStore> {
    let wal = Arc::new(wal);
    let flusher = Flusher::start(Arc::clone(&wal), Latency::new("test"), HealthTracker::default())?;
    LogStore::open(wal, flusher)
}

/// Opens a log and appends the entries `0..next`.
async fn filled(dir: &TempDir, next: u64, wal: Wal) -> LogStore {
    let mut log = open(wal).unwrap_or_else(|error| panic!("{}: {error}", dir.path().display()));
    log.blocking_append((0..next).map(|index| Entry { log_id: at(index), payload: EntryPayload::Blank }))
        .await
        .unwrap();
    log
}

#[tokio::test]
async fn purged_entries_cannot_be_read_even_before_their_files_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let (wal, disk) = open_observed(&dir);
    let mut log = filled(&dir, 10, wal).await;
    // The purge fails after it has written its mark, and before it deletes a file.
    disk.fails.store(true, Ordering::Release);
    log.purge(at(5)).await.unwrap();
    let indexes = |entries: Vec<Entry>| entries.into_iter().map(|entry| entry.log_id.index).collect::<Vec<_>>();
    assert_eq!(indexes(log.try_get_log_entries(0..10).await.unwrap()), [6, 7, 8, 9]);
    assert_eq!(log.get_log_state().await.unwrap().last_purged_log_id, Some(at(5)));
    drop(log);
    // Let the background purge task fail and drop its clone of the log, which releases the lock on the database file.
    tokio::task::yield_now().await;
    let mut log = open(Wal::open(dir.path()).unwrap()).unwrap();
    assert_eq!(indexes(log.try_get_log_entries(..).await.unwrap()), [6, 7, 8, 9]);
    assert_eq!(log.get_log_state().await.unwrap().last_purged_log_id, Some(at(5)));
}

/// openraft asks a follower to purge its log before the received snapshot is on disk, so the log store must delay the
/// purge.
#[tokio::test]
async fn the_log_is_purged_only_after_the_snapshot_is_durable() {
    let dir = tempfile::tempdir().unwrap();
    let snapshots = PurgeLimit::upto(Some(at(3)));
    let log = filled(&dir, 10, Wal::open(dir.path()).unwrap()).await;
    let mut log = log.after_snapshot(Some(at(3)), snapshots.purge_gate()).unwrap();
    log.purge(at(7)).await.unwrap();
    tokio::task::yield_now().await;
    assert_eq!(log.purged().unwrap(), None, "a crash here leaves the log as it was");
    snapshots.advance(Some(at(7)));
    while log.purged().unwrap() != Some(at(7)) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_late_purge_does_not_lower_the_mark() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir, 10, Wal::open(dir.path()).unwrap()).await;
    for upto in [5, 3] {
        log.cut(at(upto)).unwrap();
        assert_eq!(log.purged().unwrap(), Some(at(5)));
    }
}

/// Entries that follow a received snapshot must not be appended until that snapshot is durable. After a crash, the gap
/// between the old log and these entries would look like lost entries.
#[tokio::test]
async fn entries_after_a_snapshot_wait_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let snapshots = PurgeLimit::upto(None);
    let log = filled(&dir, 10, Wal::open(dir.path()).unwrap()).await;
    let mut log = log.after_snapshot(None, snapshots.purge_gate()).unwrap();
    let append = |log: &LogStore, index| {
        let mut log = log.clone();
        async move { log.blocking_append([Entry { log_id: at(index), payload: EntryPayload::Blank }]).await }
    };
    log.purge(at(20)).await.unwrap();
    append(&log, 10).await.expect("what the log itself goes on with does not wait");
    let mut behind = Box::pin(append(&log, 21));
    assert!(futures::poll!(&mut behind).is_pending());
    snapshots.advance(Some(at(20)));
    behind.await.unwrap();
    assert_eq!(log.purged().unwrap(), Some(at(20)));
    log.purge(at(30)).await.unwrap();
    let mut behind = Box::pin(append(&log, 31));
    assert!(futures::poll!(&mut behind).is_pending());
    snapshots.fail();
    behind.await.unwrap_err();
}

#[tokio::test]
async fn the_committed_mark_is_never_after_the_last_entry() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(&dir, 4, Wal::open(dir.path()).unwrap()).await;
    for (marked, said) in [(2, 2), (3, 3), (9, 3)] {
        log.save_committed(Some(at(marked))).await.unwrap();
        assert_eq!(log.read_committed().await.unwrap(), Some(at(said)));
    }
}

#[tokio::test]
async fn the_committed_mark_is_synced_without_a_further_write() {
    let dir = tempfile::tempdir().unwrap();
    let (wal, disk) = open_observed(&dir);
    let mut syncs = disk.syncs.subscribe();
    let _log = filled(&dir, 4, wal).await;
    tokio::time::timeout(std::time::Duration::from_secs(30), syncs.changed()).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_log_with_a_gap_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(&dir, 4, Wal::open(dir.path()).unwrap()).await;
    log.blocking_append([Entry { log_id: at(6), payload: EntryPayload::Blank }]).await.unwrap();
    drop(log);
    let error = open(Wal::open(dir.path()).unwrap()).unwrap_err();
    assert_eq!(
        (error.kind(), error.to_string()),
        (io::ErrorKind::InvalidData, "corrupted: log entry 4 is missing".to_owned())
    );
}
