//! Detects that a follower or learner no longer receives heartbeats from its leader.
//!
//! openraft keeps reporting a leader until a new term begins, and with pre-vote a new term may never begin. A replica that
//! is cut off from its leader must stop forwarding writes, because the replica's state becomes stale and it does not learn
//! which tokens were revoked.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::timeouts::ElectionTimeouts;
use crate::format::raft_types::{Raft, Vote};

/// How often to check whether a silent leader is back. This polls, because openraft has no event for a heartbeat.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Starts a task that watches for leader silence until the replica stops. While the leader has been silent for too long,
/// the returned channel contains the Raft vote that identifies that leader. Otherwise the channel contains `None`.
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
