//! A leader that was deposed by a candidate with a shorter log starts a new election at once.
//!
//! A follower can reconnect with a higher term if it was disconnected during its own election, or if it does not use
//! pre-vote. That follower's log is too short to win an election, but the follower rejects entries of a lower term, so the
//! leader must step down. Without this module, all replicas would then wait for an election timeout. In a group of three,
//! the previous leader can win at once, because its own vote and that follower's vote are a majority.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::ServerState;
use tokio::time::Instant;

use super::timeouts::ElectionTimeouts;
use crate::format::raft_types::Raft;

/// The last term in which this replica voted for another replica. Clones share the value.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastGrantedVote(Arc<AtomicU64>);

impl LastGrantedVote {
    pub(crate) fn record(&self, term: u64) {
        self.0.fetch_max(term, Ordering::AcqRel);
    }

    fn is(&self, term: u64) -> bool {
        self.0.load(Ordering::Acquire) == term
    }
}

/// Starts an election when this replica is deposed while it still has a quorum. Having a quorum means that a majority
/// responded within the last lease period. No election starts if this replica voted for another candidate in the new term, or
/// while `is_transferring` reports a leadership transfer. Runs until the replica stops.
pub(crate) async fn campaign_when_deposed(
    raft: Raft,
    granted: LastGrantedVote,
    timeouts: ElectionTimeouts,
    is_transferring: impl Fn() -> bool,
) {
    let mut metrics = raft.metrics();
    let mut quorum_acked_at = None;
    loop {
        let (is_deposed, term) = {
            let now = metrics.borrow_and_update();
            if now.state == ServerState::Leader {
                let ago = now.millis_since_quorum_ack.map(Duration::from_millis);
                quorum_acked_at = ago.and_then(|ago| Instant::now().checked_sub(ago));
                (false, now.current_term)
            } else {
                let had_quorum = quorum_acked_at.take().is_some_and(|at| at.elapsed() < timeouts.lease());
                (had_quorum && now.current_leader.is_none(), now.current_term)
            }
        };
        if is_deposed && !granted.is(term) && !is_transferring() {
            tracing::info!(term, "deposed by a candidate with a shorter log, starting an election");
            if raft.trigger().elect().await.is_err() {
                return;
            }
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}
