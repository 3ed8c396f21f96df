//! Runs openraft's storage test suite against the log and the state machine.

use std::sync::Arc;

use openraft::EntryPayload;
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt};
use openraft::testing::{StoreBuilder, Suite};
use tempfile::TempDir;

use crate::consensus::state_machine::StateMachine;
use crate::format::raft_types::{Entry, LogId, StorageError, TypeConfig, log_id};
use crate::format::record::LogIdRecord;
use crate::format::secret_encryption::Keyring;
use crate::health::HealthTracker;
use crate::latency::Latency;
use crate::security::key_file::ClusterKeys;
use crate::storage::flusher::Flusher;
use crate::storage::log::LogStore;
use crate::storage::snapshot::SnapshotDir;
use crate::storage::wal::Wal;

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError> {
        let dir = tempfile::tempdir().unwrap();
        let wal = Arc::new(Wal::open(&dir.path().join("log")).unwrap());
        let flusher = Flusher::start(Arc::clone(&wal), Latency::new("test"), HealthTracker::default()).unwrap();
        let log = LogStore::open(wal, flusher).unwrap();
        let keys = ClusterKeys::create(&dir.path().join("keys"), Keyring::generate()).unwrap();
        let snapshots = SnapshotDir::open(dir.path().join("snapshots")).unwrap();
        let (machine, _feed) = StateMachine::open(snapshots, keys).unwrap();
        Ok((dir, log, machine))
    }
}

#[test]
fn storage_passes_openrafts_suite() {
    Suite::test_all(Builder).unwrap();
}

/// A deposed leader's replication task may still read log entries after the new leader has made the replica truncate them.
/// Such a read must not fail.
#[tokio::test]
async fn reading_truncated_entries_is_not_an_error() {
    let at = |index| -> LogId { log_id(LogIdRecord { term: 1, replica: 1, index }) };
    let (_dir, mut log, _) = Builder.build().await.unwrap();
    log.blocking_append((0..6).map(|index| Entry { log_id: at(index), payload: EntryPayload::Blank })).await.unwrap();
    log.truncate(at(4)).await.unwrap();
    assert_eq!(log.limited_get_log_entries(4, 6).await.unwrap().len(), 0);
    assert_eq!(log.limited_get_log_entries(2, 6).await.unwrap().len(), 2);
}
