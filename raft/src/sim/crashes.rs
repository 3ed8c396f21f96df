//! Crashes the storage of a single replica in the middle of its operations, including its recovery. A group hides the loss of
//! one replica's data, and rarely fails between two given syncs. Here every restart is compared with what was acknowledged.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, RaftLogReader};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use store::State;

use super::disk::SimDisk;
use super::machine::{generate_keys, open_wal, recover};
use super::page_cache::{Crash, SECTOR_BYTES, create_temp_dir};
use crate::consensus::state_machine::StateMachine;
use crate::format::raft_types::{Entry, LogId, SnapshotMeta, Vote, log_id};
use crate::format::record::LogIdRecord;
use crate::format::secret_encryption::Keyring;
use crate::security::key_file::ClusterKeys;
use crate::storage::flusher::Flusher;
use crate::storage::log::LogStore;
use crate::storage::snapshot::SnapshotDir;

/// A log file has room for about five entries.
const SEGMENT_BYTES: u64 = 250;
const CRASHES_PER_SEED: usize = 25;

/// The data of a replica.
#[derive(Clone, Debug, Default, PartialEq)]
struct Stored {
    term: u64,
    snapshot: Option<LogId>,
    /// The entries after the snapshot.
    entries: BTreeMap<u64, LogId>,
}

#[derive(Debug)]
enum Operation {
    Vote(u64),
    Append(Vec<LogId>),
    Truncate(LogId),
    /// Installs a snapshot, and purges the log.
    Compact(LogId),
}

fn id_at(term: u64, index: u64) -> LogId {
    log_id(LogIdRecord { term, replica: 1, index })
}

impl Stored {
    /// Draws an operation. Its new entries have the term `serial`, which tells them from all earlier ones.
    fn draw_operation(&self, serial: u64, rng: &mut StdRng) -> Operation {
        let new = |index| id_at(serial, index);
        let first = self.snapshot.map_or(0, |last| last.index + 1);
        let next = first + self.entries.len() as u64;
        let existing = self.entries.get(&rng.random_range(first..=next)).copied();
        match (rng.random_range(0..12), existing) {
            (0, _) => Operation::Vote(self.term + 1),
            (1..=3, Some(from)) if from.index > 0 => Operation::Truncate(from),
            (4, Some(last)) => Operation::Compact(last),
            (5, _) => Operation::Compact(new(next + rng.random_range(0..3))),
            _ => Operation::Append((next..next + rng.random_range(1..8)).map(new).collect()),
        }
    }

    fn apply(&mut self, operation: &Operation) {
        match operation {
            Operation::Vote(term) => self.term = *term,
            Operation::Append(ids) => self.entries.extend(ids.iter().map(|id| (id.index, *id))),
            Operation::Truncate(from) => self.entries.retain(|index, _| *index < from.index),
            Operation::Compact(last) => {
                self.snapshot = Some(*last);
                self.entries.retain(|index, _| *index > last.index);
            }
        }
    }

    /// Whether an interrupted operation that leads from `before` to `after` may leave this data.
    fn is_between(&self, before: &Self, after: &Self) -> bool {
        let has = |stored: &Self, id: &LogId| stored.entries.get(&id.index) == Some(id);
        [before.term, after.term].contains(&self.term)
            && [before.snapshot, after.snapshot].contains(&self.snapshot)
            && self.entries.values().all(|id| has(before, id) || has(after, id))
            && before.entries.values().filter(|id| has(after, id)).all(|id| has(self, id))
    }
}

struct Storage {
    log: LogStore,
    machine: StateMachine,
}

impl Storage {
    /// Recovers the storage, and reads all of its data.
    async fn open(disk: &SimDisk, keys: ClusterKeys) -> Result<(Self, Stored), Box<dyn Error>> {
        let wal = open_wal(disk, SEGMENT_BYTES)?;
        let flushed = Arc::clone(&wal);
        let flusher = Flusher::to(move |job| {
            job.complete(&flushed.sync());
            Ok(())
        });
        let (mut log, machine, _feed) = recover(disk, wal, flusher, keys)?;
        let snapshot = machine.applied();
        let term = log.read_vote().await?.map_or(0, |vote| vote.leader_id.term);
        let entries = log.try_get_log_entries(snapshot.map_or(0, |last| last.index + 1)..).await?;
        let entries = entries.iter().map(|entry| (entry.log_id.index, entry.log_id)).collect();
        let mut storage = Self { log, machine };
        // openraft also purges a log that ends before the snapshot.
        if let Some(last) = snapshot {
            storage.purge(last).await?;
        }
        Ok((storage, Stored { term, snapshot, entries }))
    }

    async fn execute(&mut self, operation: &Operation) -> Result<(), Box<dyn Error>> {
        match operation {
            Operation::Vote(term) => self.log.save_vote(&Vote::new(*term, 1)).await?,
            Operation::Append(ids) => {
                let entries = ids.iter().map(|id| Entry { log_id: *id, payload: EntryPayload::Blank });
                self.log.blocking_append(entries.collect::<Vec<_>>()).await?;
            }
            Operation::Truncate(from) => self.log.truncate(*from).await?,
            Operation::Compact(last) => {
                let meta = SnapshotMeta { last_log_id: Some(*last), ..SnapshotMeta::default() };
                let leader = create_temp_dir();
                let snapshots = SnapshotDir::open(leader.path().join("snapshots"))?;
                let file = snapshots.write(&meta, &State::new(), &Keyring::default())?;
                self.machine.install_snapshot(&meta, Box::new(file)).await?;
                self.purge(*last).await?;
            }
        }
        Ok(())
    }

    async fn purge(&mut self, last: LogId) -> Result<(), Box<dyn Error>> {
        self.log.purge(last).await?;
        // The purge runs in a task of its own.
        tokio::task::yield_now().await;
        Ok(())
    }
}

/// A replica, and the data that it may have.
struct Replica {
    /// Names the run in the message of a failure.
    seed: u64,
    disk: SimDisk,
    keys: ClusterKeys,
    /// `None` while the replica is stopped, or after its disk has failed.
    storage: Option<Storage>,
    acknowledged: Stored,
    /// The data after the last operation, even if that was interrupted.
    attempted: Stored,
}

impl Replica {
    fn new(seed: u64) -> Self {
        let empty = Stored::default();
        let disk = SimDisk::new(None);
        Self { seed, disk, keys: generate_keys(), storage: None, acknowledged: empty.clone(), attempted: empty }
    }

    /// Recovers the data, and checks it.
    async fn start(&mut self) {
        let Self { seed, acknowledged, attempted, .. } = self;
        let opened = Storage::open(&self.disk, self.keys.clone()).await;
        if self.disk.repair() {
            return;
        }
        let (storage, found) = opened.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert!(
            found.is_between(acknowledged, attempted),
            "seed {seed}: {found:?} is not between {acknowledged:?} and {attempted:?}"
        );
        // openraft acknowledges the data that it finds, so that data must be durable now.
        self.acknowledged = found.clone();
        self.attempted = found;
        self.storage = Some(storage);
    }

    async fn execute(&mut self, operation: Operation) {
        let Some(storage) = &mut self.storage else { return };
        self.attempted.apply(&operation);
        let result = storage.execute(&operation).await;
        if self.disk.repair() {
            self.storage = None;
        }
        match result {
            Ok(()) => self.acknowledged = self.attempted.clone(),
            Err(error) => assert!(self.storage.is_none(), "seed {}: {operation:?}: {error}", self.seed),
        }
    }

    fn crash(&mut self, crash: Crash) {
        self.disk.crash(crash);
        self.storage = None;
    }
}

#[tokio::test(start_paused = true)]
async fn acknowledged_data_survives_a_crash_at_any_step() {
    for seed in 0..test_support::short_or_long(40, 400) {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut replica = Replica::new(seed);
        let mut serial = 0;
        for _ in 0..CRASHES_PER_SEED {
            if rng.random_ratio(1, 5) {
                replica.disk.fail_after(rng.random_range(0..10));
            }
            replica.start().await;
            for left in (0..rng.random_range(0..5)).rev() {
                if left == 0 {
                    replica.disk.fail_after(rng.random_range(0..5));
                }
                serial += 1;
                replica.execute(replica.acknowledged.draw_operation(serial, &mut rng)).await;
            }
            replica.crash(if rng.random_ratio(1, 4) { Crash::Process } else { Crash::Power { seed: rng.random() } });
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_directories_of_a_new_replica_survive_a_power_failure() {
    for seed in 0..16 {
        let mut replica = Replica::new(seed);
        replica.start().await;
        replica.execute(Operation::Vote(1)).await;
        replica.execute(Operation::Compact(id_at(1, 5))).await;
        replica.crash(Crash::Power { seed });
        replica.start().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_a_killed_process_has_renamed_survives_a_power_failure() {
    for seed in 0..16 {
        let mut replica = Replica::new(seed);
        replica.start().await;
        // The file is synced, but its directory is not.
        replica.disk.fail_after(1);
        replica.execute(Operation::Compact(id_at(1, 5))).await;
        replica.crash(Crash::Process);
        replica.start().await;
        assert!(replica.acknowledged.snapshot.is_some());
        replica.crash(Crash::Power { seed });
        replica.start().await;
    }
}

/// A stale record is only revived if it starts exactly at a sector, which random operations rarely achieve.
#[test]
fn a_second_power_failure_does_not_revive_the_record_after_a_torn_one() {
    const FILE_HEAD_BYTES: usize = 16;
    const VALUE_BYTES: usize = SECTOR_BYTES - 12;
    for seed in 0..64 {
        let disk = SimDisk::new(None);
        let wal = open_wal(&disk, SEGMENT_BYTES).unwrap();
        wal.append(&[(1, vec![1; VALUE_BYTES - FILE_HEAD_BYTES])]).unwrap();
        wal.sync().unwrap();
        wal.append(&[(2, vec![2; VALUE_BYTES]), (3, vec![3; VALUE_BYTES])]).unwrap();
        let path = disk.root().join("log/entries/00000000000000000001.log");
        let file = File::options().read(true).write(true).open(path).unwrap();
        file.write_all_at(&[0; SECTOR_BYTES], SECTOR_BYTES as u64).unwrap();
        disk.mount().sync_file(&file).unwrap();
        disk.crash(Crash::Power { seed });

        open_wal(&disk, SEGMENT_BYTES).unwrap().append(&[(2, vec![4; VALUE_BYTES])]).unwrap();
        disk.crash(Crash::Power { seed });
        let (last, _) = open_wal(&disk, SEGMENT_BYTES).unwrap().last().unwrap().unwrap();
        assert!(last < 3, "seed {seed}");
    }
}
