//! Check quorum: a leader that loses its majority steps down and triggers an election.
//!
//! In a one-way partition, followers still receive the leader's heartbeats although their responses are lost. As long as
//! heartbeats arrive, the followers reject every candidate. So as soon as the leader loses its quorum, it reports the loss
//! to the followers, which then start an election.

use std::future::Future;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;

use crate::format::raft_types::ReplicaId;
use crate::rpc::client::CallError;
use crate::rpc::gossip::ReplicaReport;
use crate::rpc::group_client::GroupClient;
use crate::status::Contact;

/// The delay before the follower with the highest ID is notified. See [`on_quorum_loss`] for the reason.
const PAUSE: Duration = Duration::from_millis(50);

/// Calls `notify` for every follower each time this leader loses its quorum. A notified follower starts an election, and
/// stops rejecting other candidates. The follower with the highest ID is notified last, because the higher ID wins among
/// candidates of the same term. By the time that follower asks for votes, the other followers are ready to grant them.
pub(crate) async fn on_quorum_loss<F: Future<Output = ()>>(
    mut contact: watch::Receiver<Contact>,
    others: impl Fn() -> Vec<ReplicaId>,
    notify: impl Fn(ReplicaId) -> F,
) {
    while contact.wait_for(|now| now.lost_quorum).await.is_ok() {
        let mut others = others();
        others.sort_unstable();
        let last = others.pop();
        let first = join_all(others.into_iter().map(&notify));
        let last = async {
            tokio::time::sleep(PAUSE).await;
            join_all(last.map(&notify)).await
        };
        tokio::join!(first, last);
        if contact.wait_for(|now| !now.lost_quorum).await.is_err() {
            return;
        }
    }
}

/// Asks the other voters to start an election each time this leader loses its quorum. Runs until the replica stops.
/// `exchange_reports` receives the ID and the address of a voter.
pub(crate) async fn step_down_without_quorum<F: Future<Output = Result<ReplicaReport, CallError>>>(
    group: GroupClient,
    exchange_reports: impl Fn(ReplicaId, String) -> F,
) {
    let others = || group.voters().into_iter().filter(|id| *id != group.id).collect();
    let notify = |id| {
        // The status report tells the follower about the quorum loss. The follower may have received the report even if no
        // response arrives.
        let exchange = group.members().remove(&id).map(|address| exchange_reports(id, address));
        async move {
            let Some(exchange) = exchange else { return };
            let answer = exchange.await.map(drop);
            tracing::info!(replica = id, ?answer, "lost quorum, asked another replica to start an election");
        }
    };
    on_quorum_loss(group.contact.clone(), others, notify).await;
}

/// Starts an election when the leader reports that it has no quorum.
pub(crate) fn campaign_when_leader_steps_down(group: &GroupClient, report: &ReplicaReport) {
    let is_from_leader = {
        let now = group.raft.metrics();
        let now = now.borrow();
        now.current_leader == Some(report.id) && now.current_term == report.term && report.id != group.id
    };
    if is_from_leader && report.lost_quorum && group.voters().contains(&group.id) {
        tracing::info!(leader = report.id, term = report.term, "leader lost its quorum, starting an election");
        let raft = group.raft.clone();
        tokio::spawn(async move { raft.trigger().elect().await });
    }
}
