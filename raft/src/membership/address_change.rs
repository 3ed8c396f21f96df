//! Handles replicas that restart with a different address.
//!
//! The addresses of the members are stored in the log, so only a leader can change an address. While there is no
//! leader, the replicas reach each other at the addresses in their status reports instead.

use std::time::Duration;

use futures::future::join_all;

use crate::RaftStore;
use crate::rpc::gossip::{self, ReplicaReport};
use crate::rpc::message::{Change, Reply, Request};

/// The timeout for announcing this replica's new address to one member.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);
const ANNOUNCE_PAUSE: Duration = Duration::from_millis(200);

impl RaftStore {
    /// While this replica knows no leader, periodically exchanges reports with whichever replicas answer at the `seeds`
    /// addresses. Never returns.
    pub(crate) async fn discover_members(self, seeds: Vec<String>) {
        loop {
            tokio::time::sleep(gossip::INTERVAL).await;
            if self.leader().is_none() {
                let others = seeds.iter().filter(|seed| *seed != self.address());
                join_all(others.map(|seed| self.exchange_reports_at(None, seed))).await;
            }
        }
    }

    /// Sends future calls to the sender of `report` at the address given in the report. This redirect is set only while
    /// no leader is known, because a leader would store the new address in the log. The redirect is undone when the
    /// sender is back at its stored address.
    pub(crate) fn follow_address(&self, report: &ReplicaReport) {
        let (Some(stored), Ok(peers)) = (self.members().remove(&report.id), self.peers()) else { return };
        if !report.address.is_empty() && (self.leader().is_none() || report.address == stored) {
            peers.redirect(report.id, stored, report.address.clone());
        }
    }

    /// Asks the leader to store this replica's address, if the address has changed. The leader still sends its
    /// heartbeats to the previous address, so this replica may not know who the leader is. The request therefore goes
    /// to every member.
    pub(crate) async fn announce_address(self, address: String) {
        let id = self.id();
        loop {
            let members = self.members();
            match members.get(&id) {
                Some(known) if *known == address => return,
                // The stored address differs, or this replica does not see itself in the membership yet.
                _ => {}
            }
            let change = Change::Admit { id, address: address.clone() };
            let is_known = members.contains_key(&id);
            for (other, stored) in members.into_iter().filter(|(replica, _)| is_known && *replica != id) {
                let reply = self.call_replica(other, &stored, &Request::Change(change.clone()), ANNOUNCE_TIMEOUT).await;
                if matches!(reply, Ok(Reply::Done)) {
                    tracing::info!(address, "the group has stored the new address of this replica");
                    return;
                }
            }
            // Try to make the change locally only after asking the other members: after a restart, this replica may
            // wrongly believe that it is still the leader.
            if is_known && self.change_as_leader(change).await == Reply::Done {
                return;
            }
            tokio::time::sleep(ANNOUNCE_PAUSE).await;
        }
    }
}
