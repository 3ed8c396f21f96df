//! Limits the size of the log. openraft counts only entries, and one entry can have megabytes.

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
    /// Counts an applied entry. Returns `true` only when the total passes another mebibyte, so that the compaction task
    /// does not wake up for every write.
    pub(crate) fn add(&mut self, index: u64, bytes: u64) -> bool {
        let before = self.bytes;
        (self.index, self.bytes) = (index, before + bytes);
        self.bytes >> 20 != before >> 20
    }
}

/// Takes a snapshot after every `step` bytes of entries, and keeps the entries of the last step for slow followers. A
/// step is at least as large as the last snapshot, so that a large store is not rewritten constantly.
pub(crate) async fn compact_by_size(raft: Raft, mut growth: watch::Receiver<Growth>, step: u64) {
    let mut previous = Growth::default();
    loop {
        let is_due = |now: &Growth| now.bytes - previous.bytes >= step.max(now.snapshot_bytes);
        let Ok(now) = growth.wait_for(is_due).await.map(|now| *now) else { return };
        // openraft purges only what is in a snapshot.
        if raft.trigger().purge_log(previous.index).await.is_err() || raft.trigger().snapshot().await.is_err() {
            return;
        }
        previous = now;
    }
}
