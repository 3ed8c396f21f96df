//! Tells when the rules in the kernel may have changed. Reading all rules is expensive, so the watcher does it only then.

use std::time::Duration;

use iptables::NetfilterSocket;
use tokio::time::Instant;

/// Legacy iptables does not count its changes, so its rules are read this often.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Otherwise the rules are still read this often, to notice that iptables has stopped working.
const FALLBACK_INTERVAL: Duration = Duration::from_secs(60);

/// The kinds of rules that other programs may have changed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ForeignChanges {
    pub(super) of_iptables: bool,
    pub(super) of_nftables: bool,
}

/// Follows the number of transactions of nftables.
#[derive(Debug)]
pub(super) struct KernelChanges {
    socket: Option<NetfilterSocket>,
    /// The number unless another program has made one; `None` without nftables.
    expected: Option<u32>,
    /// Whether iptables stores its rules in nftables.
    uses_nftables: bool,
    last_reported: Instant,
}

impl KernelChanges {
    pub(super) fn new(uses_nftables: bool) -> Self {
        Self { socket: NetfilterSocket::open().ok(), expected: None, uses_nftables, last_reported: Instant::now() }
    }

    /// Counts a transaction of this process, if it has made one.
    pub(super) fn add_own(&mut self, has_committed: bool) {
        self.expected = self.expected.map(|number| number.wrapping_add(has_committed.into()));
    }

    /// The changes that have not been returned yet.
    pub(super) fn take(&mut self) -> ForeignChanges {
        let current = self.socket.as_mut().and_then(NetfilterSocket::read_generation);
        let of_nftables = std::mem::replace(&mut self.expected, current) != current;
        let is_counted = self.uses_nftables && current.is_some();
        let interval = if is_counted { FALLBACK_INTERVAL } else { POLL_INTERVAL };
        let of_iptables = is_counted && of_nftables || self.last_reported.elapsed() >= interval;
        if of_iptables {
            self.last_reported = Instant::now();
        }
        ForeignChanges { of_iptables, of_nftables }
    }
}
