//! The limit of open files. Each connection needs one, and the usual soft limit is below what the gates of a process allow.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Raises the soft limit of open files to the hard limit, and returns it. `None`, with a warning, if that fails.
pub fn raise_open_files() -> Option<u64> {
    let raised = getrlimit(Resource::RLIMIT_NOFILE).and_then(|(soft, hard)| {
        if soft < hard {
            setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
        }
        Ok(hard)
    });
    raised.inspect_err(|error| tracing::warn!(%error, "could not raise the limit of file descriptors")).ok()
}
