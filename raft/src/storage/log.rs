//! Implements openraft's log storage, which holds the log entries, the vote, the commit index and the purge mark. The purge
//! mark is the log ID of the last purged entry. The commit index is also stored as a full log ID.
//!
//! New entries are readable immediately, and become durable when the flusher has synced them.

mod cache;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{ErrorSubject, ErrorVerb, LogState, OptionalSend, RaftLogReader, StorageIOError};

use crate::format::codec::{self, CodecError};
use crate::format::raft_types::{
    Entry, LogId, StorageError, TypeConfig, Vote, entry, entry_record, log_id, log_id_record, vote, vote_record,
};
use crate::format::record::{EntryRecord, LogIdRecord, VoteRecord};
use crate::pipeline::AppendNotifier;
use crate::storage::flusher::{Flusher, Job};
use crate::storage::fs::{self, invalid};
use crate::storage::purge_gate::PurgeGate;
use crate::storage::wal::{COMMITTED, PURGED, VOTE, Wal};
use cache::EntryCache;

/// Maximum size of one read, so that a message to a follower never becomes too large. A read always returns at least
/// one entry.
const READ_BYTES_MAX: usize = 1024 * 1024;

/// Implements openraft's log storage on top of a [`Wal`]. Clones share all state.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    wal: Arc<Wal>,
    flusher: Flusher,
    cache: Arc<Mutex<EntryCache>>,
    /// Index of the first entry that was not purged. Older ones may still be on disk.
    first: Arc<AtomicU64>,
    /// Index after the last entry.
    end: Arc<AtomicU64>,
    /// While a requested purge is unfinished, the last entry that the purge will remove.
    pending_purge: Arc<Mutex<Option<LogId>>>,
    /// Locked during a purge.
    purge_lock: Arc<Mutex<()>>,
    purge_gate: Option<PurgeGate>,
    notifier: AppendNotifier,
}

impl LogStore {
    /// Opens the log and reads it completely, to verify that every entry is present and readable. Then syncs it, because
    /// openraft acknowledges the entries that it finds at the start without writing them again.
    ///
    /// # Errors
    /// Returns the errors of the [`Wal`]. The first damaged record is reported as
    /// [`io::ErrorKind::InvalidData`], which wraps a [`CodecError`].
    pub(crate) fn open(wal: Arc<Wal>, flusher: Flusher) -> io::Result<Self> {
        let log = Self {
            wal,
            flusher,
            cache: Arc::default(),
            first: Arc::default(),
            end: Arc::default(),
            pending_purge: Arc::default(),
            purge_lock: Arc::default(),
            purge_gate: None,
            notifier: AppendNotifier::default(),
        };
        let mut next = match log.purged()? {
            // A crash may have interrupted a purge.
            Some(purged) => {
                log.wal.purge(purged.index)?;
                purged.index + 1
            }
            None => 0,
        };
        if let Some((last, _)) = log.wal.last()? {
            while next <= last {
                let found = log.read(next, last + 1, READ_BYTES_MAX)?;
                if found.is_empty() {
                    return Err(corrupted(format!("log entry {next} is missing")));
                }
                for entry in found {
                    if entry.log_id.index != next {
                        return Err(corrupted(format!("log entry {next} is missing")));
                    }
                    next += 1;
                }
            }
        }
        let last = log.wal.last()?.map_or(0, |(last, _)| last).max(log.purged()?.map_or(0, |purged| purged.index));
        let term = log.read_value::<VoteRecord>(VOTE)?.map_or(0, |vote| vote.term);
        let reached = log.wal.reached();
        if last < reached.last || term < reached.term {
            let was = format!("entry {} in term {}", reached.last, reached.term);
            return Err(corrupted(format!("log ends at entry {last} in term {term}, but it previously reached {was}")));
        }
        log.read_value::<Option<LogIdRecord>>(COMMITTED)?;
        log.wal.sync()?;
        log.end.store(last + 1, Ordering::Release);
        Ok(log)
    }

    /// Connects the log to the snapshots, of which the newest ends with `applied`. Every purge then waits at `gate` until its
    /// entries are in a durable snapshot.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the log was purged beyond that snapshot.
    pub(crate) fn after_snapshot(self, applied: Option<LogId>, gate: PurgeGate) -> io::Result<Self> {
        if self.purged()? > applied {
            return Err(corrupted("the snapshot that precedes the log is missing".to_owned()));
        }
        Ok(Self { purge_gate: Some(gate), ..self })
    }

    /// Returns the notifier that announces new entries as soon as they are appended to this log.
    pub(crate) fn notifier(&self) -> AppendNotifier {
        self.notifier.clone()
    }

    /// Whether nothing was ever written.
    pub(crate) fn is_pristine(&self) -> io::Result<bool> {
        Ok(self.wal.last()?.is_none() && self.read_value::<VoteRecord>(VOTE)?.is_none() && self.purged()?.is_none())
    }

    /// The last purged entry.
    pub(crate) fn purged(&self) -> io::Result<Option<LogId>> {
        Ok(self.read_value::<LogIdRecord>(PURGED)?.map(log_id))
    }

    /// Removes all entries. The log continues after `last`, which is in a snapshot.
    pub(crate) fn restart_after(&self, last: LogId, vote: &Vote) -> io::Result<()> {
        self.write_value(VOTE, &vote_record(vote))?;
        self.write_value(COMMITTED, &Some(log_id_record(&last)))?;
        self.write_value(PURGED, &log_id_record(&last))?;
        self.wal.purge(last.index)?;
        self.wal.sync()
    }

    /// Reads a named value: the vote, the commit index or the purge mark.
    fn read_value<T: serde::de::DeserializeOwned>(&self, name: &str) -> io::Result<Option<T>> {
        match self.wal.get(name)? {
            None => Ok(None),
            Some(bytes) => codec::decode(&bytes).map(Some).map_err(invalid),
        }
    }

    fn write_value<T: serde::Serialize>(&self, name: &str, value: &T) -> io::Result<()> {
        self.wal.put(name, &codec::encode(value).map_err(invalid)?)
    }

    /// Reads the entries in `from..to`, limited by `bytes_max`. Returns no entries if the entry at `from` is missing.
    fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        if let Some(found) = self.cache.lock().unwrap_or_else(PoisonError::into_inner).range(from, to, bytes_max) {
            return Ok(found);
        }
        let records = self.wal.range(from, to, bytes_max)?;
        if records.first().is_none_or(|(index, _)| *index != from) {
            return Ok(Vec::new());
        }
        records
            .into_iter()
            .map(|(index, bytes)| {
                let record: EntryRecord = codec::decode(&bytes).map_err(invalid)?;
                if record.log_id.index != index {
                    return Err(corrupted(format!("log entry {index} has the index {}", record.log_id.index)));
                }
                Ok(entry(record))
            })
            .collect()
    }

    fn append_entries(&self, entries: Vec<Entry>) -> io::Result<()> {
        let records = entries
            .iter()
            .map(|e| Ok((e.log_id.index, codec::encode(&entry_record(e)).map_err(invalid)?)))
            .collect::<io::Result<Vec<_>>>()?;
        self.wal.append(&records)?;
        if let Some(last) = entries.last() {
            self.end.store(last.log_id.index + 1, Ordering::Release);
        }
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        for entry in entries {
            cache.push(entry);
        }
        Ok(())
    }

    fn pending_purge(&self) -> Option<LogId> {
        *self.pending_purge.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn wait_for_purge_gate(&self, upto: LogId) -> io::Result<()> {
        match &self.purge_gate {
            Some(snapshots) => snapshots.until(upto.index).await,
            None => Ok(()),
        }
    }

    /// Purges the entries up to `upto`, which must be in a snapshot. The purge mark is written first. If a crash interrupts
    /// the purge, the replica finds the mark at its next start and finishes the purge.
    fn cut(&self, upto: LogId) -> io::Result<()> {
        let _guard = self.purge_lock.lock().unwrap_or_else(PoisonError::into_inner);
        // Purges may run out of order, and the mark must never move backwards.
        if self.purged()? < Some(upto) {
            self.write_value(PURGED, &log_id_record(&upto))?;
        }
        self.wal.purge(upto.index)?;
        let mut pending_purge = self.pending_purge.lock().unwrap_or_else(PoisonError::into_inner);
        pending_purge.take_if(|last| *last <= upto);
        Ok(())
    }

    /// Completes the pending purge if appending the entry `first` would leave a gap in the log. Without the purge, a crash
    /// could leave the gap on disk, and the replica would report the log as corrupted at its next start.
    async fn close_gap_before(&self, first: &Entry) -> io::Result<()> {
        match self.pending_purge() {
            Some(pending_purge) if first.log_id.index > self.end.load(Ordering::Acquire) => {
                self.wait_for_purge_gate(pending_purge).await?;
                self.cut(pending_purge)
            }
            _ => Ok(()),
        }
    }

    /// Waits for a sync that covers all writes before this call.
    async fn synced(&self) -> io::Result<()> {
        let (done, synced) = tokio::sync::oneshot::channel();
        self.flusher.queue(Job::Wait(done))?;
        synced.await.map_err(|_| io::Error::other("flusher stopped"))?
    }
}

fn corrupted(what: String) -> io::Error {
    invalid(CodecError::Corrupted(what))
}

pub(crate) fn storage_error(verb: ErrorVerb, subject: ErrorSubject<u64>, error: &io::Error) -> StorageError {
    StorageIOError::new(subject, verb, openraft::AnyError::new(error)).into()
}

fn read_error(error: &io::Error) -> StorageError {
    storage_error(ErrorVerb::Read, ErrorSubject::Logs, error)
}

fn write_error(error: &io::Error) -> StorageError {
    storage_error(ErrorVerb::Write, ErrorSubject::Logs, error)
}

impl RaftLogReader<TypeConfig> for LogStore {
    #[allow(clippy::result_large_err, reason = "openraft's error")]
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        let from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(from) => from + 1,
            Bound::Unbounded => 0,
        };
        let from = from.max(self.first.load(Ordering::Acquire));
        let to = match range.end_bound() {
            Bound::Included(to) => to + 1,
            Bound::Excluded(to) => *to,
            Bound::Unbounded => u64::MAX,
        };
        if from >= to {
            return Ok(Vec::new());
        }
        if let Some(found) = self.cache.lock().unwrap_or_else(PoisonError::into_inner).range(from, to, usize::MAX)
            && found.last().is_some_and(|last| last.log_id.index + 1 == to)
        {
            return Ok(found);
        }
        let records = self.wal.range(from, to, usize::MAX).map_err(|e| read_error(&e))?;
        records
            .into_iter()
            .map(|(_, bytes)| Ok(entry(codec::decode(&bytes).map_err(|e| read_error(&invalid(e)))?)))
            .collect()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        if start >= end {
            return Ok(Vec::new());
        }
        // An empty result is not an error: a previous leader may ask for entries that the new leader has replaced.
        self.read(start, end, READ_BYTES_MAX).map_err(|e| read_error(&e))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let purged = self.purged().map_err(|e| read_error(&e))?.max(self.pending_purge());
        let last = self.wal.last().map_err(|e| read_error(&e))?;
        let last = match last {
            Some((_, bytes)) => {
                let record: EntryRecord = codec::decode(&bytes).map_err(|e| read_error(&invalid(e)))?;
                Some(log_id(record.log_id))
            }
            None => None,
        };
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.max(purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let error = |e: io::Error| storage_error(ErrorVerb::Write, ErrorSubject::Vote, &e);
        self.write_value(VOTE, &vote_record(vote)).map_err(error)?;
        self.synced().await.map_err(error)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let record = self.read_value(VOTE).map_err(|e| storage_error(ErrorVerb::Read, ErrorSubject::Vote, &e))?;
        // Clear `committed` to force a new election. openraft reads the vote once, at startup, and a committed vote would let
        // a restarted leader continue to lead. That is unsafe: the leader may have acknowledged entries beyond its stored
        // commit index, and its disk may have lost entries that followers have.
        Ok(record.map(|record| vote(VoteRecord { committed: false, ..record })))
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.notifier.committed(committed);
        // The commit index is stored as a hint, so it is synced later. If a crash loses the commit index, the replica learns
        // it again from the leader.
        let record = codec::encode(&committed.as_ref().map(log_id_record)).map_err(|e| write_error(&invalid(e)))?;
        self.wal.hint(COMMITTED, &record).map_err(|e| write_error(&e))
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        let record: Option<Option<LogIdRecord>> = self.read_value(COMMITTED).map_err(|e| read_error(&e))?;
        // After a crash, the stored commit index may be beyond the last surviving entry, so clamp it to the end of the log.
        let last = self.get_log_state().await?.last_log_id;
        Ok(record.flatten().map(log_id).min(last))
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<_> = entries.into_iter().collect();
        if let Some(first) = entries.first() {
            self.close_gap_before(first).await.map_err(|e| write_error(&e))?;
        }
        self.notifier.appended(&entries);
        self.append_entries(entries).map_err(|e| write_error(&e))?;
        self.flusher.queue(Job::Log(callback)).map_err(|e| write_error(&e))
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner).truncate(log_id.index);
        self.wal.truncate(log_id.index).map_err(|e| write_error(&e))?;
        self.end.store(log_id.index, Ordering::Release);
        self.synced().await.map_err(|e| write_error(&e))
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.first.fetch_max(log_id.index + 1, Ordering::AcqRel);
        *self.pending_purge.lock().unwrap_or_else(PoisonError::into_inner) = Some(log_id);
        // Purge in a background task, so that writes do not have to wait for the purge.
        let log = self.clone();
        tokio::spawn(async move {
            let cut = async {
                log.wait_for_purge_gate(log_id).await?;
                fs::run_blocking(move || log.cut(log_id)).await
            };
            if let Err(error) = cut.await {
                tracing::warn!(%error, "could not purge the log, will retry at the next start");
            }
        });
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        cache.purge(log_id.index);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
