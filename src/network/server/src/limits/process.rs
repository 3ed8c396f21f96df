//! The limits of this process: open files and memory.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The memory limit of a cgroup: version 1 in two layouts, then version 2.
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
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let of_groups = limit_paths(&groups).filter_map(|path| std::fs::read_to_string(path).ok()?.trim().parse().ok());
    of_groups.chain(container_memory()).chain(machine_memory()).min()
}

/// [`process_memory`] in MiB; `usize::MAX` if it is unknown.
pub(crate) fn process_memory_mib() -> usize {
    static MEMORY: LazyLock<Option<u64>> = LazyLock::new(process_memory);
    MEMORY.and_then(|bytes| usize::try_from(bytes >> 20).ok()).unwrap_or(usize::MAX)
}

/// The files with the limits of these control groups and of those above them. A service of systemd is not at the top, as a container is.
/// The format is in `cgroups(7)`.
fn limit_paths(groups: &str) -> impl Iterator<Item = PathBuf> {
    let own = groups.lines().filter_map(|line| match line.split_once(':')?.1.split_once(":/")? {
        ("", group) => Some(("/sys/fs/cgroup", group, "memory.max")),
        ("memory", group) => Some(("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes")),
        _ => None,
    });
    own.flat_map(|(top, group, file)| {
        Path::new(group).ancestors().map(move |group| Path::new(top).join(group).join(file))
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_a_service_counts_like_that_of_a_container() {
        let found: Vec<_> = limit_paths("5:cpu:/other\n4:memory:/\n0::/system.slice/cp.service\n").collect();
        let expected = [
            "memory/memory.limit_in_bytes",
            "system.slice/cp.service/memory.max",
            "system.slice/memory.max",
            "memory.max",
        ];
        assert_eq!(found, expected.map(|file| Path::new("/sys/fs/cgroup").join(file)));
    }
}
