//! A voter starts an election when it has heard nothing from a leader for too long, and a quorum would vote for it.
//!
//! This module replaces openraft's election timer, which has no [pre-vote](super::pre_vote). openraft's timer also makes a
//! replica wait longer after losing an election, although the group may need exactly that replica as its leader.

use std::time::Duration;

use openraft::ServerState;
use tokio::time::{Instant, sleep_until, timeout};

use super::pre_vote::quorum_would_vote;
use super::timeouts::ElectionTimeouts;
use crate::format::raft_types::{LogId, Raft, ReplicaId};

/// Starts an election whenever the election timeout expires and a pre-vote succeeds. Runs until the replica stops, and
/// then returns `None`.
///
/// `ask` sends a pre-vote request, with the last log entry of this replica, to one voter.
pub(crate) async fn campaign_on_silence<F: Future<Output = bool>>(
    raft: Raft,
    timeouts: ElectionTimeouts,
    ask: impl Fn(ReplicaId, Option<LogId>) -> F,
) -> Option<()> {
    let mut changes = raft.server_metrics();
    let mut pause = timeouts.random();
    let mut retry_at = Instant::now();
    loop {
        let own = changes.borrow_and_update().id;
        let lease = timeouts.lease();
        let wait = pause + timeouts.vote_delay();
        let Some(due) = election_due(&raft, own, lease, wait).await? else {
            changes.changed().await.ok()?;
            continue;
        };
        if due.max(retry_at) > Instant::now() {
            tokio::select! {
                biased;
                changed = changes.changed() => changed.ok()?,
                () = sleep_until(due.max(retry_at)) => {}
            }
            continue;
        }
        retry_at = Instant::now() + wait;
        let may_win = timeout(wait, quorum_would_vote(&raft, &ask)).await.unwrap_or(false);
        // During the pre-vote, this replica may have heard from a leader or voted for another candidate.
        if may_win && election_due(&raft, own, lease, wait).await? == Some(due) {
            raft.trigger().elect().await.ok()?;
        }
        pause = timeouts.random();
    }
}

/// Returns the time at which this replica should start an election. `Some(None)` means that no election is due, for example
/// because this replica is the leader or a learner. `None` means that the replica has stopped.
async fn election_due(raft: &Raft, own: ReplicaId, lease: Duration, wait: Duration) -> Option<Option<Instant>> {
    let due = raft.with_raft_state(move |state| {
        let voters: Vec<_> = state.membership_state.effective().voter_ids().collect();
        if state.server_state == ServerState::Leader || !voters.contains(&own) {
            return None;
        }
        let heard_at = state.vote_last_modified()?;
        match voters.len() {
            // A sole voter starts an election at once. Once it is a candidate, it needs no retry: it wins as soon as its
            // own vote is persisted.
            1 => (state.server_state != ServerState::Candidate).then_some(heard_at),
            _ if state.vote_ref().committed => Some(heard_at + lease + wait),
            _ => Some(heard_at + wait),
        }
    });
    due.await.ok()
}
