//! The write-ahead log on disk: entries in append-only files, and named values in sled.
//!
//! ```text
//! entries/00000000000000000001.log   see [`segment`]; named by their first entry
//! db, conf, snap.*                   the files of sled: the vote, the commit index and the last purged log ID
//! reached                            how far the log was durable, see [`crate::storage::watermark`]
//! probe                              one byte that is rewritten to test the disk
//! ```
//!
//! An append takes one write and one sync, regardless of the size of the log. A file is deleted when a snapshot covers all
//! its entries.
//!
//! Reading a file stops at the first damaged record. Such a record is harmless if it is only a write that a crash
//! interrupted. But if the next file or the watermark (the file `reached`) shows that the record was durable, then entries
//! have been lost.

mod hard_state;
mod segment;

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::format::codec;
use crate::format::record::VoteRecord;
use crate::storage::disk::{Disk, SystemDisk};
use crate::storage::watermark::{DurableMark, Watermark};
use hard_state::HardState;
use segment::Segment;

/// A new log file is started when the current file reaches this size in bytes.
const SEGMENT_BYTES: u64 = 16 * 1024 * 1024;

/// The names under which the vote, the commit index and the purge mark are stored.
pub(crate) const VOTE: &str = "vote";
pub(crate) const COMMITTED: &str = "committed";
pub(crate) const PURGED: &str = "purged";

/// Stores log entries by index, and a few named values such as the vote. Writes are readable immediately, and durable at the
/// latest when [`Wal::sync`] returns.
#[derive(Debug)]
pub(crate) struct Wal {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    hard: HardState,
    entries: RwLock<Entries>,
    unsynced: Mutex<Unsynced>,
    probe: File,
    watermark: Watermark,
    /// The value that the watermark had when the log was opened.
    reached: DurableMark,
    segment_bytes: u64,
}

/// The log's segment files, ordered by index.
#[derive(Debug, Default)]
struct Entries {
    segments: VecDeque<Segment>,
    /// Entries before this index are purged, although they may still be in a file.
    first: u64,
    /// Whether the last file is known to have no stale data after its last valid record. A crash can leave a torn record
    /// there, followed by intact but stale records. If a new record overwrote only the torn one, the stale records would be
    /// read as valid entries.
    is_trimmed: bool,
    buffer: Vec<u8>,
}

impl Entries {
    /// The index after the last entry, or `None` if there is no log file.
    fn next(&self) -> Option<u64> {
        self.segments.back().map(Segment::next)
    }

    /// The indexes of existing entries.
    fn present(&self) -> std::ops::Range<u64> {
        let front = self.segments.front().map_or(0, Segment::first);
        self.first.max(front)..self.next().unwrap_or_default()
    }

    /// The file that contains the entry at `index`. If that entry is missing, returns the file with the next existing entry.
    fn segment_of(&self, index: u64) -> Option<&Segment> {
        self.segments.get(self.segments.partition_point(|segment| segment.next() <= index))
    }
}

/// The files that the next sync must include, and whether their directory must be synced too.
#[derive(Debug, Default)]
struct Unsynced {
    files: Vec<Arc<File>>,
    dir: bool,
}

impl Wal {
    /// Opens or creates the log in `dir`.
    ///
    /// # Errors
    /// Returns disk I/O errors, or [`io::ErrorKind::InvalidData`] if a file is damaged.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        Self::open_on(Arc::new(SystemDisk), dir, SEGMENT_BYTES)
    }

    /// Like [`Self::open`], on any disk and with files of any size.
    pub(crate) fn open_on(disk: Arc<dyn Disk>, dir: &Path, segment_bytes: u64) -> io::Result<Self> {
        disk.create_dir(dir)?;
        let hard = HardState::open(Arc::clone(&disk), dir)?;
        let watermark = Watermark::open(Arc::clone(&disk), &dir.join("reached"))?;
        let entries_dir = dir.join("entries");
        // The sync of `dir` also covers the names of sled's files and of the watermark.
        disk.create_dir(&entries_dir)?;
        let reached = watermark.noted();
        let mut log = Self {
            disk,
            dir: entries_dir,
            hard,
            entries: RwLock::default(),
            unsynced: Mutex::default(),
            probe: File::options().read(true).write(true).create(true).truncate(false).open(dir.join("probe"))?,
            watermark,
            reached,
            segment_bytes,
        };
        let entries = log.read_files()?;
        // The writes of a killed process may be only in the page cache.
        log.unsynced = Mutex::new(Unsynced { files: entries.segments.iter().map(Segment::file).collect(), dir: true });
        log.entries = RwLock::new(entries);
        Ok(log)
    }

    /// The log files in order.
    fn files(&self) -> io::Result<Vec<PathBuf>> {
        let mut paths =
            std::fs::read_dir(&self.dir)?.map(|file| Ok(file?.path())).collect::<io::Result<Vec<PathBuf>>>()?;
        paths.sort();
        Ok(paths)
    }

    fn read_files(&self) -> io::Result<Entries> {
        let segments = self.files()?.iter().map(|path| Segment::open(path)).collect::<io::Result<_>>()?;
        Ok(Entries { segments, ..Entries::default() })
    }

    fn read(&self) -> RwLockReadGuard<'_, Entries> {
        self.entries.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Entries> {
        self.entries.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn unsynced(&self) -> MutexGuard<'_, Unsynced> {
        self.unsynced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a file to those that the next sync must include.
    fn mark_unsynced(&self, segment: &Segment) {
        let file = segment.file();
        let mut unsynced = self.unsynced();
        if !unsynced.files.iter().any(|known| Arc::ptr_eq(known, &file)) {
            unsynced.files.push(file);
        }
    }

    /// Returns the file for an append that starts at index `first`, and a reusable buffer. Starts a new file if the last file
    /// is full or does not end right before `first`.
    fn segment_for_append<'a>(
        &self,
        entries: &'a mut Entries,
        first: u64,
    ) -> io::Result<(&'a mut Segment, &'a mut Vec<u8>)> {
        if entries.next().is_some_and(|next| next > first) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("log entry {first} already exists")));
        }
        let fits = |last: &Segment| last.next() == first && last.used() < self.segment_bytes;
        if !entries.segments.back().is_some_and(fits) {
            entries.segments.push_back(Segment::create(&self.dir, first)?);
            entries.is_trimmed = true;
            self.unsynced().dir = true;
        }
        let Some(last) = entries.segments.back_mut() else { return Err(io::Error::other("log has no file")) };
        if !std::mem::replace(&mut entries.is_trimmed, true) {
            last.truncate(last.next())?;
            self.disk.sync_file(&last.file())?;
        }
        Ok((last, &mut entries.buffer))
    }

    /// Appends entries with consecutive indexes. A crash before the next sync can keep any prefix of them.
    pub(crate) fn append(&self, values: &[(u64, Vec<u8>)]) -> io::Result<()> {
        let (Some((first, _)), Some((last, _))) = (values.first(), values.last()) else { return Ok(()) };
        let mut entries = self.write();
        let (segment, buffer) = self.segment_for_append(&mut entries, *first)?;
        segment.append(&*self.disk, values.iter().map(|(_, value)| value.as_slice()), buffer)?;
        self.mark_unsynced(segment);
        drop(entries);
        self.watermark.note_last(*last);
        Ok(())
    }

    /// The entries from `from` up to but not including `to`, in order. Stops after `bytes_max` bytes, but returns at least
    /// one entry.
    pub(crate) fn range(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<(u64, Vec<u8>)>> {
        let entries = self.read();
        let present = entries.present();
        let mut from = from.max(present.start);
        let to = to.min(present.end);
        let mut found = Vec::new();
        let mut bytes = 0;
        while from < to && (found.is_empty() || bytes < bytes_max) {
            let Some(segment) = entries.segment_of(from).filter(|segment| segment.first() < to) else { break };
            from = from.max(segment.first());
            let part = segment.read(from, to.min(segment.next()), bytes_max - bytes)?;
            from += part.len() as u64;
            bytes += part.iter().map(|(_, value)| value.len()).sum::<usize>();
            found.extend(part);
        }
        Ok(found)
    }

    pub(crate) fn last(&self) -> io::Result<Option<(u64, Vec<u8>)>> {
        let present = self.read().present();
        if present.is_empty() {
            return Ok(None);
        }
        Ok(self.range(present.end - 1, present.end, usize::MAX)?.pop())
    }

    /// Removes all entries from this index on.
    pub(crate) fn truncate(&self, from: u64) -> io::Result<()> {
        self.watermark.lower(from.saturating_sub(1))?;
        let mut entries = self.write();
        let mut has_deleted_files = false;
        // Delete the newest file first and sync after each deletion, so that a crash cannot leave a gap in the log.
        while let Some(last) = entries.segments.pop_back_if(|last| last.first() >= from) {
            last.delete()?;
            self.disk.sync_dir(&self.dir)?;
            has_deleted_files = true;
        }
        if has_deleted_files {
            entries.is_trimmed = false;
        }
        if let Some(last) = entries.segments.back_mut().filter(|last| last.next() > from) {
            last.truncate(from)?;
            self.mark_unsynced(last);
        }
        Ok(())
    }

    /// Removes all entries up to and including this index.
    pub(crate) fn purge(&self, upto: u64) -> io::Result<()> {
        // Sync the purge mark (the ID of the last purged entry) before deleting files. Otherwise, after a crash, the replica
        // would mistake the purged entries for lost entries.
        self.hard.sync()?;
        let mut entries = self.write();
        let next = upto.saturating_add(1);
        entries.first = entries.first.max(next);
        if entries.next().is_some_and(|end| end < next) {
            // The purge extends beyond the end of the log, so the next entry will not be adjacent to the old entries. Delete
            // all old files now, before the next append creates a new file, so that the files on disk never have a gap.
            for segment in entries.segments.drain(..) {
                segment.delete()?;
            }
            return self.disk.sync_dir(&self.dir);
        }
        let mut covered = Vec::new();
        while entries.segments.len() > 1 {
            let Some(segment) = entries.segments.pop_front_if(|segment| segment.next() <= next) else { break };
            covered.push(segment);
        }
        drop(entries);
        covered.into_iter().try_for_each(Segment::delete)
    }

    /// Sets a named value.
    pub(crate) fn put(&self, name: &str, value: &[u8]) -> io::Result<()> {
        self.hard.put(name, value)?;
        if name == VOTE
            && let Ok(vote) = codec::decode::<VoteRecord>(value)
        {
            self.watermark.note_term(vote.term);
        }
        Ok(())
    }

    /// Sets a hint: a named value that need not survive a crash. After a crash, a hint may have an old value from before the
    /// last sync. A hint may also be newer than the last surviving log entry.
    pub(crate) fn hint(&self, name: &str, value: &[u8]) -> io::Result<()> {
        self.hard.hint(name, value)
    }

    /// Makes the latest hints durable, which [`Self::sync`] does not guarantee.
    pub(crate) fn sync_hints(&self) -> io::Result<()> {
        self.hard.sync_all()
    }

    /// Tests whether the disk works, by writing and syncing data that is not part of the log.
    pub(crate) fn probe(&self) -> io::Result<()> {
        self.disk.write_at(&self.probe, &[0], 0)?;
        self.disk.sync_file(&self.probe)
    }

    pub(crate) fn get(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.hard.get(name)
    }

    /// Makes all earlier writes durable, also those of a previous process.
    pub(crate) fn sync(&self) -> io::Result<()> {
        let noted = self.watermark.noted();
        let Unsynced { files, dir } = std::mem::take(&mut *self.unsynced());
        self.hard.sync()?;
        for file in files {
            self.disk.sync_file(&file)?;
        }
        if dir {
            self.disk.sync_dir(&self.dir)?;
        }
        self.watermark.keep(noted)
    }

    /// The last index and term that were durable before the log was opened. If the log ends before that point, it has lost
    /// entries.
    pub(crate) fn reached(&self) -> DurableMark {
        self.reached
    }
}

#[cfg(test)]
mod tests;
