//! Purges log entries only after they are in a durable snapshot.
//!
//! openraft lets a follower purge its log as soon as it starts to receive a snapshot. After a crash the
//! follower would have neither the entries nor the snapshot. So the log waits here before it purges.

use std::io;

use tokio::sync::watch;

use crate::format::raft_types::LogId;

/// Entries before this index are in a durable snapshot; `None` after a snapshot could not be stored.
type Next = Option<u64>;

fn next_of(last: Option<LogId>) -> u64 {
    last.map_or(0, |id| id.index + 1)
}

/// The state machine's end of the gate: it reports how far snapshots cover the log. When it is dropped, waiting purges
/// fail.
#[derive(Debug)]
pub(crate) struct PurgeLimit(watch::Sender<Next>);

impl PurgeLimit {
    /// Starts with a snapshot that ends with this entry.
    pub(crate) fn upto(last: Option<LogId>) -> Self {
        Self(watch::Sender::new(Some(next_of(last))))
    }

    /// Reports that a snapshot that ends with this entry is durable.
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

/// The log's end of the gate, at which purges wait.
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
