//! Replicas that return with other addresses.
//!
//! The log stores the addresses, and only a leader can change them. So replicas without a leader call each other at the
//! addresses in their reports, until they have elected one.

use std::time::Duration;

use futures::future::join_all;

use crate::RaftStore;
use crate::rpc::gossip::{self, ReplicaReport};
use crate::rpc::message::{Change, Reply, Request};

/// How long one replica may take to accept a new address, and the pause between rounds.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);
const ANNOUNCE_PAUSE: Duration = Duration::from_millis(200);

impl RaftStore {
    /// Exchanges reports with whoever has these addresses, whenever this replica knows no leader. Never returns.
    pub(crate) async fn discover_members(self, seeds: Vec<String>) {
        loop {
            tokio::time::sleep(gossip::INTERVAL).await;
            if self.leader().is_none() {
                let others = seeds.iter().filter(|seed| *seed != self.address());
                join_all(others.map(|seed| self.exchange_reports_at(None, seed))).await;
            }
        }
    }

    /// Uses the address in a report if there is no leader to store it, or if the replica is back at its stored address.
    pub(crate) fn follow_address(&self, report: &ReplicaReport) {
        let (Some(stored), Ok(peers)) = (self.members().remove(&report.id), self.peers()) else { return };
        if !report.address.is_empty() && (self.leader().is_none() || report.address == stored) {
            peers.redirect(report.id, stored, report.address.clone());
        }
    }

    /// Announces the new address of this replica, if it has changed. It asks every replica, because
    /// the leader cannot reach it at the old address.
    pub(crate) async fn announce_address(self, address: String) {
        let id = self.id();
        loop {
            let members = self.members();
            match members.get(&id) {
                Some(known) if *known == address => return,
                // Not a member yet, or just added with the right address.
                _ => {}
            }
            let change = Change::Admit { id, address: address.clone() };
            let is_known = members.contains_key(&id);
            for (other, stored) in members.into_iter().filter(|(replica, _)| is_known && *replica != id) {
                let reply = self.call_replica(other, &stored, &Request::Change(change.clone()), ANNOUNCE_TIMEOUT).await;
                if matches!(reply, Ok(Reply::Done)) {
                    tracing::info!(address, "the group knows the new address of this replica");
                    return;
                }
            }
            // This replica is last: after a restart it may wrongly believe that it leads.
            if is_known && self.change_as_leader(change).await == Reply::Done {
                return;
            }
            tokio::time::sleep(ANNOUNCE_PAUSE).await;
        }
    }
}
