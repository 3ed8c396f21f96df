//! Handles replicas that restart with a different address.
//!
//! The addresses of the members are stored in the log, so only a leader can change an address. While there is no
//! leader, the replicas reach each other at the addresses in their status reports instead.

use std::time::Duration;

use futures::future::join_all;

use crate::rpc::gossip::{self, ReplicaReport};
use crate::rpc::group_client::GroupClient;
use crate::rpc::message::{Change, Reply, Request};

/// The timeout for announcing this replica's new address to one member.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);
const ANNOUNCE_PAUSE: Duration = Duration::from_millis(200);

/// While this replica knows no leader, periodically calls `exchange_reports` with each of the other `seeds`
/// addresses. Never returns.
pub(crate) async fn discover_members<F: Future>(
    group: GroupClient,
    seeds: Vec<String>,
    exchange_reports: impl Fn(String) -> F,
) {
    loop {
        tokio::time::sleep(gossip::INTERVAL).await;
        if group.leader().is_none() {
            let others = seeds.iter().filter(|seed| **seed != group.address).cloned().collect::<Vec<_>>();
            join_all(others.into_iter().map(&exchange_reports)).await;
        }
    }
}

/// Sends future calls to the sender of `report` at the address given in the report. This redirect is set only while
/// no leader is known, because a leader would store the new address in the log. The redirect is undone when the
/// sender is back at its stored address.
pub(crate) fn follow_address(group: &GroupClient, report: &ReplicaReport) {
    let (Some(stored), Ok(peers)) = (group.members().remove(&report.id), group.peers()) else { return };
    if !report.address.is_empty() && (group.leader().is_none() || report.address == stored) {
        peers.redirect(report.id, stored, report.address.clone());
    }
}

/// Asks the leader to store this replica's address, if the address has changed. The leader still sends its
/// heartbeats to the previous address, so this replica may not know who the leader is. The request therefore goes
/// to every member.
pub(crate) async fn announce_address<F: Future<Output = Reply>>(
    group: GroupClient,
    change_as_leader: impl Fn(Change) -> F,
) {
    let id = group.id;
    let address = group.address.clone();
    loop {
        let members = group.members();
        match members.get(&id) {
            Some(known) if *known == address => return,
            // The stored address differs, or this replica does not see itself in the membership yet.
            _ => {}
        }
        let change = Change::Admit { id, address: address.clone() };
        let is_known = members.contains_key(&id);
        for (other, stored) in members.into_iter().filter(|(replica, _)| is_known && *replica != id) {
            let reply = group.call_replica(other, &stored, &Request::Change(change.clone()), ANNOUNCE_TIMEOUT).await;
            if matches!(reply, Ok(Reply::Done)) {
                tracing::info!(address, "the group has stored the new address of this replica");
                return;
            }
        }
        // Try to make the change locally only after asking the other members: after a restart, this replica may
        // wrongly believe that it is still the leader.
        if is_known && change_as_leader(change).await == Reply::Done {
            return;
        }
        tokio::time::sleep(ANNOUNCE_PAUSE).await;
    }
}
