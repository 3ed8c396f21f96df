//! Delays the purge of log entries until a durable snapshot covers them.
//!
//! openraft lets a follower purge its log as soon as the follower starts to receive a snapshot. After a crash at that
//! point, the follower would have neither the entries nor the snapshot. The log therefore waits at a [`PurgeGate`]
//! before it purges.

use std::io;

use tokio::sync::watch;

use crate::format::raft_types::LogId;

/// The index of the first log entry that no durable snapshot covers. `None` once storing a snapshot has failed.
type Next = Option<u64>;

fn next_of(last: Option<LogId>) -> u64 {
    last.map_or(0, |id| id.index + 1)
}

/// The sending side of the purge gate. The state machine uses it to report how much of the log is covered by snapshots.
/// Dropping this value fails all waiting purges.
#[derive(Debug)]
pub(crate) struct PurgeLimit(watch::Sender<Next>);

impl PurgeLimit {
    /// Creates a limit that allows purges up to `last`, the last log entry of the existing snapshot.
    pub(crate) fn upto(last: Option<LogId>) -> Self {
        Self(watch::Sender::new(Some(next_of(last))))
    }

    /// Reports that a snapshot whose last log entry is `last` has become durable.
    pub(crate) fn advance(&self, last: Option<LogId>) {
        self.0.send_modify(|next| *next = next.map(|next| next.max(next_of(last))));
    }

    /// Reports that a snapshot could not be stored, which fails all waiting and later purges.
    pub(crate) fn fail(&self) {
        self.0.send_replace(None);
    }

    pub(crate) fn purge_gate(&self) -> PurgeGate {
        PurgeGate(self.0.subscribe())
    }
}

/// The receiving side of the purge gate, on which the log waits before it purges entries.
#[derive(Clone, Debug)]
pub(crate) struct PurgeGate(watch::Receiver<Next>);

impl PurgeGate {
    /// Waits until this entry is in a durable snapshot.
    ///
    /// # Errors
    /// If a snapshot could not be stored, or the state machine was dropped.
    pub(crate) async fn until(&self, index: u64) -> io::Result<()> {
        let failed = || io::Error::other(format!("the snapshot with log entry {index} was not stored"));
        let mut covered = self.0.clone();
        let reached = covered.wait_for(|next| next.is_none_or(|next| index < next)).await;
        match reached.map(|next| next.is_some()) {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(failed()),
        }
    }
}
