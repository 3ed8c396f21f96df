//! The simulated disk below the real log, sled and snapshots. The disk can be slow, fail in the middle of an operation, and lose
//! or tear what was not synced (see [`super::page_cache`]).

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::page_cache::{Crash, PageCache};
use crate::storage::disk::Disk;

/// A kind of file whose syncs a planted bug skips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncTarget {
    LogFile,
    Sled,
    Snapshot,
    Directory,
}

impl SyncTarget {
    fn includes(self, root: &Path, file: &File) -> bool {
        let inode = file.metadata().expect("the file is open").ino();
        let is_same = |path: PathBuf| path.metadata().is_ok_and(|other| other.ino() == inode);
        let is_in = |dir| root.join(dir).read_dir().into_iter().flatten().flatten().any(|entry| is_same(entry.path()));
        match self {
            Self::LogFile => is_in("log/entries"),
            Self::Snapshot => is_in("snapshots"),
            Self::Sled => is_same(root.join("log/db")),
            Self::Directory => false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Health {
    Good,
    /// The disk completes this many more writes and syncs.
    FailsAfter(usize),
    /// A call has failed, and so do all others until the replica restarts.
    Failed,
}

#[derive(Debug)]
struct Device {
    cache: PageCache,
    /// The number of crashes so far.
    epoch: u64,
    health: Health,
    is_slow: bool,
    skipped: Option<SyncTarget>,
}

impl Device {
    /// Counts a write or sync, and decides whether it succeeds.
    fn admit_call(&mut self) -> io::Result<()> {
        self.health = match self.health {
            Health::Good => Health::Good,
            Health::FailsAfter(0) | Health::Failed => Health::Failed,
            Health::FailsAfter(calls) => Health::FailsAfter(calls - 1),
        };
        if self.health == Health::Failed { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

/// The disk of one machine. Clones share the disk.
#[derive(Clone, Debug)]
pub(crate) struct SimDisk(Arc<Mutex<Device>>);

impl SimDisk {
    pub(crate) fn new(skipped: Option<SyncTarget>) -> Self {
        let device = Device { cache: PageCache::new(), epoch: 0, health: Health::Good, is_slow: false, skipped };
        Self(Arc::new(Mutex::new(device)))
    }

    fn lock(&self) -> MutexGuard<'_, Device> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The data directory, until the next crash.
    pub(crate) fn root(&self) -> PathBuf {
        self.lock().cache.root().to_owned()
    }

    /// Returns the disk as a replica sees it. All calls fail after the next crash.
    pub(crate) fn mount(&self) -> Arc<dyn Disk> {
        Arc::new(Mount { disk: self.clone(), epoch: self.lock().epoch })
    }

    /// Ends the replica that uses the disk. The next replica finds a working disk.
    pub(crate) fn crash(&self, crash: Crash) {
        let mut device = self.lock();
        device.cache.crash(crash).expect("the temporary directory works");
        device.epoch += 1;
        device.health = Health::Good;
    }

    /// Lets this many more writes and syncs succeed. The next one, if it is a write, is done halfway.
    pub(crate) fn fail_after(&self, calls: usize) {
        let mut device = self.lock();
        if device.health != Health::Failed {
            device.health = Health::FailsAfter(calls);
        }
    }

    /// Cancels [`Self::fail_after`]. Returns true if a call has already failed, so that the replica must restart.
    pub(crate) fn repair(&self) -> bool {
        let mut device = self.lock();
        if device.health != Health::Failed {
            device.health = Health::Good;
        }
        device.health == Health::Failed
    }

    pub(crate) fn slow(&self, is_slow: bool) {
        self.lock().is_slow = is_slow;
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.lock().is_slow
    }
}

#[derive(Debug)]
struct Mount {
    disk: SimDisk,
    epoch: u64,
}

impl Mount {
    fn lock(&self) -> io::Result<MutexGuard<'_, Device>> {
        let device = self.disk.lock();
        if device.epoch == self.epoch { Ok(device) } else { Err(io::Error::other("the replica has crashed")) }
    }
}

impl Disk for Mount {
    fn write_at(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        let admitted = self.lock()?.admit_call();
        file.write_all_at(if admitted.is_ok() { bytes } else { &bytes[..bytes.len() / 2] }, offset)?;
        admitted
    }

    fn sync_file(&self, file: &File) -> io::Result<()> {
        let mut device = self.lock()?;
        device.admit_call()?;
        match device.skipped {
            Some(target) if target.includes(device.cache.root(), file) => Ok(()),
            _ => device.cache.sync_file(file),
        }
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut device = self.lock()?;
        device.admit_call()?;
        if device.skipped == Some(SyncTarget::Directory) { Ok(()) } else { device.cache.sync_dir(dir) }
    }
}
