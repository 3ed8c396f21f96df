//! The errors of starting a replica, of writing a backup, and of proposing a transaction.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use store::CommitError;

use crate::format::codec::CodecError;
use crate::format::raft_types::ReplicaId;

/// Why a backup failed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// No leader confirmed that this replica's state is up to date. The caller may retry.
    #[error(transparent)]
    Unconfirmed(#[from] store::ReadError),
    /// The backup file could not be written.
    #[error("could not write the backup: {0}")]
    Unwritten(#[from] io::Error),
}

/// Why a data directory could not be opened. The message says what the operator can do.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process, or another store in this process, has locked the directory.
    #[error("data directory {} is in use by another process", path.display())]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// The operating system reported an error for a file of the directory.
    #[error("data directory {}: cannot read or write {}: {source}", path.display(), file.display())]
    Unreadable {
        /// The data directory.
        path: PathBuf,
        /// The file or directory that was accessed.
        file: PathBuf,
        source: io::Error,
    },
    /// A newer version of the control plane wrote the data. The directory was not modified.
    #[error("data directory {} is from a newer version: {detail}; run that version or restore a backup", path.display())]
    Newer {
        /// The data directory.
        path: PathBuf,
        /// A description of the data that could not be read.
        detail: String,
    },
    /// The data is corrupted. The directory was not modified.
    #[error(
        "data directory {} is corrupted: {detail}; move it away and join again, or restore a backup",
        path.display()
    )]
    Corrupted {
        /// The data directory.
        path: PathBuf,
        /// A description of the data that could not be read.
        detail: String,
    },
    /// The key that decrypts the stored secrets is missing.
    #[error("data directory {}: sealing key is missing: {detail}; put the key file back", path.display())]
    KeyLost {
        /// The data directory.
        path: PathBuf,
        /// Names the missing key or key file.
        detail: String,
    },
    /// The key file cannot be read or written, or has other keys than the data needs.
    #[error("key file {} (store.raft.keyFile) {detail}", file.display())]
    KeyUnusable {
        /// The key file.
        file: PathBuf,
        /// What is wrong with the file, and the remedy.
        detail: String,
    },
    /// The group removed this replica.
    #[error(
        "data directory {}: replica {id} was removed from its group: move the directory away and join with an empty one",
        path.display()
    )]
    Removed {
        /// The data directory.
        path: PathBuf,
        id: u64,
    },
    /// An import into the directory did not finish.
    #[error("data directory {}: an import was interrupted; run `kuma-cp import` again", path.display())]
    ImportInterrupted {
        /// The data directory.
        path: PathBuf,
    },
    /// An import was refused because a control plane has already run with this data directory. The data was not
    /// modified.
    #[error(
        "data directory {}: a control plane has already run with it; move it away, or set another store.raft.dataDir",
        path.display()
    )]
    Served {
        /// The data directory.
        path: PathBuf,
    },
    /// The settings contradict each other or the contents of the data directory.
    #[error("raft settings: {0}")]
    Settings(String),
    /// The [`crate::StartCheck`] failed, so the replica stopped before it joined a group or voted.
    #[error("{0}")]
    Refused(String),
    /// Any other failure, with its cause.
    #[error("replica did not start: {0}")]
    Start(String),
}

impl OpenError {
    /// Converts an I/O error into the matching [`OpenError`], whose message tells the operator what to do. `path` is
    /// the data directory, and `file` is the file that was accessed.
    pub(crate) fn from_io(path: &Path, file: &Path, error: io::Error) -> Self {
        let path = path.to_owned();
        if let Some(codec) = error.get_ref().and_then(|inner| inner.downcast_ref::<CodecError>()) {
            let detail = codec.to_string();
            return match codec {
                CodecError::Newer { .. } | CodecError::UnknownKind(_) => Self::Newer { path, detail },
                CodecError::MissingKey(_) => Self::KeyLost { path, detail },
                CodecError::Corrupted(what) => Self::Corrupted { path, detail: what.clone() },
                CodecError::TooLarge => Self::Corrupted { path, detail },
            };
        }
        match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                Self::Corrupted { path, detail: error.to_string() }
            }
            _ => Self::Unreadable { path, file: file.to_owned(), source: error },
        }
    }
}

/// Why the proposal of a transaction failed, or why its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProposeError {
    /// This replica is not the leader, and nothing was written. Contains the leader's ID, if known.
    NotLeader(Option<ReplicaId>),
    /// No majority confirmed the log entry in time. The entry may still be committed.
    Unknown,
    /// The replica has stopped. Contains the reason.
    Stopped(String),
    /// The log entry would exceed the size limit of a record.
    TooLarge(String),
}

impl ProposeError {
    /// Converts this error into the error that the client receives. `waited` is the time spent on the write so far.
    pub(crate) fn commit_error(self, waited: Duration) -> CommitError {
        match self {
            Self::NotLeader(_) => {
                CommitError::NoLeader { waited_ms: u64::try_from(waited.as_millis()).unwrap_or(u64::MAX) }
            }
            Self::Unknown => CommitError::Unknown,
            Self::Stopped(why) => CommitError::Stopped(why),
            Self::TooLarge(why) => CommitError::Refused(why),
        }
    }
}
