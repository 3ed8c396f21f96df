//! Runs the [`StartCheck`]. The check lets the control plane abort its startup before the replica joins a group, votes
//! or becomes the leader.

use model::kinds::config::record_text;
use model::{Key, registry};
use store::{Feed, State};

use crate::errors::OpenError;
use crate::rpc::gossip::ANSWER_MAX;
use crate::rpc::group_client::GroupClient;
use crate::rpc::message::{Reply, Request};
use crate::settings::StartCheck;

/// Runs `check` on the newest version of the `Config` resource that `check` names. The resource may have changed
/// while this replica was down, so all reachable replicas are asked for their version. No leader is needed. If this
/// replica is joining a group, `joined` contains the addresses of the group's members.
pub(crate) async fn check_start(
    group: &GroupClient,
    feed: &Feed,
    check: &StartCheck,
    joined: Option<Vec<String>>,
) -> Result<(), OpenError> {
    let (addresses, timeout) = match joined {
        Some(addresses) => (addresses, group.timeout),
        // Use a short timeout, because all other replicas may be down. This replica is already a member, so it can
        // fall back on its locally stored `Config`.
        None => (stored_addresses(group).await?, ANSWER_MAX),
    };
    let request = Request::Config(check.config.to_owned());
    let others = addresses.iter().filter(|address| **address != group.address);
    let replies = futures::future::join_all(others.map(|address| group.call(address, &request, timeout))).await;
    let copies = replies.into_iter().filter_map(|reply| match reply {
        Ok(Reply::Config(copy)) => copy,
        // The other replica is unreachable.
        _ => None,
    });
    match copies.chain(stored_config(&feed.snapshot(), check.config)).max() {
        Some((_, content)) => (check.check)(&content).map_err(|error| OpenError::Refused(error.to_string())),
        None => Ok(()),
    }
}

/// Returns the revision of `state`, and the content of the `Config` resource `name` at that
/// revision.
pub(crate) fn stored_config(state: &State, name: &str) -> Option<(u64, String)> {
    let config = record_text(state.get(&Key::global(registry::CONFIG, name))?)?;
    Some((state.revision().0, config.to_owned()))
}

/// Returns the addresses of the other members. Queries openraft's core task, because openraft's metrics may be out
/// of date.
async fn stored_addresses(group: &GroupClient) -> Result<Vec<String>, OpenError> {
    let own = group.id;
    let addresses = group.raft.with_raft_state(move |state| {
        let others = state.membership_state.effective().nodes().filter(|(id, _)| **id != own);
        others.map(|(_, replica)| replica.address.clone()).collect::<Vec<_>>()
    });
    addresses.await.map_err(|e| OpenError::Start(e.to_string()))
}
