//! The members of the group as this replica knows them, and calls to those members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::watch;

use crate::format::raft_types::{Raft, ReplicaId};
use crate::rpc::client::{CallError, Peers};
use crate::rpc::message::{Reply, Request};
use crate::status::Contact;

/// The access of one replica to its group.
#[derive(Clone)]
pub(crate) struct GroupClient {
    /// The ID of this replica.
    pub(crate) id: ReplicaId,
    /// The address of the replica listener; empty if this replica has none.
    pub(crate) address: String,
    pub(crate) raft: Raft,
    pub(crate) contact: watch::Receiver<Contact>,
    pub(crate) peers: Option<Peers>,
    /// The commit timeout. Most calls to other replicas use the same timeout.
    pub(crate) timeout: Duration,
}

impl GroupClient {
    /// The known leader and its address.
    pub(crate) fn leader(&self) -> Option<(ReplicaId, String)> {
        let leader = self.contact.borrow().leader?;
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        let replica = metrics.membership_config.membership().get_node(&leader)?;
        Some((leader, replica.address.clone()))
    }

    /// Says why Raft no longer runs on this replica.
    pub(crate) fn stop_reason(&self) -> String {
        match &self.raft.metrics().borrow().running_state {
            Ok(()) => "replica is stopping".to_owned(),
            Err(fatal) => fatal.to_string(),
        }
    }

    /// ID and address of all members, learners included.
    pub(crate) fn members(&self) -> BTreeMap<ReplicaId, String> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics.membership_config.nodes().map(|(id, replica)| (*id, replica.address.clone())).collect()
    }

    /// ID and address of all members except this replica.
    pub(crate) fn others(&self) -> BTreeMap<ReplicaId, String> {
        let mut members = self.members();
        members.remove(&self.id);
        members
    }

    pub(crate) fn voters(&self) -> BTreeSet<ReplicaId> {
        self.raft.metrics().borrow().membership_config.voter_ids().collect()
    }

    /// Calls the replica at an address.
    pub(crate) async fn call(&self, address: &str, request: &Request, timeout: Duration) -> Result<Reply, CallError> {
        self.peers()?.call(None, address, request, timeout).await
    }

    /// Calls the replica with this ID. Fails if a different replica now listens at `address`.
    pub(crate) async fn call_replica(
        &self,
        id: ReplicaId,
        address: &str,
        request: &Request,
        timeout: Duration,
    ) -> Result<Reply, CallError> {
        self.peers()?.call(Some(id), address, request, timeout).await
    }

    pub(crate) fn peers(&self) -> Result<&Peers, CallError> {
        let none = || CallError::NotSent("this replica has no replica listener".to_owned());
        self.peers.as_ref().ok_or_else(none)
    }
}
