//! Rejects a membership change or leadership transfer that would leave the Raft group unable to commit writes.

use std::collections::BTreeSet;

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use crate::format::raft_types::ReplicaId;
use crate::rpc::gossip::MemberReport;
use crate::rpc::group_client::GroupClient;
use crate::rpc::message::Change;

/// Why a change would stop all writes.
#[derive(Debug, thiserror::Error)]
#[error("writes would stop after this change ({}): first fix or remove the named replicas", .0.join("; "))]
pub(super) struct UnsafeChange(Vec<String>);

/// Checks that the group can still commit writes after the change. For a leadership transfer, the new leader must be
/// healthy. For a removal or promotion, a majority of the new voters must be healthy. `ask` gets the report of
/// the member with an ID and address.
pub(super) async fn check_change<F: Future<Output = MemberReport>>(
    group: &GroupClient,
    change: &Change,
    ask: impl Fn(ReplicaId, String) -> F,
) -> Result<(), UnsafeChange> {
    let mut voters = group.voters();
    match *change {
        Change::Remove(id) if id != group.id && voters.contains(&id) => voters.retain(|voter| *voter != id),
        Change::Promote(id) => voters.extend([id]),
        Change::TransferLeadership(id) => voters = BTreeSet::from([id]),
        _ => return Ok(()),
    }
    let members = group.members().into_iter().filter(|(id, _)| voters.contains(id));
    let answers: FuturesUnordered<_> = members.map(|(id, address)| ask(id, address)).collect();
    check_majority(answers).await
}

/// Checks that a majority of the answering voters is healthy. Returns as soon as a majority has reported good health, so an
/// unreachable minority causes no delay.
async fn check_majority(mut answers: FuturesUnordered<impl Future<Output = MemberReport>>) -> Result<(), UnsafeChange> {
    let mut missing = answers.len() / 2 + 1;
    let mut problems = Vec::new();
    while missing > 0
        && let Some(member) = answers.next().await
    {
        match member.report.map_or_else(|error| Some(error.to_string()), |report| report.problem) {
            Some(problem) => problems.push(format!("replica {}: {problem}", member.id)),
            None => missing -= 1,
        }
    }
    if missing == 0 || problems.is_empty() { Ok(()) } else { Err(UnsafeChange(problems)) }
}
