//! Pre-vote (section 9.6 of Ongaro's dissertation on Raft): a replica asks whether it could win, before it starts an election.
//!
//! Without a pre-vote, a disconnected replica would keep raising its term, and depose a healthy leader when it
//! reconnects. Pre-vote requests change no state, so they cannot affect what is committed.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use openraft::raft::VoteResponse;

use crate::format::raft_types::{LogId, Raft, ReplicaId, Vote, log_id_record};
use crate::rpc::group_client::GroupClient;
use crate::rpc::message::{Reply, Request};

/// Sends a pre-vote request to all other voters, and returns `true` as soon as a quorum agrees. During a membership change,
/// a quorum requires a majority of both the old and the new voters.
pub(super) async fn quorum_would_vote<F: Future<Output = bool>>(
    raft: &Raft,
    ask: impl Fn(ReplicaId, Option<LogId>) -> F,
) -> bool {
    let replica = raft.server_metrics().borrow().clone();
    let last = raft.data_metrics().borrow().last_log;
    let members = replica.membership_config.membership();
    let others = members.voter_ids().filter(|id| *id != replica.id);
    let mut answers: FuturesUnordered<_> = others.map(|id| ask(id, last).map(move |agrees| (id, agrees))).collect();
    let mut votes = BTreeSet::from([replica.id]);
    while !members.get_joint_config().iter().all(|voters| voters.intersection(&votes).count() > voters.len() / 2) {
        let Some((id, agrees)) = answers.next().await else { return false };
        votes.extend(agrees.then_some(id));
    }
    true
}

/// Whether this replica would vote for a candidate whose log ends with `last`. Always `false` while a leader lease is valid.
pub(crate) async fn would_vote(raft: &Raft, lease: Duration, last: Option<LogId>) -> bool {
    let hears_leader = leased_vote(raft, lease).await.is_some();
    let is_running = raft.metrics().borrow().running_state.is_ok();
    let own = raft.data_metrics().borrow().clone();
    let leads_quorum = own.millis_since_quorum_ack.is_some_and(|ago| Duration::from_millis(ago) <= lease);
    is_running && !hears_leader && !leads_quorum && last >= own.last_log
}

/// Returns the Raft vote (term and replica ID) of the current leader; `None` if there is no unexpired leader lease.
async fn leased_vote(raft: &Raft, lease: Duration) -> Option<Vote> {
    let vote = raft.with_raft_state(move |state| {
        let is_recent = state.vote_last_modified().is_some_and(|at| at.elapsed() <= lease);
        Some(*state.vote_ref()).filter(|vote| vote.committed && is_recent)
    });
    vote.await.ok().flatten()
}

/// Asks another replica whether it would vote for this one.
pub(crate) async fn ask_for_pre_vote(group: &GroupClient, id: ReplicaId, last: Option<LogId>) -> bool {
    let Some(address) = group.members().remove(&id) else {
        return false;
    };
    let request = Request::PreVote { last: last.as_ref().map(log_id_record) };
    matches!(group.call_replica(id, &address, &request, group.timeout).await, Ok(Reply::Done))
}

/// Returns a vote rejection if this replica is a follower and its leader's lease is still valid. openraft's own leader
/// lease is not enough: its length is fixed, so it would expire between two heartbeats of a distant leader.
pub(crate) async fn reject_during_lease(group: &GroupClient, lease: Duration) -> Option<Reply> {
    let vote = leased_vote(&group.raft, lease).await?;
    let last_log_id = group.raft.data_metrics().borrow().last_log;
    let rejection = VoteResponse { vote, vote_granted: false, last_log_id };
    (vote.leader_id.node_id != group.id).then(|| Reply::vote(&rejection))
}

/// Answers the pre-vote request of a replica whose log ends with `last`.
pub(crate) async fn answer_pre_vote(raft: &Raft, lease: Duration, last: Option<LogId>) -> Reply {
    if would_vote(raft, lease, last).await {
        return Reply::Done;
    }
    Reply::Refused("this replica has a leader or a longer log".to_owned())
}
