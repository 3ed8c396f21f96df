//! The handle to a snapshot file, which openraft passes between the state machine and the network layer.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use store::State;

use super::raft_types::SnapshotMeta;

/// The content of a snapshot.
#[derive(Clone, Debug)]
pub(crate) struct Contents {
    pub(crate) meta: SnapshotMeta,
    pub(crate) state: State,
}

/// An open snapshot file. The handle stays readable even after a newer snapshot has replaced the file on disk.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotFile {
    path: PathBuf,
    file: Arc<File>,
    decoded: Option<Contents>,
}

impl SnapshotFile {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { path: path.to_owned(), file: Arc::new(File::open(path)?), decoded: None })
    }

    /// Creates a file; fails if it exists.
    pub(crate) fn create(path: PathBuf) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        Ok(Self { path, file: Arc::new(file), decoded: None })
    }

    /// Renames the file. Existing clones can still read it.
    pub(crate) fn rename(self, path: PathBuf) -> io::Result<Self> {
        std::fs::rename(&self.path, &path)?;
        Ok(Self { path, file: self.file, decoded: None })
    }

    /// Caches the decoded contents of a received snapshot, so that the file is decoded only once. [`Self::rename`]
    /// drops the cache.
    pub(crate) fn with_decoded(self, contents: Contents) -> Self {
        Self { decoded: Some(contents), ..self }
    }

    pub(crate) fn decoded(&self) -> Option<&Contents> {
        self.decoded.as_ref()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    pub(crate) fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Reads at most `bytes_max` bytes, starting at `offset`. Returns an empty chunk at the end of the file.
    pub(crate) fn read_chunk(&self, offset: u64, bytes_max: usize) -> io::Result<Vec<u8>> {
        let left = usize::try_from(self.len()?.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut chunk = vec![0; left.min(bytes_max)];
        self.file.read_exact_at(&mut chunk, offset)?;
        Ok(chunk)
    }

    /// Deletes a file that was not received completely.
    pub(crate) fn discard(self) {
        if let Err(error) = std::fs::remove_file(&self.path) {
            tracing::warn!(%error, path = %self.path.display(), "could not delete an incomplete snapshot, will retry at the next start");
        }
    }

    pub(crate) fn write_chunk(&self, offset: u64, chunk: &[u8]) -> io::Result<()> {
        self.file.write_all_at(chunk, offset)
    }
}
