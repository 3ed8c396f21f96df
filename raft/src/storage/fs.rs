//! File system helpers for a replica's files: atomic writes of owner-only files, and running blocking I/O outside the
//! async worker threads.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use tokio::runtime::{Handle, RuntimeFlavor};

use crate::format::codec::CodecError;

/// Runs blocking disk work off the async threads.
///
/// On a single-threaded runtime, as in the simulation, the work runs inline, because a seed could not reproduce the
/// interleaving of two threads.
///
/// # Errors
/// Returns the error of `work`. Also fails if `work` panics, or if the runtime shuts down before `work` runs.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => work(),
        _ => tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?,
    }
}

/// Replaces a file atomically. Only its owner may read it.
pub(crate) fn write_private(path: &Path, contents: &[u8]) -> io::Result<()> {
    // Each file has its own temporary name, because two files of the directory may be written at the same time.
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let mut file = private_files::create(temporary.as_ref(), private_files::OWNER_ONLY)?;
    file.write_all(contents)?;
    file.sync_all()?;
    std::fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), sync_dir)
}

/// Syncs a directory, so that new and renamed files in it survive a crash.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Wraps a [`CodecError`] in an I/O error of the kind [`io::ErrorKind::InvalidData`].
pub(crate) fn invalid(error: CodecError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
