//! The system calls on which the durability of the log and the snapshots depends. The simulation injects its faults here.

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::storage::fs;

/// Writes and syncs files. A power failure can undo any change that was not synced, or a part of it.
pub(crate) trait Disk: Debug + Send + Sync {
    /// Writes all of `bytes`. After an error, a part of them may be in the file.
    fn write_at(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Makes the content and the size of a file durable, but not its name.
    fn sync_file(&self, file: &File) -> io::Result<()>;

    /// Makes the new, renamed and deleted entries of a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Creates a directory unless it exists, and makes its name durable.
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        std::fs::create_dir_all(dir)?;
        dir.parent().map_or(Ok(()), |parent| self.sync_dir(parent))
    }
}

/// The disk of the operating system.
#[derive(Debug)]
pub(crate) struct SystemDisk;

impl Disk for SystemDisk {
    fn write_at(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        file.write_all_at(bytes, offset)
    }

    fn sync_file(&self, file: &File) -> io::Result<()> {
        file.sync_data()
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        fs::sync_dir(dir)
    }
}
