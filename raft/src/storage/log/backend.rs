//! The interface between the log and the disk.

use std::fmt::Debug;
use std::io;

use crate::storage::watermark::DurableMark;

/// Stores numbered entries and a few named values. Writes can be read at once. They are durable, in the
/// order of the calls, when [`LogBackend::sync`] returns.
pub(crate) trait LogBackend: Debug + Send + Sync + 'static {
    /// Adds entries with consecutive indexes: all of them or none.
    fn append(&self, entries: &[(u64, Vec<u8>)]) -> io::Result<()>;
    /// The entries from `from` up to but not including `to`, in order. Stops after `bytes_max` bytes, but
    /// returns at least one entry.
    fn range(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<(u64, Vec<u8>)>>;
    /// The last entry.
    fn last(&self) -> io::Result<Option<(u64, Vec<u8>)>>;
    /// Removes all entries from this index on.
    fn truncate(&self, from: u64) -> io::Result<()>;
    /// Removes all entries up to and including this index.
    fn purge(&self, upto: u64) -> io::Result<()>;
    /// Sets a named value.
    fn put(&self, name: &str, value: &[u8]) -> io::Result<()>;
    /// Sets a hint: a named value that need not survive a crash. After a crash, the value may be older than the last
    /// sync, or newer than the last entry.
    fn hint(&self, name: &str, value: &[u8]) -> io::Result<()>;
    fn get(&self, name: &str) -> io::Result<Option<Vec<u8>>>;
    /// Makes all earlier writes durable.
    fn sync(&self) -> io::Result<()>;
    /// Makes the last hints durable too. Called when nothing was written for a while.
    fn sync_hints(&self) -> io::Result<()> {
        Ok(())
    }
    /// Writes and syncs something that does not change the log, to find out whether the disk works.
    fn probe(&self) -> io::Result<()> {
        Ok(())
    }
    /// How far the log was durable before it was opened, according to a separate file. If the log ends earlier, it has
    /// lost entries.
    fn reached(&self) -> DurableMark;
}
