//! The interface between the log and the disk.

use std::fmt::Debug;
use std::io;

use crate::storage::watermark::DurableMark;

/// Stores log entries by index, and a few named values such as the vote. Writes are readable immediately. They become durable
/// in call order, at the latest when [`LogBackend::sync`] returns.
pub(crate) trait LogBackend: Debug + Send + Sync + 'static {
    /// Atomically appends entries with consecutive indexes.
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
    /// Sets a hint: a named value that need not survive a crash. Hints are not ordered with other writes. After a crash, a
    /// hint may have an old value from before the last sync. A hint may also be newer than the last surviving log entry.
    fn hint(&self, name: &str, value: &[u8]) -> io::Result<()>;
    fn get(&self, name: &str) -> io::Result<Option<Vec<u8>>>;
    /// Makes all earlier writes durable, also those of a previous process.
    fn sync(&self) -> io::Result<()>;
    /// Makes the latest hints durable, which [`LogBackend::sync`] does not guarantee. Called when nothing has been
    /// written for a while.
    fn sync_hints(&self) -> io::Result<()> {
        Ok(())
    }
    /// Tests whether the disk works, by writing and syncing data that is not part of the log.
    fn probe(&self) -> io::Result<()> {
        Ok(())
    }
    /// The last index and term that were durable before the log was opened, as recorded in a separate file. If the log
    /// ends before that point, it has lost entries.
    fn reached(&self) -> DurableMark;
}
