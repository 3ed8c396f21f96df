//! The open files and the memory that this process may have.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Where control groups say how much memory there is: version 1 in two layouts, then version 2.
const MEMORY_LIMIT_PATHS: [&str; 3] = [
    "/sys/fs/cgroup/memory.limit_in_bytes",
    "/sys/fs/cgroup/memory/memory.limit_in_bytes",
    "/sys/fs/cgroup/memory.max",
];

/// The memory limit of the container in bytes, if it is less than the machine has.
pub fn container_memory() -> Option<u64> {
    let text = MEMORY_LIMIT_PATHS.iter().find_map(|path| std::fs::read_to_string(path).ok())?;
    text.trim().parse().ok().filter(|limit| machine_memory().is_none_or(|all| *limit < all))
}

/// The memory that this process can have, in bytes.
pub fn process_memory() -> Option<u64> {
    container_memory().or_else(machine_memory)
}

fn machine_memory() -> Option<u64> {
    nix::sys::sysinfo::sysinfo().ok().map(|facts| facts.ram_total())
}

/// Raises the soft limit of open files to the hard limit, and returns it. `None`, with a warning, if that fails. Each connection needs
/// one, and the usual soft limit is below what the gates of a process allow.
pub fn raise_open_files() -> Option<u64> {
    let raised = getrlimit(Resource::RLIMIT_NOFILE).and_then(|(soft, hard)| {
        if soft < hard {
            setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
        }
        Ok(hard)
    });
    raised.inspect_err(|error| tracing::warn!(%error, "could not raise the limit of file descriptors")).ok()
}
