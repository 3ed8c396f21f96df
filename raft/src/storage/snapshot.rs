//! Writes and reads snapshot files. A backup has the same format.
//!
//! A file is `magic | frames | xxh3-64 of all preceding bytes`, and a frame is
//! `length (4 bytes, little endian) | record`. The first record is the header. The remaining records are the resources,
//! ordered by key. In a backup, unencrypted copies of some of them come first; the later record of a key replaces the
//! earlier one. A file is written under a temporary name, synced and renamed, and then its directory is synced. Only
//! then may the log be purged.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use model::Resource;
use serde::{Deserialize, Serialize};
use store::{Revision, State};
use xxhash_rust::xxh3::Xxh3;

use crate::format::codec::{self, CodecError};
use crate::format::raft_types::{SnapshotMeta, log_id, log_id_record, membership, membership_record};
use crate::format::record::{LogIdRecord, MembershipRecord, ResourceRecord};
use crate::format::secret_encryption::Keyring;
use crate::format::snapshot_file::{Contents, SnapshotFile};
use crate::storage::disk::{Disk, SystemDisk};
use crate::storage::fs::{invalid, sync_dir};
use crate::storage::throttled_writer::{ThrottledDisk, ThrottledWriter};

const MAGIC: &[u8; 8] = b"kumasnap";
const SUFFIX: &str = "snapshot";
const TEMPORARY: &str = "tmp";

/// The minimum number of resources per decoding thread. With fewer resources, an extra thread is not worth its
/// overhead.
const RESOURCES_PER_THREAD_MIN: usize = 1000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Header {
    last: Option<LogIdRecord>,
    membership: MembershipRecord,
    id: String,
    revision: u64,
    resources: u64,
}

/// The directory of snapshots.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotDir {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl SnapshotDir {
    /// Opens or creates the directory and deletes incomplete files.
    pub(crate) fn open(dir: PathBuf) -> io::Result<Self> {
        Self::open_on(Arc::new(SystemDisk), dir)
    }

    /// Like [`Self::open`], on any disk.
    pub(crate) fn open_on(disk: Arc<dyn Disk>, dir: PathBuf) -> io::Result<Self> {
        disk.create_dir(&dir)?;
        for entry in std::fs::read_dir(&dir)? {
            let path = entry?.path();
            if path.extension().is_some_and(|e| e == TEMPORARY) {
                std::fs::remove_file(path)?;
            }
        }
        // A process may have been killed right after it renamed the snapshot that allows the next purge.
        disk.sync_dir(&dir)?;
        Ok(Self { disk, dir })
    }

    pub(crate) fn newest(&self) -> io::Result<Option<SnapshotFile>> {
        let Some(path) = self.files()?.pop() else { return Ok(None) };
        SnapshotFile::open(&path).map(Some)
    }

    /// Lists the complete snapshot files, oldest first. File names start with the zero-padded log index, so they sort
    /// by age.
    fn files(&self) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for entry in std::fs::read_dir(&self.dir)? {
            let path = entry?.path();
            if path.extension().is_some_and(|e| e == SUFFIX) {
                files.push(path);
            }
        }
        files.sort();
        Ok(files)
    }

    /// Creates an empty file for a snapshot from the leader.
    pub(crate) fn receive(&self) -> io::Result<SnapshotFile> {
        SnapshotFile::create(self.dir.join(format!("{:016x}.{TEMPORARY}", rand::random::<u64>())))
    }

    /// Writes a snapshot at a throttled rate, because the log shares the same disk. When this function returns, the new
    /// file is durable and older snapshots have been deleted.
    pub(crate) fn write(&self, meta: &SnapshotMeta, state: &State, keys: &Keyring) -> io::Result<SnapshotFile> {
        let temporary = self.receive()?;
        write_throttled(temporary.file(), meta, state, keys)?;
        self.keep(temporary, meta)
    }

    /// Stores a file from the leader as the newest snapshot. The caller must have verified the file with [`read`].
    pub(crate) fn keep(&self, received: SnapshotFile, meta: &SnapshotMeta) -> io::Result<SnapshotFile> {
        let received = if received.path().parent() == Some(&self.dir) { received } else { self.copy(&received)? };
        self.disk.sync_file(received.file())?;
        let index = meta.last_log_id.map_or(0, |id| id.index);
        let path = self.dir.join(format!("{index:020}-{}.{SUFFIX}", meta.snapshot_id));
        let kept = received.rename(path.clone())?;
        self.disk.sync_dir(&self.dir)?;
        for old in self.files()?.into_iter().filter(|old| *old < path) {
            std::fs::remove_file(old)?;
        }
        Ok(kept)
    }

    fn copy(&self, from: &SnapshotFile) -> io::Result<SnapshotFile> {
        let to = self.receive()?;
        let mut offset = 0;
        loop {
            let chunk = from.read_chunk(offset, 1 << 20)?;
            if chunk.is_empty() {
                return Ok(to);
            }
            to.write_chunk(offset, &chunk)?;
            offset += chunk.len() as u64;
        }
    }
}

/// Writes a backup to any path, atomically.
pub(crate) fn write_backup(path: &Path, copies: &[ResourceRecord], state: &State, keys: &Keyring) -> io::Result<()> {
    let meta = SnapshotMeta { snapshot_id: "backup".to_owned(), ..SnapshotMeta::default() };
    let temporary = path.with_extension(TEMPORARY);
    let file = private_files::create(&temporary, private_files::OWNER_ONLY)?;
    write_contents(&file, &meta, copies, state, keys)?;
    file.sync_all()?;
    std::fs::rename(&temporary, path)?;
    match path.parent() {
        Some(dir) if !dir.as_os_str().is_empty() => sync_dir(dir),
        _ => Ok(()),
    }
}

/// A writer that hashes all data that passes through it.
struct Hashing<W> {
    inner: W,
    hash: Xxh3,
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.hash.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

fn write_throttled(disk: impl ThrottledDisk, meta: &SnapshotMeta, state: &State, keys: &Keyring) -> io::Result<()> {
    write_contents(ThrottledWriter::new(disk), meta, &[], state, keys)
}

fn write_contents(
    to: impl Write,
    meta: &SnapshotMeta,
    copies: &[ResourceRecord],
    state: &State,
    keys: &Keyring,
) -> io::Result<()> {
    let mut out = Hashing { inner: BufWriter::with_capacity(1 << 18, to), hash: Xxh3::new() };
    out.write_all(MAGIC)?;
    let header = Header {
        last: meta.last_log_id.as_ref().map(log_id_record),
        membership: membership_record(&meta.last_membership),
        id: meta.snapshot_id.clone(),
        revision: state.revision().0,
        resources: (copies.len() + state.len()) as u64,
    };
    write_frame(&mut out, &header)?;
    copies.iter().try_for_each(|copy| write_frame(&mut out, copy))?;
    for resource in state.iter() {
        write_frame(&mut out, &ResourceRecord::from_resource(resource, keys).map_err(invalid)?)?;
    }
    let digest = out.hash.digest().to_le_bytes();
    out.inner.write_all(&digest)?;
    out.inner.flush()
}

fn write_frame<T: Serialize>(out: &mut impl Write, value: &T) -> io::Result<()> {
    let record = codec::encode(value).map_err(invalid)?;
    let length = u32::try_from(record.len()).map_err(|_| invalid(CodecError::TooLarge))?;
    out.write_all(&length.to_le_bytes())?;
    out.write_all(&record)
}

/// Reads and verifies a snapshot file, using up to `threads` threads to decode the resources.
///
/// # Errors
/// Returns disk I/O errors, or [`io::ErrorKind::InvalidData`] wrapping a [`CodecError`] if the file cannot be decoded.
pub(crate) fn read_on(file: &SnapshotFile, keys: &Keyring, threads: usize) -> io::Result<Contents> {
    read_with(file, |bytes| parse(bytes, keys, threads))
}

/// Reads and verifies a backup, and decrypts nothing.
///
/// # Errors
/// See [`read_on`].
pub(crate) fn read_records(path: &Path) -> io::Result<(Revision, Vec<ResourceRecord>)> {
    read_with(&SnapshotFile::open(path)?, |bytes| {
        let (header, records) = split(bytes)?;
        Ok((Revision(header.revision), records.into_iter().map(codec::decode).collect::<Result<_, _>>()?))
    })
}

fn read_with<T>(file: &SnapshotFile, parse: impl FnOnce(&[u8]) -> Result<T, CodecError>) -> io::Result<T> {
    let length = usize::try_from(file.len()?).map_err(|_| invalid(CodecError::TooLarge))?;
    let bytes = file.read_chunk(0, length)?;
    parse(&bytes).map_err(|error| {
        let error = match error {
            CodecError::Corrupted(what) => CodecError::Corrupted(format!("{}: {what}", file.path().display())),
            error => error,
        };
        invalid(error)
    })
}

/// Verifies a file, and returns its header and the records of its resources.
fn split(bytes: &[u8]) -> Result<(Header, Vec<&[u8]>), CodecError> {
    let short = || CodecError::Corrupted("snapshot is incomplete".to_owned());
    let (bytes, digest) = bytes.split_last_chunk::<8>().ok_or_else(short)?;
    let mut frames =
        bytes.strip_prefix(MAGIC).ok_or_else(|| CodecError::Corrupted("not a snapshot file".to_owned()))?;
    let mut next = || -> Result<Option<&[u8]>, CodecError> {
        if frames.is_empty() {
            return Ok(None);
        }
        let (length, rest) = frames.split_first_chunk::<4>().ok_or_else(short)?;
        let (frame, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize).ok_or_else(short)?;
        frames = rest;
        Ok(Some(frame))
    };
    // Decode the header before verifying the checksum, so that a file from a newer version is not reported as
    // corrupted.
    let header: Header = codec::decode(next()?.ok_or_else(short)?)?;
    if xxhash_rust::xxh3::xxh3_64(bytes) != u64::from_le_bytes(*digest) {
        return Err(CodecError::Corrupted("checksum of the snapshot does not match".to_owned()));
    }
    let mut records = Vec::with_capacity(usize::try_from(header.resources).unwrap_or(0).min(1 << 20));
    while let Some(frame) = next()? {
        records.push(frame);
    }
    if records.len() as u64 != header.resources {
        return Err(CodecError::Corrupted(
            "the snapshot does not have the number of resources that its header states".to_owned(),
        ));
    }
    Ok((header, records))
}

fn parse(bytes: &[u8], keys: &Keyring, threads: usize) -> Result<Contents, CodecError> {
    let (header, records) = split(bytes)?;
    let resources = resources(&records, keys, threads)?;
    Ok(Contents {
        meta: SnapshotMeta {
            last_log_id: header.last.map(log_id),
            last_membership: membership(&header.membership),
            snapshot_id: header.id,
        },
        state: State::restore(Revision(header.revision), resources),
    })
}

/// Reads a snapshot on a single thread, for use while the replica is serving requests.
///
/// # Errors
/// See [`read_on`].
pub(crate) fn read(file: &SnapshotFile, keys: &Keyring) -> io::Result<Contents> {
    file.decoded().cloned().map_or_else(|| read_on(file, keys, 1), Ok)
}

/// Decodes the resources. This is most of the work of a restart.
fn resources(records: &[&[u8]], keys: &Keyring, threads: usize) -> Result<Vec<Resource>, CodecError> {
    let decode = |records: &[&[u8]]| -> Result<Vec<Resource>, CodecError> {
        records.iter().map(|record| codec::decode::<ResourceRecord>(record)?.resource(keys)).collect()
    };
    let share = records.len().div_ceil(threads).max(RESOURCES_PER_THREAD_MIN);
    if share >= records.len() {
        return decode(records);
    }
    std::thread::scope(|scope| {
        let shares: Vec<_> = records.chunks(share).map(|records| scope.spawn(move || decode(records))).collect();
        let mut all = Vec::with_capacity(records.len());
        for share in shares {
            let decoded = share.join().map_err(|_| CodecError::Corrupted("a decoder panicked".to_owned()))?;
            all.extend(decoded?);
        }
        Ok(all)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::{Key, Labels, Spec, Timestamp, registry};
    use store::Txn;

    use super::*;
    use crate::storage::throttled_writer::tests::SlowDisk;

    fn contents(count: u64) -> Contents {
        let mut state = State::new();
        for n in 0..count {
            let key = Key::new(registry::SECRET, "default", &format!("s{n}"));
            let spec = Spec::from_typed(serde_json::json!({"data": "aHVzaA=="})).unwrap();
            state.apply(&Txn::new().put(key, Labels::new(), spec), Timestamp::UNIX_EPOCH, 1).unwrap();
        }
        let last_log_id = Some(log_id(LogIdRecord { term: 1, replica: 2, index: count }));
        Contents {
            meta: SnapshotMeta { last_log_id, last_membership: Default::default(), snapshot_id: "1-2".to_owned() },
            state,
        }
    }

    fn same(a: &Contents, b: &Contents) {
        assert_eq!(a.meta, b.meta);
        assert_eq!(a.state.revision(), b.state.revision());
        assert!(a.state.iter().eq(b.state.iter()));
    }

    #[test]
    fn a_large_snapshot_is_written_with_pauses() {
        let Contents { meta, state } = contents(9000);
        let mut disk = SlowDisk::new(Duration::from_millis(20));
        write_throttled(&mut disk, &meta, &state, &Keyring::generate()).unwrap();
        assert!(disk.rests.len() >= 2, "{:?}", disk.rests);
        assert!(disk.most_unsynced < 1 << 20, "{}", disk.most_unsynced);
    }

    #[test]
    fn a_snapshot_survives_encoding_and_hides_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let keys = Keyring::generate();
        let snapshots = SnapshotDir::open(dir.path().join("s")).unwrap();
        let written = contents(20);
        let file = snapshots.write(&written.meta, &written.state, &keys).unwrap();
        same(&read(&snapshots.newest().unwrap().unwrap(), &keys).unwrap(), &written);
        let bytes = file.read_chunk(0, usize::MAX).unwrap();
        assert!(!bytes.windows(8).any(|w| w == b"aHVzaA=="));
    }

    #[test]
    fn a_received_snapshot_is_decoded_once_and_its_content_is_not_kept() {
        let dir = tempfile::tempdir().unwrap();
        let keys = Keyring::generate();
        let written = contents(2);
        let snapshots = SnapshotDir::open(dir.path().to_owned()).unwrap();
        let empty = snapshots.receive().unwrap().with_decoded(written.clone());
        same(&read(&empty, &keys).unwrap(), &written);
        assert!(read(&snapshots.keep(empty, &written.meta).unwrap(), &keys).is_err());
    }

    #[test]
    fn many_resources_keep_their_order() {
        let dir = tempfile::tempdir().unwrap();
        let keys = Keyring::generate();
        let snapshots = SnapshotDir::open(dir.path().to_owned()).unwrap();
        let written = contents(3 * RESOURCES_PER_THREAD_MIN as u64 + 1);
        let file = snapshots.write(&written.meta, &written.state, &keys).unwrap();
        same(&read(&file, &keys).unwrap(), &written);
        same(&read_on(&file, &keys, 2).unwrap(), &written);
    }

    #[test]
    fn a_replaced_snapshot_stays_readable_while_open() {
        let dir = tempfile::tempdir().unwrap();
        let keys = Keyring::generate();
        let snapshots = SnapshotDir::open(dir.path().to_owned()).unwrap();
        let old = contents(3);
        let new = contents(12);
        let file = snapshots.write(&old.meta, &old.state, &keys).unwrap();
        snapshots.write(&new.meta, &new.state, &keys).unwrap();
        same(&read(&snapshots.newest().unwrap().unwrap(), &keys).unwrap(), &new);
        same(&read(&file, &keys).unwrap(), &old);
        assert_eq!(snapshots.files().unwrap().len(), 1);
    }

    #[test]
    fn every_damaged_byte_is_detected() {
        let keys = Keyring::generate();
        let dir = tempfile::tempdir().unwrap();
        let snapshots = SnapshotDir::open(dir.path().to_owned()).unwrap();
        let written = contents(2);
        let bytes = snapshots.write(&written.meta, &written.state, &keys).unwrap().read_chunk(0, usize::MAX).unwrap();
        for at in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[at] ^= 0x40;
            assert!(parse(&bad, &keys, 1).is_err(), "byte {at}");
            assert!(parse(&bytes[..at], &keys, 1).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn half_written_files_are_removed_at_open() {
        let dir = tempfile::tempdir().unwrap();
        let snapshots = SnapshotDir::open(dir.path().to_owned()).unwrap();
        snapshots.receive().unwrap();
        let snapshots = SnapshotDir::open(dir.path().to_owned()).unwrap();
        assert!(snapshots.newest().unwrap().is_none());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
