//! Check quorum: a leader that loses its majority steps down and triggers an election.
//!
//! Some followers may still hear the leader although it does not hear them. As long as they do, they reject
//! every candidate. So the leader tells them at once, in its report, that it has no quorum.

use std::future::Future;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;

use crate::RaftStore;
use crate::format::raft_types::ReplicaId;
use crate::rpc::gossip::ReplicaReport;
use crate::status::Contact;

/// How long the other followers have to start an election before the last one does.
const PAUSE: Duration = Duration::from_millis(50);

/// Calls `tell` for every follower each time this leader loses its quorum. A follower that starts an
/// election accepts other candidates again. Of two candidates with the same term the one with the higher id
/// wins, so that one is told last.
pub(crate) async fn on_quorum_loss<F: Future<Output = ()>>(
    mut contact: watch::Receiver<Contact>,
    others: impl Fn() -> Vec<ReplicaId>,
    tell: impl Fn(ReplicaId) -> F,
) {
    while contact.wait_for(|now| now.lost_quorum).await.is_ok() {
        let mut others = others();
        others.sort_unstable();
        let last = others.pop();
        let first = join_all(others.into_iter().map(&tell));
        let last = async {
            tokio::time::sleep(PAUSE).await;
            join_all(last.map(&tell)).await
        };
        tokio::join!(first, last);
        if contact.wait_for(|now| !now.lost_quorum).await.is_err() {
            return;
        }
    }
}

impl RaftStore {
    /// Steps down each time no majority answers, until the replica stops.
    pub(crate) async fn step_down_without_quorum(self) {
        let others = || self.voters().into_iter().filter(|id| *id != self.id()).collect();
        let tell = |id| {
            let store = self.clone();
            async move {
                let Some(address) = store.members().remove(&id) else { return };
                // Without an answer the message may still have arrived.
                let answer = store.exchange_reports(id, &address).await.map(drop);
                tracing::info!(replica = id, ?answer, "lost quorum, asked another replica to start an election");
            }
        };
        on_quorum_loss(self.inner().contact.clone(), others, tell).await;
    }

    /// Starts an election when the leader reports that it has no quorum.
    pub(crate) fn campaign_when_leader_steps_down(&self, told: &ReplicaReport) {
        let is_its_leader = {
            let now = self.raft().metrics();
            let now = now.borrow();
            now.current_leader == Some(told.id) && now.current_term == told.term && told.id != self.id()
        };
        if is_its_leader && told.lost_quorum && self.voters().contains(&self.id()) {
            tracing::info!(leader = told.id, term = told.term, "leader lost its quorum, starting an election");
            let raft = self.raft().clone();
            tokio::spawn(async move { raft.trigger().elect().await });
        }
    }
}
