//! Dispatches each request and report from another replica to the code that handles it.

use std::sync::Arc;

use openraft::error::{CheckIsLeaderError, RaftError};
use openraft::raft::VoteRequest;
use store::Store;
use tonic::Status;
use tonic::metadata::MetadataValue;

use crate::RaftStore;
use crate::admin::secret_rotation::take_keys;
use crate::election::pre_vote::{answer_pre_vote, reject_during_lease};
use crate::election::step_down::campaign_when_leader_steps_down;
use crate::format::raft_types::{log_id, vote};
use crate::format::record;
use crate::membership::address_change::follow_address;
use crate::membership::start_check::stored_config;
use crate::rpc::client::INVALID_TOKEN;
use crate::rpc::gossip::ReplicaReport;
use crate::rpc::message::{AppendReply, GuardFailureRecord, JoinAccepted, Presence, Reply, Request, append_request};

fn stopped(error: &dyn std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

impl RaftStore {
    /// Answers one request. The server has already verified that the client has a certificate from the group's CA,
    /// except for a join request, which needs no certificate.
    pub(crate) async fn answer(&self, request: Request) -> Result<Reply, Status> {
        let lease = || self.inner().election_timeouts.lease();
        match request {
            Request::Append { vote, previous, entries, committed } => {
                let rpc = append_request(vote, previous, entries, committed);
                let response = self.raft().append_entries(rpc).await.map_err(|e| stopped(&e))?;
                Ok(Reply::Append(AppendReply::from_response(&response)))
            }
            Request::Vote { vote: of, last } => {
                if let Some(rejection) = reject_during_lease(self.group(), lease()).await {
                    return Ok(rejection);
                }
                let rpc = VoteRequest { vote: vote(of), last_log_id: last.map(log_id) };
                let response = self.raft().vote(rpc).await.map_err(|e| stopped(&e))?;
                if response.vote_granted {
                    self.inner().granted.record(response.vote.leader_id.term);
                }
                Ok(Reply::vote(&response))
            }
            Request::PreVote { last } => Ok(answer_pre_vote(self.raft(), lease(), last.map(log_id)).await),
            Request::Commit(bytes) => Ok(self.answer_commit(bytes.into_vec()).await),
            Request::ReadIndex => self.answer_read_index().await,
            Request::Elect => Ok(self.inner().transfer.campaign().await),
            Request::Change(change) => Ok(self.change_as_leader(change).await),
            Request::Keys { keys, active } => Ok(match take_keys(self.raft(), self.credentials(), keys, active) {
                Ok(()) => Reply::Done,
                Err(error) => Reply::Refused(error.to_string()),
            }),
            Request::Join { secret } => self.answer_join(&secret),
            Request::Report(report) => Ok(self.answer_report(&report)),
            Request::AppMessage(question) => Ok(self.answer_app_message(&question).await),
            Request::Config(name) => Ok(Reply::Config(stored_config(&self.snapshot(), &name))),
            Request::Presence => {
                Ok(Reply::Presence(if self.dir().admitted() { Presence::Member } else { Presence::Joining }))
            }
            Request::Secret { generation, secret } => {
                Ok(match self.credentials().store_join_secret(generation, secret) {
                    Ok(()) => Reply::Done,
                    Err(error) => Reply::Refused(error.to_string()),
                })
            }
            Request::CaRotation { term, step } => Ok(self.answer_ca_step(term, step).await),
        }
    }

    /// Acts on the report of another replica.
    pub(crate) fn receive_report(&self, report: &ReplicaReport) {
        self.removed().add(report.removed.iter().copied());
        follow_address(self.group(), report);
        campaign_when_leader_steps_down(self.group(), report);
        if report.leader.is_some() && self.group().members().contains_key(&report.id) {
            self.inner().health.record_progress(report.applied_index);
        }
    }

    /// Commits a transaction that a follower has forwarded. The transaction is decoded first, because a log entry that
    /// cannot be applied would stop every replica.
    async fn answer_commit(&self, bytes: Vec<u8>) -> Reply {
        let txn = match record::decode_txn(&bytes, &self.credentials().keys()) {
            Ok(txn) => Arc::new(txn),
            Err(error) => return Reply::Refused(error.to_string()),
        };
        let author = txn.author.clone();
        match self.propose(bytes.into(), Some(txn)).await {
            Ok(Ok(batch)) => {
                self.log_author(author.as_deref(), batch.revision);
                Reply::Committed(batch.revision.0)
            }
            Ok(Err(failure)) => Reply::Guard(GuardFailureRecord::from_failure(&failure)),
            Err(error) => Reply::propose_error(error),
        }
    }

    /// Confirms with a majority that this replica is the leader, and returns the log index that a consistent read must
    /// wait for.
    async fn answer_read_index(&self) -> Result<Reply, Status> {
        if self.group().contact.borrow().lost_quorum {
            return Ok(Reply::NotLeader(None));
        }
        match self.raft().get_read_log_id().await {
            Ok((read, _applied)) => Ok(Reply::ReadIndex(read.map(|id| id.index))),
            Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(to))) => Ok(Reply::NotLeader(to.leader_id)),
            Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => Ok(Reply::NotLeader(None)),
            Err(RaftError::Fatal(fatal)) => Err(stopped(&fatal)),
        }
    }

    /// Checks the join secret, and sends the new replica the CA, the sealing keys and the addresses of the members.
    fn answer_join(&self, secret: &[u8]) -> Result<Reply, Status> {
        let Some(pki) = self.credentials().pki().filter(|pki| pki.admits(secret)) else {
            static REFUSALS: server::limits::LogLimit = server::limits::LogLimit::for_refusals();
            if REFUSALS.allows() {
                tracing::warn!("rejected a join request with a wrong token");
            }
            let mut status = Status::permission_denied("join token is not valid");
            status.metadata_mut().insert(INVALID_TOKEN, MetadataValue::from_static("true"));
            return Err(status);
        };
        let keys = self.credentials().keys();
        Ok(Reply::Joined(JoinAccepted {
            pki: pki.to_text(),
            keys: keys.keys().map(|(id, key)| (id, *key)).collect(),
            active: keys.active(),
            addresses: self.group().members().into_values().filter(|address| !address.is_empty()).collect(),
        }))
    }
}
