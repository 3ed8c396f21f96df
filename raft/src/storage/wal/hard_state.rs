//! Stores the vote, the commit index and the purge mark (the ID of the last purged entry) in sled.
//!
//! sled's flush does not guarantee durability: it syncs only a range of the data file, without metadata and without a
//! write barrier. This module therefore syncs the file again after each flush.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

use sled::{Db, Tree};

/// The size of sled's cache, which is small because there are only a few values.
const CACHE_BYTES: u64 = 1024 * 1024;

/// How long to wait for the database lock, which a previous instance in this process may still hold.
const OPEN_WAIT: Duration = Duration::from_secs(2);

/// Limits how often hints cause disk writes. At most once per interval, a new hint makes the next [`HardState::sync`] write
/// to disk.
const HINT_INTERVAL: Duration = Duration::from_secs(1);

/// A sled database of named values, stored in its own directory.
#[derive(Debug)]
pub(super) struct HardState {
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
    pub(super) fn open(dir: &Path) -> io::Result<Self> {
        remove_unfinished_snapshots(dir)?;
        let db = open_db(dir)?;
        let values = db.open_tree("hard").map_err(io_error)?;
        let file = File::options().read(true).write(true).open(dir.join("db"))?;
        let is_unsynced = AtomicBool::default();
        let syncing = Mutex::default();
        let hinted = Mutex::default();
        let state = Self { db, values, file, is_unsynced, syncing, hinted };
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
        self.file.sync_data()
    }
}

/// sled writes a snapshot of its page table at each start. If a full disk or a crash interrupts that, sled would later read
/// the temporary file, and report corruption. The previous snapshot is deleted only after the rename, so nothing is lost.
fn remove_unfinished_snapshots(dir: &Path) -> io::Result<()> {
    std::fs::create_dir_all(dir)?;
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "generating") {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn open_db(dir: &Path) -> io::Result<Db> {
    let start = Instant::now();
    loop {
        match sled::Config::new().path(dir).cache_capacity(CACHE_BYTES).flush_every_ms(None).open() {
            // This is how sled reports that its file is locked.
            Err(sled::Error::Io(error)) if error.kind() == io::ErrorKind::Other && start.elapsed() < OPEN_WAIT => {
                std::thread::sleep(Duration::from_millis(5));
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
