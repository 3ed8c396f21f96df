//! The directories in which a proxy stores its configuration, with its private keys.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::{cache, replica};

/// The directory of the cache, and that of an ingress replica.
pub fn list_config_directories(work_dir: &Path) -> [PathBuf; 2] {
    [cache::DIRECTORY, replica::DIRECTORY].map(|name| work_dir.join(name))
}

/// Deletes the private keys and the configuration of a proxy that has stopped. Its own tasks may not have got that far.
pub fn delete_configuration(work_dir: &Path) {
    for directory in list_config_directories(work_dir) {
        if let Err(error) = std::fs::remove_dir_all(&directory)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, "could not delete {}", directory.display());
        }
    }
}
