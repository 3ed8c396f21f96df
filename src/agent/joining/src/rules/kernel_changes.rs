//! Tells when the rules in the kernel may have changed. Reading all rules is expensive, so the watcher does it only then.

use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, socket};
use tokio::time::Instant;

/// Legacy iptables announces no changes, so its rules are read this often.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// With announcements, the rules are still read this often, to notice that iptables has stopped working.
const FALLBACK_INTERVAL: Duration = Duration::from_secs(60);

/// A subscription to the changes of nftables.
#[derive(Debug)]
pub(super) struct KernelChanges {
    announcements: Option<OwnedFd>,
    last_reported: Instant,
}

impl KernelChanges {
    pub(super) fn new(uses_nftables: bool) -> Self {
        Self { announcements: uses_nftables.then(subscribe).and_then(Result::ok), last_reported: Instant::now() }
    }

    /// Whether the rules may have changed since the last call that returned `true`.
    pub(super) fn take(&mut self) -> bool {
        let interval = if self.announcements.is_some() { FALLBACK_INTERVAL } else { POLL_INTERVAL };
        let has_changed =
            self.announcements.as_ref().is_some_and(discard_all) || self.last_reported.elapsed() >= interval;
        if has_changed {
            self.last_reported = Instant::now();
        }
        has_changed
    }
}

fn subscribe() -> nix::Result<OwnedFd> {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let subscription = socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkNetFilter)?;
    bind(subscription.as_raw_fd(), &NetlinkAddr::new(0, 1 << (libc::NFNLGRP_NFTABLES - 1)))?;
    Ok(subscription)
}

/// Returns whether there was an announcement. `ENOBUFS` means that some were lost.
fn discard_all(subscription: &OwnedFd) -> bool {
    let receive = || matches!(recv(subscription.as_raw_fd(), &mut [0], MsgFlags::empty()), Ok(_) | Err(Errno::ENOBUFS));
    std::iter::repeat_with(receive).take_while(|has_received| *has_received).count() > 0
}
