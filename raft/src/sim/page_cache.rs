//! Models what a crash leaves of a directory tree.
//!
//! The real files stand for the page cache of the operating system, so any code can use them, sled included. Beside them, this
//! module remembers each file and directory as it was at its last sync. A power failure mixes the two versions: each sector,
//! each file size and each directory entry independently keeps the old or the new value.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The unit in which a write is torn. Real sectors are larger, but so are real log entries.
pub(super) const SECTOR_BYTES: usize = 64;

/// How a replica ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Crash {
    /// The process is killed. Its unsynced changes stay visible, and stay unsynced.
    Process,
    /// The machine loses power. The seed chooses which unsynced changes survive.
    Power { seed: u64 },
}

type Inode = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Node {
    Dir,
    File(Inode),
}

/// The entries of a directory, by their path below the root.
type Listing = BTreeMap<PathBuf, Node>;

#[derive(Debug)]
struct TrackedFile {
    /// Keeps the content readable, and the inode number in use, after the file is deleted.
    file: File,
    synced: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct PageCache {
    root: TempDir,
    files: BTreeMap<Inode, TrackedFile>,
    /// Each directory as it was at its last sync, by its path below the root.
    synced_dirs: BTreeMap<PathBuf, Listing>,
}

/// Creates a directory, in memory if the system has such a file system.
pub(super) fn create_temp_dir() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a temporary directory can be created")
}

impl PageCache {
    pub(super) fn new() -> Self {
        Self { root: create_temp_dir(), files: BTreeMap::new(), synced_dirs: BTreeMap::new() }
    }

    pub(super) fn root(&self) -> &Path {
        self.root.path()
    }

    /// Records the content of a file as durable. The file must be open for reading.
    pub(super) fn sync_file(&mut self, file: &File) -> io::Result<()> {
        self.files.insert(file.metadata()?.ino(), TrackedFile { file: file.try_clone()?, synced: read(file)? });
        Ok(())
    }

    /// Records the entries of a directory as durable.
    pub(super) fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        let dir = dir.strip_prefix(self.root()).map_err(io::Error::other)?;
        let listing = self.list(dir)?;
        self.synced_dirs.insert(dir.to_owned(), listing);
        let listed: Vec<Node> = self.synced_dirs.values().flat_map(Listing::values).copied().collect();
        let is_deleted = |file: &File| file.metadata().is_ok_and(|metadata| metadata.nlink() == 0);
        self.files.retain(|inode, tracked| listed.contains(&Node::File(*inode)) || !is_deleted(&tracked.file));
        Ok(())
    }

    /// Moves the tree to a new root, out of reach of the crashed replica, whose tasks and file locks may outlive it.
    pub(super) fn crash(&mut self, crash: Crash) -> io::Result<()> {
        let mut next = Self::new();
        match crash {
            Crash::Power { seed } => self.copy_survivors(Path::new(""), &mut next, seed)?,
            Crash::Process => {
                self.copy_all(Path::new(""), next.root())?;
                next.files = std::mem::take(&mut self.files);
                next.synced_dirs = std::mem::take(&mut self.synced_dirs);
            }
        }
        *self = next;
        Ok(())
    }

    /// Lists the current entries of a directory, and starts to track its new files.
    fn list(&mut self, dir: &Path) -> io::Result<Listing> {
        let mut listing = Listing::new();
        let path = self.root().join(dir);
        for entry in fs::read_dir(&path)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            let node = if metadata.is_dir() { Node::Dir } else { Node::File(metadata.ino()) };
            listing.insert(dir.join(entry.file_name()), node);
            if node == Node::Dir || self.files.contains_key(&metadata.ino()) {
                continue;
            }
            let file = File::open(entry.path())?;
            if entry.file_name().as_bytes().starts_with(b"snap.") {
                // sled's own syncs cannot be intercepted. Before sled gives a file this name, it syncs that file and `db`.
                self.sync_file(&file)?;
                self.sync_file(&File::open(path.join("db"))?)?;
            } else {
                self.files.insert(metadata.ino(), TrackedFile { file, synced: Vec::new() });
            }
        }
        Ok(listing)
    }

    /// Copies a directory as it is now, and tracks the copies in place of the originals.
    fn copy_all(&mut self, dir: &Path, root: &Path) -> io::Result<()> {
        for (path, node) in self.list(dir)? {
            let target = root.join(&path);
            let Node::File(inode) = node else {
                fs::create_dir(target)?;
                self.copy_all(&path, root)?;
                continue;
            };
            let original = self.files.remove(&inode).expect("listed files are tracked");
            fs::write(&target, read(&original.file)?)?;
            let file = File::open(target)?;
            let copy = file.metadata()?.ino();
            self.files.insert(copy, TrackedFile { file, synced: original.synced });
            let names = self.synced_dirs.values_mut().flat_map(Listing::values_mut);
            names.filter(|named| **named == node).for_each(|named| *named = Node::File(copy));
        }
        Ok(())
    }

    /// Copies the part of a directory that survives a power failure, and records the copy as durable.
    fn copy_survivors(&mut self, dir: &Path, next: &mut Self, seed: u64) -> io::Result<()> {
        let current = self.list(dir)?;
        let synced = self.synced_dirs.remove(dir).unwrap_or_default();
        for path in current.keys().chain(synced.keys()).collect::<BTreeSet<_>>() {
            // Each name has its own generator, so that the random name of a temporary file affects no other file.
            let mut rng = StdRng::seed_from_u64(xxh3_64_with_seed(path.as_os_str().as_bytes(), seed));
            let target = next.root().join(path);
            match if rng.random() { current.get(path) } else { synced.get(path) } {
                None => {}
                Some(Node::Dir) => {
                    fs::create_dir(target)?;
                    self.copy_survivors(path, next, seed)?;
                }
                Some(Node::File(inode)) => {
                    let tracked = &self.files[inode];
                    fs::write(&target, tear(&tracked.synced, read(&tracked.file)?, &mut rng))?;
                    next.sync_file(&File::open(target)?)?;
                }
            }
        }
        let listing = next.list(dir)?;
        next.synced_dirs.insert(dir.to_owned(), listing);
        Ok(())
    }
}

fn read(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.metadata()?.len() as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

/// Mixes two versions of a file. Space that was added but not written reads as zeros.
fn tear(synced: &[u8], current: Vec<u8>, rng: &mut StdRng) -> Vec<u8> {
    if synced == current {
        return current;
    }
    let len = if rng.random() { current.len() } else { synced.len() };
    let mut torn = vec![0; len];
    let kept = len.min(synced.len());
    torn[..kept].copy_from_slice(&synced[..kept]);
    let written_share = [0.0, 0.5, 0.9, 1.0][rng.random_range(0..4)];
    for (old, new) in torn.chunks_mut(SECTOR_BYTES).zip(current.chunks(SECTOR_BYTES)) {
        let bytes = old.len().min(new.len());
        if old[..bytes] != new[..bytes] && rng.random_bool(written_share) {
            old[..bytes].copy_from_slice(&new[..bytes]);
        }
    }
    torn
}
