//! The data directory of a replica.
//!
//! ```text
//! lock            held by the process that uses the directory
//! replica         identity of the replica; written last when the directory is created
//! cluster.keys    sealing keys, unless they are configured elsewhere
//! key-check       recognizes the right sealing keys
//! cluster.pki     certificate authority and join secret, sealed; if there is a replica listener
//! removed         ids of removed replicas, one per line
//! expelled        exists if this replica was removed
//! imported        exists from the beginning of an import until the first start
//! log/            the log and the vote
//! snapshots/      the newest snapshot
//! ```

use std::fs::{File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::errors::OpenError;
use crate::format::codec;
use crate::format::raft_types::ReplicaId;
use crate::storage::fs::{invalid, sync_dir, write_private};

/// The number of random bits in a replica ID. IDs stay below 2^53, so that every JSON parser can represent them.
const ID_BITS: u32 = 48;

/// The bit in a replica ID that marks the replica as non-voting. The Raft membership contains the IDs, so any leader can tell
/// which replicas joined as non-voting.
pub(crate) const NON_VOTING: ReplicaId = 1 << ID_BITS;

/// How long to wait for the lock on the data directory. A previous process that is shutting down may still hold the
/// lock.
const LOCK_WAIT: Duration = Duration::from_secs(2);
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// The content of the file `replica`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Identity {
    id: ReplicaId,
    /// Whether the replica joined an existing group. Such a replica never creates a group.
    joined: bool,
    /// Whether the replica is a member of its group. A joining replica becomes a member when it has caught up with the
    /// log.
    admitted: bool,
}

/// An open and locked data directory.
#[derive(Debug)]
pub(crate) struct DataDir {
    path: PathBuf,
    /// The lock file. The lock is released when the file is dropped or the process ends.
    _lock: File,
    identity: Option<Identity>,
    /// Whether the replica became a member after the directory was opened.
    admitted_now: AtomicBool,
}

impl DataDir {
    /// Opens or creates the directory and locks it.
    pub(crate) fn open(path: &Path) -> Result<Self, OpenError> {
        let dir = Self::lock(path)?;
        if dir.identity.is_none() && dir.imported().exists() {
            return Err(OpenError::ImportInterrupted { path: path.to_owned() });
        }
        if dir.identity.is_none() && (dir.log().join("db").exists() || has_snapshot(&dir.snapshots())) {
            return Err(OpenError::Corrupted {
                path: path.to_owned(),
                detail: "it contains data, but the file `replica` is missing".to_owned(),
            });
        }
        Ok(dir)
    }

    /// Opens the directory as the target of an import. The directory must be new, or left over from an earlier import. The
    /// data of the earlier import is deleted. No replica can start in the directory until [`Self::initialise`] is called.
    pub(crate) fn open_for_import(path: &Path) -> Result<Self, OpenError> {
        let dir = Self::lock(path)?;
        Self::check_unserved(path)?;
        let clear = || {
            write_private(&dir.imported(), b"")?;
            [path.join("replica"), dir.pki(), dir.log(), dir.snapshots()].iter().try_for_each(|entry| dir.remove(entry))
        };
        clear().map_err(|error| OpenError::from_io(path, path, error))?;
        Ok(Self { identity: None, ..dir })
    }

    /// Fails if a replica has already run in the directory. Writes nothing.
    pub(crate) fn check_unserved(path: &Path) -> Result<(), OpenError> {
        let has = |entry| path.join(entry).exists();
        let is_served = ["replica", "log", "snapshots"].into_iter().any(has) && !has("imported");
        if is_served { Err(OpenError::Served { path: path.to_owned() }) } else { Ok(()) }
    }

    /// Marks the directory as used by a replica, so that no later import replaces its data.
    pub(crate) fn into_served(self) -> Result<Self, OpenError> {
        self.remove(&self.imported()).map_err(|error| OpenError::from_io(&self.path, &self.imported(), error))?;
        Ok(self)
    }

    /// Durably removes a file or subdirectory, if it exists.
    fn remove(&self, entry: &Path) -> io::Result<()> {
        match if entry.is_dir() { std::fs::remove_dir_all(entry) } else { std::fs::remove_file(entry) } {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| sync_dir(&self.path)),
        }
    }

    fn imported(&self) -> PathBuf {
        self.path.join("imported")
    }

    fn lock(path: &Path) -> Result<Self, OpenError> {
        let fail = |file: &Path| {
            let file = file.to_owned();
            move |error| OpenError::from_io(path, &file, error)
        };
        // Only the owner may read the directory, because it contains keys and secrets.
        private_files::create_dir(path).map_err(fail(path))?;
        make_private(path).map_err(fail(path))?;
        let lock_path = path.join("lock");
        let lock =
            File::options().write(true).create(true).truncate(false).open(&lock_path).map_err(fail(&lock_path))?;
        lock_file(&lock, path, &lock_path)?;
        let identity = path.join("replica");
        let known = match std::fs::read(&identity) {
            Ok(bytes) => Some(codec::decode::<Identity>(&bytes).map_err(|e| fail(&identity)(invalid(e)))?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(fail(&identity)(error)),
        };
        if known.is_none() {
            // The data directory may be new, so its name must become durable. Errors are ignored: the parent may be unreadable,
            // but such a parent was not created by this call.
            path.parent().map(sync_dir);
        }
        Ok(Self { path: path.to_owned(), _lock: lock, identity: known, admitted_now: AtomicBool::new(false) })
    }

    /// The ID of the replica; `None` in a new directory.
    pub(crate) fn id(&self) -> Option<ReplicaId> {
        self.identity.as_ref().map(|identity| identity.id)
    }

    /// Whether the replica joined a group that others created.
    pub(crate) fn joined(&self) -> bool {
        self.identity.as_ref().is_some_and(|identity| identity.joined)
    }

    /// Whether the replica is a member of its group.
    pub(crate) fn admitted(&self) -> bool {
        self.admitted_now.load(Ordering::Relaxed) || self.identity.as_ref().is_some_and(|identity| identity.admitted)
    }

    /// Stores the identity of a new replica.
    pub(crate) fn initialise(&mut self, id: ReplicaId, joined: bool) -> Result<(), OpenError> {
        let identity = Identity { id, joined, admitted: !joined };
        self.save(&identity)?;
        self.identity = Some(identity);
        Ok(())
    }

    /// Records on disk that the replica is a member of its group.
    pub(crate) fn admit(&self) -> Result<(), OpenError> {
        let Some(known) = &self.identity else { return Ok(()) };
        self.save(&Identity { admitted: true, ..known.clone() })?;
        self.admitted_now.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn save(&self, identity: &Identity) -> Result<(), OpenError> {
        let path = self.path.join("replica");
        let written = codec::encode(identity).map_err(invalid).and_then(|bytes| write_private(&path, &bytes));
        written.map_err(|e| OpenError::from_io(&self.path, &path, e))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    pub(crate) fn snapshots(&self) -> PathBuf {
        self.path.join("snapshots")
    }

    /// The file with the certificate authority and the join secret.
    pub(crate) fn pki(&self) -> PathBuf {
        self.path.join("cluster.pki")
    }

    /// The file with the IDs of removed replicas.
    pub(crate) fn removed(&self) -> PathBuf {
        self.path.join("removed")
    }

    /// Whether this replica was removed from its group.
    pub(crate) fn expelled(&self) -> bool {
        self.expelled_file().exists()
    }

    /// Records on disk whether this replica was removed from its group.
    pub(crate) fn set_expelled(&self, expelled: bool) -> io::Result<()> {
        match expelled {
            true => write_private(&self.expelled_file(), b""),
            false if self.expelled() => std::fs::remove_file(self.expelled_file()),
            false => Ok(()),
        }
    }

    fn expelled_file(&self) -> PathBuf {
        self.path.join("expelled")
    }

    /// Deletes the unencrypted copy of the join token, which a directory with an unsealed `cluster.pki` may have.
    pub(crate) fn remove_join_token(&self) -> io::Result<()> {
        self.remove(&self.path.join("join-token"))
    }

    /// The file with the sealing keys: the configured one, or the default.
    pub(crate) fn keys(&self, configured: Option<&Path>) -> PathBuf {
        configured.map_or_else(|| self.path.join("cluster.keys"), Path::to_owned)
    }

    /// The file that recognizes the right sealing keys.
    pub(crate) fn key_check(&self) -> PathBuf {
        self.path.join("key-check")
    }
}

/// Whether the replica in a data directory is a member of a group, and so needs no join token. `false` if the directory cannot
/// be read; opening it reports why.
pub fn is_member(data_dir: &Path) -> bool {
    let bytes = std::fs::read(data_dir.join("replica"));
    bytes.is_ok_and(|bytes| codec::decode::<Identity>(&bytes).is_ok_and(|identity| identity.admitted))
}

pub(crate) fn random_id() -> ReplicaId {
    (rand::random::<u64>() >> (u64::BITS - ID_BITS)).max(1)
}

/// Removes all group and world permissions from the directory. An existing directory, such as a mounted volume or a
/// directory that an operator created, may have such permissions.
fn make_private(path: &Path) -> io::Result<()> {
    let mode = std::fs::metadata(path)?.permissions().mode();
    if mode & 0o077 == 0 {
        return Ok(());
    }
    let directory = path.display();
    match std::fs::set_permissions(path, Permissions::from_mode(mode & 0o7700)) {
        Ok(()) => tracing::info!(%directory, "other users could read the data directory, restricted it to its owner"),
        Err(error) => tracing::warn!(%directory, %error, "other users can read the data directory: make it private"),
    }
    Ok(())
}

fn has_snapshot(dir: &Path) -> bool {
    std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
}

fn lock_file(lock: &File, path: &Path, lock_path: &Path) -> Result<(), OpenError> {
    // Add up the pauses, because a paused Tokio clock does not advance while this thread sleeps.
    let mut waited = Duration::ZERO;
    loop {
        match lock.try_lock() {
            Ok(()) => return Ok(()),
            Err(TryLockError::WouldBlock) if waited < LOCK_WAIT => {
                std::thread::sleep(LOCK_PAUSE);
                waited += LOCK_PAUSE;
            }
            Err(TryLockError::WouldBlock) => return Err(OpenError::Locked { path: path.to_owned() }),
            Err(TryLockError::Error(error)) => return Err(OpenError::from_io(path, lock_path, error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_others_can_read_becomes_private() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("store");
        std::fs::create_dir(&path).unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
        drop(DataDir::open(&path).unwrap());
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700);
    }
}
