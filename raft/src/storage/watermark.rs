//! Records the last durable log index and term in a separate file, to detect data loss.
//!
//! A damaged log record is indistinguishable from an incomplete write left by a crash, so the log would silently end at
//! that record. Similarly, sled treats a damaged database file as a new, empty one. In both cases the replica would
//! lose acknowledged writes. To detect such a loss, a small file next to the log stores the last index and term. This
//! file is written after each sync of the log, but is not synced itself: after a power failure it may be behind the
//! log, but never ahead of the log.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use crate::format::codec;
use crate::storage::disk::Disk;
use crate::storage::fs::invalid;

/// The position up to which the log is known to have been durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DurableMark {
    /// Index of the last entry.
    pub(crate) last: u64,
    /// Term of the vote.
    pub(crate) term: u64,
}

#[derive(Debug)]
pub(crate) struct Watermark {
    disk: Arc<dyn Disk>,
    file: File,
    /// The last index and term that were written to the log, whether or not they are durable yet.
    noted: Mutex<DurableMark>,
}

impl Watermark {
    /// Opens or creates the watermark file. A damaged file is treated as empty.
    pub(crate) fn open(disk: Arc<dyn Disk>, path: &Path) -> io::Result<Self> {
        let known = match std::fs::read(path) {
            Ok(record) => codec::decode(&record).ok(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let watermark = Self { disk, file, noted: Mutex::new(known.unwrap_or_default()) };
        if known.is_none() {
            watermark.keep(DurableMark::default())?;
            watermark.disk.sync_file(&watermark.file)?;
        }
        Ok(watermark)
    }

    fn lock(&self) -> MutexGuard<'_, DurableMark> {
        self.noted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last index and term that were recorded. Right after opening, these are the values in the file.
    pub(crate) fn noted(&self) -> DurableMark {
        *self.lock()
    }

    /// Records that entries up to this one were appended.
    pub(crate) fn note_last(&self, last: u64) {
        let mut noted = self.lock();
        noted.last = noted.last.max(last);
    }

    /// Records a vote in this term.
    pub(crate) fn note_term(&self, term: u64) {
        let mut noted = self.lock();
        noted.term = noted.term.max(term);
    }

    /// Durably lowers the watermark to the index `last`. Called before the log is truncated, so that after a crash the
    /// truncated entries are not reported as lost.
    pub(crate) fn lower(&self, last: u64) -> io::Result<()> {
        let lowered = {
            let mut noted = self.lock();
            noted.last = noted.last.min(last);
            *noted
        };
        self.keep(lowered)?;
        self.disk.sync_file(&self.file)
    }

    /// Writes a mark to the file, without syncing it. The log must be durable up to that mark.
    pub(crate) fn keep(&self, reached: DurableMark) -> io::Result<()> {
        self.disk.write_at(&self.file, &codec::encode(&reached).map_err(invalid)?, 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::disk::SystemDisk;

    #[test]
    fn a_damaged_watermark_counts_as_empty() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("reached");
        let open = || Watermark::open(Arc::new(SystemDisk), &path).unwrap();
        let watermark = open();
        watermark.note_last(7);
        watermark.note_term(2);
        watermark.keep(watermark.noted()).unwrap();
        watermark.note_last(9);
        assert_eq!(open().noted(), DurableMark { last: 7, term: 2 });
        watermark.lower(3).unwrap();
        assert_eq!(open().noted(), DurableMark { last: 3, term: 2 });
        std::fs::write(&path, b"damaged").unwrap();
        assert_eq!(open().noted(), DurableMark::default());
    }
}
