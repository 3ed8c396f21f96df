//! The processes of this machine and their sockets, from `/proc`. Only root sees those of other users.

use std::fs::{read_dir, read_to_string};
use std::path::PathBuf;

/// A process, which may have exited since.
#[derive(Clone, Copy, Debug)]
pub struct MachineProcess {
    pub id: i32,
}

impl MachineProcess {
    pub fn list() -> impl Iterator<Item = Self> {
        let entries = read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| Some(Self { id: entry.file_name().to_str()?.parse().ok()? }))
    }

    /// The file name of its executable, which a process cannot choose freely, unlike its command line.
    pub fn read_program(self) -> String {
        let executable = self.path("exe").read_link().unwrap_or_default();
        model::printable(&executable.file_name().unwrap_or_default().to_string_lossy())
    }

    /// Whether this is its real user.
    pub fn runs_as(self, uid: u32) -> bool {
        read_to_string(self.path("status")).is_ok_and(|status| status.contains(&format!("\nUid:\t{uid}\t")))
    }

    /// Whether it is in the network namespace of this process.
    pub fn shares_network(self) -> bool {
        self.path("ns/net").read_link().ok() == std::fs::read_link("/proc/self/ns/net").ok()
    }

    /// The file descriptor and the inode of each of its sockets.
    pub fn list_sockets(self) -> impl Iterator<Item = (i32, u32)> {
        read_dir(self.path("fd")).into_iter().flatten().flatten().filter_map(|entry| {
            let target = entry.path().read_link().ok()?;
            let inode = target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()?;
            Some((entry.file_name().to_str()?.parse().ok()?, inode))
        })
    }

    fn path(self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.id).into()
    }
}
