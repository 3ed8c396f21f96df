//! Detects that a follower or learner no longer receives heartbeats from its leader.
//!
//! openraft keeps reporting a leader until a new term begins, and with pre-vote that may never happen. A replica that
//! is cut off from its leader must stop forwarding writes: its state becomes stale, and it does not learn which tokens
//! were revoked.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::timeouts::ElectionTimeouts;
use crate::format::raft_types::{Raft, Vote};

/// How often to check whether a silent leader is back. This polls, because openraft has no event for a heartbeat.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Starts a task that runs until the replica stops. The returned channel holds the vote for the leader while that
/// leader has been silent for too long, and `None` otherwise.
pub(super) fn watch(raft: Raft, timeouts: ElectionTimeouts) -> watch::Receiver<Option<Vote>> {
    let (sender, receiver) = watch::channel(None);
    let own = raft.metrics().borrow().id;
    tokio::spawn(background::named("Raft leader timeout", async move {
        while let Ok((vote, heard_at)) =
            raft.with_raft_state(|state| (*state.vote_ref(), state.vote_last_modified())).await
        {
            let now = Instant::now();
            let follows = vote.committed && vote.leader_id.node_id != own;
            let silent_at = heard_at.filter(|_| follows).unwrap_or(now) + timeouts.leader_silence();
            let silent = (silent_at <= now).then_some(vote);
            sender.send_if_modified(|known| std::mem::replace(known, silent) != silent);
            tokio::select! {
                biased;
                () = sender.closed() => return,
                () = sleep_until(silent_at.max(now + POLL_INTERVAL)) => {}
            }
        }
    }));
    receiver
}
