//! Administrative changes to the Raft group: membership changes, promotions, leadership transfers and secret rotations.
//!
//! Any replica accepts a request and forwards it to the leader, which makes the change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, ServerState};
use tokio::time::Instant;

use crate::RaftStore;
use crate::admin::quorum_check::check_change;
use crate::admin::secret_rotation::{rotate_join_secret, rotate_key};
use crate::format::raft_types::{Replica, ReplicaId};
use crate::rpc::client::CallError;
use crate::rpc::message::{Change, Reply, Request};
use crate::storage::data_dir::NON_VOTING;

/// Learners are promoted automatically until the group has this many voters.
const VOTERS_MAX: usize = 5;

/// The maximum number of log entries by which a learner may lag behind the leader and still be promoted automatically.
const PROMOTION_LAG_MAX: u64 = 100;

/// Pause after a promotion has failed.
const PROMOTION_PAUSE: Duration = Duration::from_secs(2);

/// The timeout of a change is extended by this many network round trips. The slowest change is a CA rotation, which
/// re-establishes all connections three times.
const ROUND_TRIPS_MAX: u32 = 30;

/// Pause before a request is retried after the leader was lost.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Why a change of the group failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ChangeError {
    /// There is no leader; nothing was changed.
    #[error("no leader after {waited_ms} ms")]
    NoLeader {
        /// How long the request was retried.
        waited_ms: u64,
    },
    /// The change is not possible; nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The request was sent, but no result arrived. Check the group's status before retrying.
    #[error("outcome of the change is unknown: {0}")]
    Unknown(String),
}

impl RaftStore {
    /// Promotes a learner to a voter, even if the learner is not eligible for automatic promotion.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn promote(&self, id: ReplicaId) -> Result<(), ChangeError> {
        self.change(Change::Promote(id)).await
    }

    /// Removes a replica from the group. The replica's ID is never reused; to rejoin, the replica must start with an empty
    /// data directory.
    ///
    /// # Errors
    /// See [`ChangeError`]. The leader cannot be removed: transfer the leadership first.
    pub async fn remove(&self, id: ReplicaId) -> Result<(), ChangeError> {
        self.change(Change::Remove(id)).await
    }

    /// Transfers the leadership to another voter.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn transfer_leadership(&self, id: ReplicaId) -> Result<(), ChangeError> {
        self.change(Change::TransferLeadership(id)).await
    }

    /// Distributes a new sealing key (the key that encrypts stored secrets) to all replicas. Each replica activates the key
    /// and writes a new snapshot with it.
    ///
    /// # Errors
    /// See [`ChangeError`]; every replica must be reachable.
    pub async fn rotate_key(&self) -> Result<(), ChangeError> {
        self.change(Change::RotateKey).await
    }

    /// Creates a new join token; the old one becomes invalid.
    ///
    /// # Errors
    /// See [`ChangeError`]. The error names a replica that was not reached. Such a replica receives the new token when it
    /// is reachable again.
    pub async fn rotate_join_token(&self) -> Result<(), ChangeError> {
        self.change(Change::RotateSecret).await
    }

    /// Replaces the certificate authority (CA) of the replicas. All replicas trust the new CA before any replica uses it.
    /// Then the old CA is dropped, which makes the old CA key and the old join token useless. If an earlier rotation was
    /// interrupted, this call resumes it.
    ///
    /// # Errors
    /// See [`ChangeError`]; every replica must be reachable. The group keeps working after any error.
    pub async fn rotate_ca(&self) -> Result<(), ChangeError> {
        self.change(Change::RotateCa).await
    }

    /// Sends a change to the leader.
    pub(crate) async fn change(&self, change: Change) -> Result<(), ChangeError> {
        let start = Instant::now();
        let deadline = start + self.group().timeout + self.inner().election_timeouts.round_trip() * ROUND_TRIPS_MAX;
        while Instant::now() < deadline && self.leader_known(deadline).await {
            let reply = match self.group().leader() {
                Some((id, _)) if id == self.id() => self.change_as_leader(change.clone()).await,
                Some((_, address)) => {
                    let request = Request::Change(change.clone());
                    match self
                        .group()
                        .call(&address, &request, deadline.saturating_duration_since(Instant::now()))
                        .await
                    {
                        Ok(reply) => reply,
                        Err(CallError::Lost(why)) => return Err(ChangeError::Unknown(why)),
                        Err(_) => Reply::NotLeader(None),
                    }
                }
                None => Reply::NotLeader(None),
            };
            match reply {
                Reply::Done => return Ok(()),
                Reply::NotLeader(_) => tokio::time::sleep(RETRY_PAUSE).await,
                Reply::Refused(why) => return Err(ChangeError::Refused(why)),
                other => return Err(ChangeError::Unknown(format!("{other:?}"))),
            }
        }
        Err(ChangeError::NoLeader { waited_ms: u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX) })
    }

    /// Carries out a change. Runs on the leader.
    pub(crate) async fn change_as_leader(&self, change: Change) -> Reply {
        if let Err(error) = check_change(self.group(), &change, |id, address| self.member_report(id, address)).await {
            return Reply::Refused(error.to_string());
        }
        match change {
            Change::Admit { id, address } => {
                let known = self.group().members().contains_key(&id);
                let node = BTreeMap::from([(id, Replica { address })]);
                let change = if known { ChangeMembers::SetNodes(node) } else { ChangeMembers::AddNodes(node) };
                self.change_members(change).await
            }
            Change::Promote(id) if !self.group().members().contains_key(&id) => unknown_replica(id),
            Change::Promote(id) => self.change_members(ChangeMembers::AddVoterIds(BTreeSet::from([id]))).await,
            Change::Remove(id) => self.remove_as_leader(id).await,
            Change::TransferLeadership(id) => {
                self.inner().transfer.hand_over(id, self.membership_lock(), self.proposal_lock()).await
            }
            Change::RotateKey => rotate_key(self.group(), self.credentials()).await,
            Change::RotateSecret => {
                rotate_join_secret(self.group(), self.credentials(), self.member_reports().await).await
            }
            Change::RotateCa => self.rotate_ca_as_leader().await,
            Change::Replace { id, address } => self.replace_as_leader(id, address).await,
        }
    }

    /// Changes the membership. openraft allows only one membership change at a time, so this first waits for any change in
    /// progress.
    async fn change_members(&self, change: ChangeMembers<ReplicaId, Replica>) -> Reply {
        let mut metrics = self.raft().metrics();
        let changed = async {
            let _guard = self.membership_lock().lock().await;
            loop {
                metrics.mark_unchanged();
                match self.raft().change_membership(change.clone(), false).await {
                    Ok(_) => return Reply::Done,
                    Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => {
                        return Reply::NotLeader(to.leader_id);
                    }
                    Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                        ChangeMembershipError::InProgress(_),
                    ))) => {
                        // A membership change by a previous leader is still in progress. Retry after the next metrics update:
                        // the final log entry of that change triggers one.
                        if metrics.changed().await.is_err() {
                            return Reply::Unknown;
                        }
                    }
                    Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => {
                        return Reply::Refused(error.to_string());
                    }
                    Err(RaftError::Fatal(_)) => return Reply::Unknown,
                }
            }
        };
        tokio::time::timeout(self.group().timeout, changed).await.unwrap_or(Reply::Unknown)
    }

    /// Completes a membership change that a previous leader left unfinished. Until then, every log entry needs a
    /// majority of both the old and the new voters.
    async fn finish_change(&self) {
        // If this replica is itself making a membership change, wait for it: such a change completes on its own.
        drop(self.membership_lock().lock().await);
        if self.raft().metrics().borrow().membership_config.membership().get_joint_config().len() > 1 {
            let reply = self.change_members(ChangeMembers::AddVoterIds(BTreeSet::new())).await;
            tracing::info!(?reply, "completed a membership change that a previous leader had started");
        }
    }

    /// Replaces a replica that has lost its disk. The replacement has the same address but a new ID.
    async fn replace_as_leader(&self, id: ReplicaId, address: String) -> Reply {
        let previous = self.group().members().into_iter().find(|(other, known)| *other != id && *known == address);
        if let Some((previous, _)) = previous {
            match self.remove_as_leader(previous).await {
                Reply::Done => {
                    tracing::warn!(replica = previous, by = id, address, "replica lost its disk and is replaced")
                }
                other => return other,
            }
        }
        Box::pin(self.change_as_leader(Change::Admit { id, address })).await
    }

    async fn remove_as_leader(&self, id: ReplicaId) -> Reply {
        if !self.group().members().contains_key(&id) {
            return unknown_replica(id);
        }
        if id == self.id() {
            return Reply::Refused(format!(
                "replica {id} is the leader: transfer the leadership to another replica first"
            ));
        }
        let one = BTreeSet::from([id]);
        if self.group().voters().contains(&id) {
            match self.change_members(ChangeMembers::RemoveVoters(one.clone())).await {
                Reply::Done => {}
                other => return other,
            }
        }
        if !self.group().members().contains_key(&id) {
            return Reply::Done;
        }
        self.change_members(ChangeMembers::RemoveNodes(one)).await
    }

    /// A background task that promotes learners to voters once they have caught up. The task acts only while this replica
    /// is the leader.
    pub(crate) async fn promote_learners(self) {
        let mut metrics = self.raft().metrics();
        let mut last_failed = None;
        while metrics.changed().await.is_ok() {
            let (leads, is_joint) = {
                let now = metrics.borrow_and_update();
                let joint = now.membership_config.membership().get_joint_config().len() > 1;
                (now.state == ServerState::Leader, joint)
            };
            if !leads {
                continue;
            }
            if is_joint {
                self.finish_change().await;
                continue;
            }
            let ready = {
                let now = metrics.borrow();
                let group = now.membership_config.membership();
                let voters: BTreeSet<_> = group.voter_ids().collect();
                let last = now.last_log_index.unwrap_or(0);
                let is_close = |id: &ReplicaId| {
                    let matched = now.replication.as_ref().and_then(|r| r.get(id).copied().flatten());
                    matched.is_some_and(|m| m.index + PROMOTION_LAG_MAX >= last)
                };
                let learner = group
                    .nodes()
                    .map(|(id, _)| *id)
                    .filter(|id| id & NON_VOTING == 0 && !voters.contains(id) && is_close(id))
                    // After a failed promotion, try the learners with higher IDs first. Otherwise one unreachable learner
                    // would block the promotion of all others.
                    .min_by_key(|id| Some(*id) <= last_failed);
                learner.filter(|_| voters.len() < VOTERS_MAX)
            };
            if let Some(id) = ready {
                match self.change_as_leader(Change::Promote(id)).await {
                    Reply::Done => tracing::info!(replica = id, "learner has caught up and was promoted to voter"),
                    reply => {
                        tracing::warn!(replica = id, ?reply, "could not promote a learner, will retry");
                        last_failed = Some(id);
                        tokio::time::sleep(PROMOTION_PAUSE).await;
                    }
                }
            }
        }
    }
}

fn unknown_replica(id: ReplicaId) -> Reply {
    Reply::Refused(format!("there is no replica {id}"))
}
