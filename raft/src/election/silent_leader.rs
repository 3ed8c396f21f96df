//! Notices that a follower or learner hears nothing from its leader.
//!
//! openraft names the leader until there is another term, and with pre-vote there may be none. Such a replica must not go on
//! forwarding writes: its state gets older and older, and it does not learn which tokens were revoked.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::timeouts::ElectionTimeouts;
use crate::format::raft_types::{Raft, Vote};

/// How often a replica looks whether its silent leader is back. openraft has no event for a heartbeat.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// Publishes the vote for the leader while that has been silent for too long, until the replica stops.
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
                () = sleep_until(silent_at.max(now + LOOK_INTERVAL)) => {}
            }
        }
    }));
    receiver
}
