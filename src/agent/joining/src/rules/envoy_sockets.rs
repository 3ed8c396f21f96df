//! Lets Envoy's inbound sockets receive connections from `TPROXY`.
//!
//! Such a socket needs the option `IP_TRANSPARENT`. Envoy could set it only with `CAP_NET_RAW`, which would also let the code in
//! policies read all traffic of the machine. So root borrows the socket with `pidfd_getfd(2)`, and sets the option.

use std::collections::BTreeSet;
use std::os::fd::AsRawFd;

use anyhow::{Context, Result};
use machine::MachineProcess;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};
use server::socket_table::SocketEntry;
use socket2::Socket;

const NO_SUPPORT: &str =
    "this needs Linux 5.6 or later, and the capability CAP_SYS_PTRACE; --redirect-all works without them";

/// The listeners of the proxy's user at the inbound redirect port.
#[derive(Debug)]
pub(super) struct EnvoySockets {
    uid: u32,
    port: u16,
    /// The inodes of those that have the option.
    prepared: BTreeSet<u32>,
}

impl EnvoySockets {
    pub(super) fn new(uid: u32, port: u16) -> Self {
        Self { uid, port, prepared: BTreeSet::new() }
    }

    /// The inodes of Envoy's sockets among these.
    pub(super) fn select(&self, listeners: &[SocketEntry]) -> BTreeSet<u32> {
        let own = listeners.iter().filter(|listener| listener.uid == self.uid && listener.local.port() == self.port);
        own.map(|listener| listener.inode).collect()
    }

    /// Sets the option on new sockets. Returns whether Envoy listens, and all its sockets have the option.
    ///
    /// # Errors
    /// If the kernel refuses, or Envoy has just exited.
    pub(super) fn prepare(&mut self, listeners: &[SocketEntry]) -> Result<bool> {
        let inodes = self.select(listeners);
        self.prepared.retain(|inode| inodes.contains(inode));
        if self.prepared != inodes {
            for process in MachineProcess::list().filter(|process| process.runs_as(self.uid)) {
                for (descriptor, inode) in process.list_sockets().filter(|(_, inode)| inodes.contains(inode)) {
                    let prepared = make_transparent(process, descriptor, inode);
                    prepared.with_context(|| {
                        format!("could not let Envoy receive redirected connections ({NO_SUPPORT})")
                    })?;
                    self.prepared.insert(inode);
                }
            }
        }
        Ok(!inodes.is_empty() && self.prepared == inodes)
    }
}

fn make_transparent(process: MachineProcess, descriptor: i32, inode: u32) -> Result<()> {
    let socket = borrow(Pid::from_raw(process.id).context("the process ID is invalid")?, descriptor)?;
    // The process may have put another socket at the descriptor since.
    anyhow::ensure!(nix::sys::stat::fstat(&socket)?.st_ino == u64::from(inode), "the socket was replaced");
    // An IPv6 socket has the same flag.
    Ok(socket.set_ip_transparent_v4(true)?)
}

fn borrow(process: Pid, descriptor: i32) -> Result<Socket> {
    Ok(pidfd_getfd(pidfd_open(process, PidfdFlags::empty())?, descriptor, PidfdGetfdFlags::empty())?.into())
}

/// Checks that this process can borrow the sockets of another user.
///
/// # Errors
/// With the remedy, if it cannot.
pub(crate) fn check_kernel() -> Result<()> {
    let may_trace = caps::has_cap(None, caps::CapSet::Effective, caps::Capability::CAP_SYS_PTRACE)?;
    let own = std::os::unix::net::UnixDatagram::unbound()?;
    anyhow::ensure!(may_trace && borrow(getpid(), own.as_raw_fd()).is_ok(), "--transparent-proxy: {NO_SUPPORT}");
    Ok(())
}
