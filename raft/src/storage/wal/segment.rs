//! A segment: one log file, which contains entries with consecutive indexes.
//!
//! The header is `KUMALOG | format (1 byte) | index of the first entry (8 bytes)`. Each entry is `length (4
//! bytes) | xxh3-64 of the value, seeded with the index (8 bytes) | value`. Numbers are little endian.
//! After the last entry there are zeros, which are written in advance so that a sync need not update the
//! file size. After a crash there may also be parts of entries that were never acknowledged.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::format::codec::CodecError;
use crate::storage::disk::Disk;
use crate::storage::fs::invalid;

const MAGIC: &[u8; 7] = b"KUMALOG";
const FORMAT: u8 = 1;
const FILE_HEAD_BYTES: usize = 16;
const RECORD_HEAD_BYTES: usize = 12;

/// How many bytes of zeros are preallocated after the last record.
const AHEAD_BYTES: u64 = 256 * 1024;

/// An open log file.
#[derive(Debug)]
pub(super) struct Segment {
    path: PathBuf,
    file: Arc<File>,
    first: u64,
    /// The offset of the end of each record.
    ends: Vec<u64>,
    /// The size of the file in bytes, including the preallocated zeros.
    len: u64,
}

fn name(first: u64) -> String {
    format!("{first:020}.log")
}

impl Segment {
    /// Creates the file for the entries starting at index `first`. If a file of that name already exists, it contains
    /// no entries and is overwritten.
    pub(super) fn create(dir: &Path, first: u64) -> io::Result<Self> {
        let path = dir.join(name(first));
        let file = File::options().read(true).write(true).create(true).truncate(true).mode(0o600).open(&path)?;
        Ok(Self { path, file: Arc::new(file), first, ends: Vec::new(), len: 0 })
    }

    /// Opens the file and reads it up to the first incomplete record. Changes nothing.
    ///
    /// # Errors
    /// Returns disk I/O errors, or [`io::ErrorKind::InvalidData`] wrapping [`CodecError::Newer`] or
    /// [`CodecError::Corrupted`].
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().read(true).write(true).open(path)?;
        let bytes = std::fs::read(path)?;
        let corrupted = |what: &str| invalid(CodecError::Corrupted(format!("{}: {what}", path.display())));
        let named = path.file_stem().and_then(|stem| stem.to_str()?.parse().ok());
        let first: u64 = named.ok_or_else(|| corrupted("the name is not the name of a log file"))?;
        let mut segment =
            Self { path: path.to_owned(), file: Arc::new(file), first, ends: Vec::new(), len: bytes.len() as u64 };
        let Some(head) = bytes.first_chunk::<FILE_HEAD_BYTES>().filter(|head| head.iter().any(|byte| *byte != 0))
        else {
            // The header is missing: the process crashed before the first record was durable.
            return Ok(segment);
        };
        let (magic, rest) = head.split_at(MAGIC.len());
        let (format, index) = rest.split_at(1);
        if magic != MAGIC || format == [0] {
            return Err(corrupted("it does not start like a log file"));
        }
        if format[0] > FORMAT {
            return Err(invalid(CodecError::Newer { found: format[0], reads: FORMAT }));
        }
        if index != first.to_le_bytes() {
            return Err(corrupted("its first entry does not match its file name"));
        }
        let mut at = FILE_HEAD_BYTES;
        while let Some(value) = record(&bytes[at..], segment.next()) {
            at += RECORD_HEAD_BYTES + value.len();
            segment.ends.push(at as u64);
        }
        Ok(segment)
    }

    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// Index after the last entry.
    pub(super) fn next(&self) -> u64 {
        self.first + self.ends.len() as u64
    }

    /// The offset of the end of the last record.
    pub(super) fn used(&self) -> u64 {
        self.ends.last().copied().unwrap_or_default()
    }

    /// Returns a shared handle to the file, so that the caller can sync it.
    pub(super) fn file(&self) -> Arc<File> {
        Arc::clone(&self.file)
    }

    /// The offset at which the record of an entry starts.
    fn start(&self, index: u64) -> u64 {
        if index == self.first { FILE_HEAD_BYTES as u64 } else { self.end_of(index - 1) }
    }

    /// The offset at which the record of an existing entry ends.
    pub(super) fn end_of(&self, index: u64) -> u64 {
        self.ends[(index - self.first) as usize]
    }

    /// Appends entries. `buffer` is scratch space that is reused between calls.
    ///
    /// # Errors
    /// Returns disk I/O errors. If the write fails, no entry is added.
    pub(super) fn append<'a>(
        &mut self,
        disk: &dyn Disk,
        values: impl Iterator<Item = &'a [u8]>,
        buffer: &mut Vec<u8>,
    ) -> io::Result<()> {
        buffer.clear();
        let mut at = self.used();
        if self.ends.is_empty() {
            at = 0;
            buffer.extend_from_slice(MAGIC);
            buffer.push(FORMAT);
            buffer.extend_from_slice(&self.first.to_le_bytes());
        }
        let count = self.ends.len();
        for (index, value) in (self.next()..).zip(values) {
            let len = u32::try_from(value.len()).map_err(|_| io::Error::other("log entry is too large"))?;
            buffer.extend_from_slice(&len.to_le_bytes());
            buffer.extend_from_slice(&xxh3_64_with_seed(value, index).to_le_bytes());
            buffer.extend_from_slice(value);
            self.ends.push(at + buffer.len() as u64);
        }
        let end = at + buffer.len() as u64;
        let len = if end > self.len { end + AHEAD_BYTES } else { self.len };
        if len > self.len {
            buffer.resize((len - at) as usize, 0);
        }
        let written = disk.write_at(&self.file, buffer, at);
        match written {
            Ok(()) => self.len = len,
            Err(_) => self.ends.truncate(count),
        }
        written
    }

    /// Reads existing entries from `from` up to but not including `to`. Stops after `bytes_max` bytes, but
    /// returns at least one entry.
    ///
    /// # Errors
    /// Returns disk I/O errors, or [`io::ErrorKind::InvalidData`] wrapping [`CodecError::Corrupted`] if an entry is
    /// damaged.
    pub(super) fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<(u64, Vec<u8>)>> {
        let start = self.start(from);
        let limit = start.saturating_add(bytes_max as u64);
        let mut end = from + 1;
        while end < to && self.start(end) < limit {
            end += 1;
        }
        let mut bytes = vec![0; (self.start(end) - start) as usize];
        self.file.read_exact_at(&mut bytes, start)?;
        let mut at = 0;
        let mut entries = Vec::with_capacity((end - from) as usize);
        for index in from..end {
            let Some(value) = record(&bytes[at..], index) else {
                let what = format!("{}: log entry {index} is damaged", self.path.display());
                return Err(invalid(CodecError::Corrupted(what)));
            };
            at += RECORD_HEAD_BYTES + value.len();
            entries.push((index, value.to_vec()));
        }
        Ok(entries)
    }

    /// Removes the entry at `from` and everything after it in the file. `from` must be the index of an existing entry,
    /// or [`Self::next`].
    pub(super) fn truncate(&mut self, from: u64) -> io::Result<()> {
        let end = if from == self.first { 0 } else { self.start(from) };
        self.file.set_len(end)?;
        self.ends.truncate((from - self.first) as usize);
        self.len = end;
        Ok(())
    }

    pub(super) fn delete(self) -> io::Result<()> {
        std::fs::remove_file(&self.path)
    }
}

/// Returns the value of the first record in `bytes`, or `None` if the record is incomplete or has a wrong checksum. The
/// checksum is seeded with `index`.
fn record(bytes: &[u8], index: u64) -> Option<&[u8]> {
    let (head, rest) = bytes.split_first_chunk::<RECORD_HEAD_BYTES>()?;
    let (len, checksum) = head.split_first_chunk::<4>()?;
    let value = rest.get(..u32::from_le_bytes(*len) as usize)?;
    (checksum == xxh3_64_with_seed(value, index).to_le_bytes()).then_some(value)
}
