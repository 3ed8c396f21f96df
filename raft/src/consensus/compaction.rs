//! Limits the size of the Raft log in bytes. openraft's own snapshot policy counts only entries, but a single entry can be
//! several megabytes.

use tokio::sync::watch;

use crate::format::raft_types::Raft;

/// How much of the log was applied since the replica started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Growth {
    /// The index of the last entry that was counted.
    index: u64,
    bytes: u64,
    /// The size of the snapshot that was written last.
    pub(crate) snapshot_bytes: u64,
}

impl Growth {
    /// Counts an applied entry. Returns `true` only when the total crosses a mebibyte boundary, so that the compaction task
    /// does not wake up for every write.
    pub(crate) fn add(&mut self, index: u64, bytes: u64) -> bool {
        let before = self.bytes;
        (self.index, self.bytes) = (index, before + bytes);
        self.bytes >> 20 != before >> 20
    }
}

/// Takes a snapshot after every `step` bytes of log entries. If the last snapshot is larger than `step`, the snapshot's size
/// becomes the interval, so that a large store is not rewritten constantly. Each round purges the log only up to the snapshot
/// of the previous round, so that slow followers can still catch up from the log.
pub(crate) async fn compact_by_size(raft: Raft, mut growth: watch::Receiver<Growth>, step: u64) {
    let mut previous = Growth::default();
    loop {
        let is_due = |now: &Growth| now.bytes - previous.bytes >= step.max(now.snapshot_bytes);
        let Ok(now) = growth.wait_for(is_due).await.map(|now| *now) else { return };
        // openraft purges only log entries that are already covered by a snapshot.
        if raft.trigger().purge_log(previous.index).await.is_err() || raft.trigger().snapshot().await.is_err() {
            return;
        }
        previous = now;
    }
}
