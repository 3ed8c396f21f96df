//! Stores the vote, the commit index and the purge mark (the ID of the last purged entry) in sled.
//!
//! sled's flush does not guarantee durability: it syncs only a range of the data file, without metadata and without a
//! write barrier. This module therefore syncs the file again after each flush.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use sled::{Db, Tree};
use tokio::time::Instant;

use crate::storage::disk::Disk;

/// The size of sled's cache, which is small because there are only a few values.
const CACHE_BYTES: u64 = 1024 * 1024;

/// How long to wait for the database lock, which a previous instance in this process may still hold.
const OPEN_WAIT: Duration = Duration::from_secs(2);
const OPEN_PAUSE: Duration = Duration::from_millis(5);

/// Limits how often hints cause disk writes. At most once per interval, a new hint makes the next [`HardState::sync`] write
/// to disk.
const HINT_INTERVAL: Duration = Duration::from_secs(1);

/// A sled database of named values, stored in its own directory.
#[derive(Debug)]
pub(super) struct HardState {
    disk: Arc<dyn Disk>,
    db: Db,
    values: Tree,
    /// sled's data file, opened a second time in order to sync it.
    file: File,
    is_unsynced: AtomicBool,
    /// Held during a sync. Without this lock, a second caller could find nothing to sync, and return while the first caller's
    /// sync is still running.
    syncing: Mutex<()>,
    hinted: Mutex<Option<Instant>>,
}

impl HardState {
    /// Opens or creates the database in `dir`.
    ///
    /// # Errors
    /// Returns sled's errors as [`io::Error`], with the kind [`io::ErrorKind::InvalidData`] if a file is damaged.
    pub(super) fn open(disk: Arc<dyn Disk>, dir: &Path) -> io::Result<Self> {
        remove_unfinished_snapshots(dir)?;
        remove_unwritten_conf(dir)?;
        let db = open_db(dir)?;
        let values = db.open_tree("hard").map_err(io_error)?;
        let file = File::options().read(true).write(true).open(dir.join("db"))?;
        let is_unsynced = AtomicBool::default();
        let syncing = Mutex::default();
        let hinted = Mutex::default();
        let state = Self { disk, db, values, file, is_unsynced, syncing, hinted };
        state.sync_all()?;
        Ok(state)
    }

    pub(super) fn get(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(self.values.get(name).map_err(io_error)?.map(|value| value.to_vec()))
    }

    /// Sets a value; it is durable after the next [`Self::sync`].
    pub(super) fn put(&self, name: &str, value: &[u8]) -> io::Result<()> {
        self.values.insert(name, value).map_err(io_error)?;
        self.is_unsynced.store(true, Ordering::Release);
        Ok(())
    }

    /// Sets a hint: a value that becomes durable eventually, but not necessarily with the next [`Self::sync`].
    pub(super) fn hint(&self, name: &str, value: &[u8]) -> io::Result<()> {
        self.values.insert(name, value).map_err(io_error)?;
        let mut hinted = self.hinted.lock().unwrap_or_else(PoisonError::into_inner);
        if hinted.is_none_or(|at| at.elapsed() >= HINT_INTERVAL) {
            *hinted = Some(Instant::now());
            self.is_unsynced.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Makes all values from [`Self::put`] durable. Recent hints may remain unsynced.
    pub(super) fn sync(&self) -> io::Result<()> {
        let _guard = self.syncing.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.is_unsynced.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        let synced = self.sync_all();
        if synced.is_err() {
            self.is_unsynced.store(true, Ordering::Release);
        }
        synced
    }

    /// Makes all values durable, including hints.
    pub(super) fn sync_all(&self) -> io::Result<()> {
        self.db.flush().map_err(io_error)?;
        self.disk.sync_file(&self.file)
    }
}

/// sled writes a snapshot of its page table at each start. If a full disk or a crash interrupts that, sled would later read
/// the temporary file, and report corruption. The previous snapshot is deleted only after the rename, so nothing is lost.
fn remove_unfinished_snapshots(dir: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "generating") {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// sled never syncs its file `conf`, so a power failure soon after the first start can leave only zeros in it. sled refuses
/// to open such a file, but writes a missing one again.
fn remove_unwritten_conf(dir: &Path) -> io::Result<()> {
    let path = dir.join("conf");
    match std::fs::read(&path) {
        Ok(bytes) if bytes.iter().all(|byte| *byte == 0) => std::fs::remove_file(path),
        // sled reports a file that cannot be read.
        _ => Ok(()),
    }
}

fn open_db(dir: &Path) -> io::Result<Db> {
    // Add up the pauses, because a paused Tokio clock does not advance while this thread sleeps.
    let mut waited = Duration::ZERO;
    loop {
        match sled::Config::new().path(dir).cache_capacity(CACHE_BYTES).flush_every_ms(None).open() {
            // This is how sled reports that its file is locked.
            Err(sled::Error::Io(error)) if error.kind() == io::ErrorKind::Other && waited < OPEN_WAIT => {
                std::thread::sleep(OPEN_PAUSE);
                waited += OPEN_PAUSE;
            }
            opened => return opened.map_err(io_error),
        }
    }
}

fn io_error(error: sled::Error) -> io::Error {
    match error {
        sled::Error::Io(error) => error,
        sled::Error::Corruption { .. } => io::Error::new(io::ErrorKind::InvalidData, error.to_string()),
        error => io::Error::other(error.to_string()),
    }
}
