//! Runs the [`StartCheck`]. The check lets the control plane abort its startup before the replica joins a group, votes
//! or becomes the leader.

use model::kinds::config::Config;
use model::{Key, registry};
use store::Store;

use crate::RaftStore;
use crate::errors::OpenError;
use crate::rpc::gossip::ANSWER_MAX;
use crate::rpc::message::{Reply, Request};
use crate::settings::StartCheck;

impl RaftStore {
    /// Runs `check` on the newest version of the `Config` resource that `check` names. The resource may have changed
    /// while this replica was down, so all reachable replicas are asked for their version. No leader is needed. If this
    /// replica is joining a group, `joined` contains the addresses of the group's members.
    pub(crate) async fn check_start(&self, check: &StartCheck, joined: Option<Vec<String>>) -> Result<(), OpenError> {
        let (addresses, timeout) = match joined {
            Some(addresses) => (addresses, self.timeout()),
            // Use a short timeout, because all other replicas may be down. This replica is already a member, so it can
            // fall back on its locally stored `Config`.
            None => (self.stored_addresses().await?, ANSWER_MAX),
        };
        let request = Request::Config(check.config.to_owned());
        let others = addresses.iter().filter(|address| *address != self.address());
        let replies = futures::future::join_all(others.map(|address| self.call(address, &request, timeout))).await;
        let copies = replies.into_iter().filter_map(|reply| match reply {
            Ok(Reply::Config(copy)) => copy,
            // The other replica is unreachable, or runs a version that does not support the request.
            _ => None,
        });
        match copies.chain(self.stored_config(check.config)).max() {
            Some((_, content)) => (check.check)(&content).map_err(|error| OpenError::Refused(error.to_string())),
            None => Ok(()),
        }
    }

    /// Returns the current revision of this replica's state, and the content of the `Config` resource `name` at that
    /// revision.
    pub(crate) fn stored_config(&self, name: &str) -> Option<(u64, String)> {
        let state = self.snapshot();
        let config = state.get(&Key::global(registry::CONFIG, name))?.spec::<Config>()?;
        Some((state.revision().0, config.config.clone()))
    }

    /// Returns the addresses of the other members. Queries openraft's core task, because openraft's metrics may be out
    /// of date.
    async fn stored_addresses(&self) -> Result<Vec<String>, OpenError> {
        let own = self.id();
        let addresses = self.raft().with_raft_state(move |state| {
            let others = state.membership_state.effective().nodes().filter(|(id, _)| **id != own);
            others.map(|(_, replica)| replica.address.clone()).collect::<Vec<_>>()
        });
        addresses.await.map_err(|e| OpenError::Start(e.to_string()))
    }
}
