//! Crashes the storage of a single replica in the middle of its operations, including its recovery. A group hides the loss of
//! one replica's data, and rarely fails between two given syncs. Here every restart is compared with what was acknowledged.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, RaftLogReader};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use store::State;

use super::disk::SimDisk;
use super::machine::{generate_keys, open_wal, recover};
use super::page_cache::{Crash, create_temp_dir};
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

impl Stored {
    /// Draws an operation. Its new entries have the term `serial`, which tells them from all earlier ones.
    fn draw_operation(&self, serial: u64, rng: &mut StdRng) -> Operation {
        let new = |index| log_id(LogIdRecord { term: serial, replica: 1, index });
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

/// Starts, uses and crashes a replica again and again. Returns the first violation.
async fn find_violation(seed: u64) -> Option<String> {
    let mut rng = StdRng::seed_from_u64(seed);
    let disk = SimDisk::new(None);
    let keys = generate_keys();
    let mut before = Stored::default();
    let mut after = Stored::default();
    let mut serial = 0;
    for crashes in 0..CRASHES_PER_SEED {
        if rng.random_ratio(1, 5) {
            disk.fail_after(rng.random_range(0..10));
        }
        let opened = Storage::open(&disk, keys.clone()).await;
        let mut has_failed = disk.repair();
        match opened {
            Err(_) if has_failed => {}
            Err(error) => return Some(format!("seed {seed}, start {crashes}: {error}")),
            Ok((_, found)) if !found.is_between(&before, &after) => {
                return Some(format!(
                    "seed {seed}, start {crashes}: {found:?} is not between {before:?} and {after:?}"
                ));
            }
            Ok((mut storage, found)) => {
                // openraft acknowledges the data that it finds, so that data must be durable now.
                before = found.clone();
                after = found;
                for left in (0..rng.random_range(0..5)).rev() {
                    if has_failed {
                        break;
                    }
                    serial += 1;
                    let operation = before.draw_operation(serial, &mut rng);
                    after.apply(&operation);
                    if left == 0 {
                        disk.fail_after(rng.random_range(0..5));
                    }
                    let result = storage.execute(&operation).await;
                    has_failed = disk.repair();
                    match result {
                        Ok(()) => before = after.clone(),
                        Err(_) if has_failed => {}
                        Err(error) => return Some(format!("seed {seed}: {operation:?} failed: {error}")),
                    }
                }
            }
        }
        disk.crash(if rng.random_ratio(1, 4) { Crash::Process } else { Crash::Power { seed: rng.random() } });
    }
    None
}

#[tokio::test(start_paused = true)]
async fn acknowledged_data_survives_a_crash_at_any_step() {
    for seed in 0..test_support::short_or_long(40, 400) {
        assert_eq!(find_violation(seed).await, None);
    }
}
