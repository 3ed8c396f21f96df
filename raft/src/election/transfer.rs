//! Transfers the leadership to a chosen voter.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use openraft::ServerState;
use tokio::sync::{Mutex, RwLock};
use tokio::time::Instant;

use crate::election::timeouts::ElectionTimeouts;
use crate::format::raft_types::ReplicaId;
use crate::rpc::group_client::GroupClient;
use crate::rpc::message::{Reply, Request};

/// How long a candidate waits to win an election, on a local network. The wait doubles after each failed election, up
/// to [`ELECTION_WAIT_DOUBLINGS`] times.
const ELECTION_WAIT: Duration = Duration::from_millis(40);
const ELECTION_WAIT_DOUBLINGS: u32 = 5;

/// How long the target of a leadership transfer may take to catch up with the leader's log, on a local network.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// Both sides of a leadership transfer.
pub(crate) struct LeadershipTransfer {
    group: GroupClient,
    timeouts: ElectionTimeouts,
    /// The number of consecutive failed attempts to transfer the leadership to this replica. Each attempt is one election.
    failed_campaigns: AtomicU32,
}

impl LeadershipTransfer {
    pub(crate) fn new(group: GroupClient, timeouts: ElectionTimeouts) -> Self {
        Self { group, timeouts, failed_campaigns: AtomicU32::default() }
    }

    /// Transfers the leadership from this replica to `target`.
    ///
    /// openraft 0.9 has no command for a leadership transfer. A single election is not enough either, because voters
    /// reject candidates while the leader lease is valid. However, a voter gives up that lease when it becomes a
    /// candidate, and a leader steps down when it learns of a candidate. The transfer therefore has two rounds.
    ///
    /// In the first round, the target and some other voters become candidates. Together with this replica, they form a
    /// majority. No candidate wins, but the lease no longer stops this majority from voting. In the second round, the
    /// target starts another election, which it can now win.
    ///
    /// All steps are ordinary elections, so no committed write can be lost. Writes and membership changes wait during
    /// the transfer, because a voter with a newer log entry would reject the target.
    pub(crate) async fn hand_over(
        &self,
        target: ReplicaId,
        membership_lock: &Mutex<()>,
        proposal_lock: &RwLock<()>,
    ) -> Reply {
        let members = self.group.members();
        let voters = self.group.voters();
        let Some(address) = members.get(&target).filter(|_| voters.contains(&target)) else {
            return Reply::Refused(format!("replica {target} is not a voter"));
        };
        if target == self.group.id {
            return Reply::Done;
        }
        let catch_up_max = CATCH_UP_MAX + self.timeouts.round_trip() * 4;
        let locks = async { (membership_lock.lock().await, proposal_lock.write().await) };
        let Ok(_guards) = tokio::time::timeout(catch_up_max, locks).await else {
            return Reply::Refused("other writes or membership changes did not finish in time, try again".to_owned());
        };
        let mut metrics = self.group.raft.metrics();
        let caught_up = metrics.wait_for(|m| {
            let matched = m.replication.as_ref().and_then(|r| r.get(&target).copied().flatten());
            m.state != ServerState::Leader || matched.map(|id| id.index) == m.last_log_index
        });
        match tokio::time::timeout(catch_up_max, caught_up).await {
            Ok(Ok(now)) if now.state == ServerState::Leader => {}
            Ok(_) => return Reply::NotLeader(None),
            Err(_) => return Reply::Refused(format!("replica {target} did not catch up in time")),
        }
        let helpers = (voters.len() / 2 + 1).saturating_sub(2);
        let others = voters.iter().filter(|id| **id != target && **id != self.group.id).take(helpers);
        for other in others.filter_map(|id| members.get(id)) {
            // Ignore a failed call: the target may win the election without this voter.
            drop(self.group.call(other, &Request::Elect, catch_up_max).await);
        }
        let start = Instant::now();
        while start.elapsed() < self.group.timeout {
            match self.group.call(address, &Request::Elect, self.group.timeout).await {
                Ok(Reply::Done) => return Reply::Done,
                Ok(_) => {}
                Err(error) => return Reply::Refused(error.to_string()),
            }
            let leader = metrics.borrow_and_update().current_leader;
            if leader.is_some_and(|leader| leader != self.group.id && leader != target) {
                return Reply::NotLeader(leader);
            }
            if self.group.raft.trigger().heartbeat().await.is_err() {
                break;
            }
        }
        Reply::Refused(format!("replica {target} was not elected, the group elects another leader"))
    }

    /// Starts an election, and replies with [`Reply::Done`] if this replica wins in time. The timeout doubles after
    /// each failure. Otherwise, on a slow host, each new election could interrupt the previous one.
    pub(crate) async fn campaign(&self) -> Reply {
        let mut metrics = self.group.raft.metrics();
        let leads = metrics.borrow_and_update().state == ServerState::Leader;
        if !leads && self.group.raft.trigger().elect().await.is_err() {
            return Reply::Refused(self.group.stop_reason());
        }
        let failures = self.failed_campaigns.fetch_add(1, Ordering::Relaxed).min(ELECTION_WAIT_DOUBLINGS);
        let won = metrics.wait_for(|now| now.state == ServerState::Leader);
        let wait = ELECTION_WAIT * 2u32.pow(failures) + self.timeouts.vote_delay();
        match tokio::time::timeout(wait, won).await {
            Ok(Ok(_)) => {
                self.failed_campaigns.store(0, Ordering::Relaxed);
                Reply::Done
            }
            Ok(Err(_)) | Err(_) => Reply::NotLeader(None),
        }
    }
}
