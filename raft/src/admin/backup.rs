//! Writes and reads backups while the replica is running. A backup is a single file that contains all resources.

use std::io;
use std::path::PathBuf;

use store::{Revision, State, Store};

use crate::RaftStore;
use crate::admin::backup_file;
use crate::errors::{BackupError, OpenError};
use crate::open::blocking;

impl RaftStore {
    /// Writes all resources to a file, from a state that includes every acknowledged write. Secrets in the backup are
    /// encrypted, so the key file must be backed up too, in a separate location.
    ///
    /// # Errors
    /// If no leader confirms that the state is up to date, or the file cannot be written.
    pub async fn backup(&self, path: impl Into<PathBuf>) -> Result<Revision, BackupError> {
        let state = self.consistent().await?;
        let path = path.into();
        let keys = self.credentials().keys();
        let work = move || {
            backup_file::write(&path, &state, &keys)?;
            Ok(state.revision())
        };
        tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
    }

    /// Reads a backup of this Raft group, or of another group that has the same sealing keys (the keys that encrypt secrets).
    ///
    /// # Errors
    /// If the file cannot be read; [`OpenError::KeyLost`] if this group lacks the key that decrypts the backup's secrets.
    pub async fn read_backup(&self, path: impl Into<PathBuf>) -> Result<State, OpenError> {
        let path = path.into();
        let keys = self.credentials().keys();
        let dir = self.dir().path().to_owned();
        blocking(move || backup_file::read(&path, &keys).map_err(|error| OpenError::from_io(&dir, &path, error))).await
    }
}
