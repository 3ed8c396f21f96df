//! Rotates the secrets that all replicas share: the sealing key, which encrypts stored secrets, and the join token.

use std::fmt::Display;

use crate::format::raft_types::{Raft, ReplicaId};
use crate::rpc::gossip::MemberReport;
use crate::rpc::group_client::GroupClient;
use crate::rpc::message::{Reply, Request};
use crate::security::credentials::Credentials;
use crate::security::trust::generation_after;

/// Creates a new sealing key, and activates it on all replicas. Runs on the leader.
pub(crate) async fn rotate_key(group: &GroupClient, credentials: &Credentials) -> Reply {
    let mut ring = (*credentials.keys()).clone();
    let before = ring.active();
    let id = ring.add();
    // Use two rounds: all replicas store the new key before any replica activates it, so that every replica can always
    // decrypt data that another replica has encrypted.
    for active in [before, id] {
        let keys: Vec<_> = ring.keys().map(|(id, key)| (id, *key)).collect();
        if let Err(error) = take_keys(&group.raft, credentials, keys.clone(), active) {
            return Reply::Refused(error.to_string());
        }
        let request = Request::Keys { keys, active };
        for (replica, address) in group.others() {
            match group.call_replica(replica, &address, &request, group.timeout).await {
                Ok(Reply::Done) => {}
                Ok(Reply::Refused(why)) => return unreachable_replica(replica, &why),
                Ok(other) => return unreachable_replica(replica, &format!("{other:?}")),
                Err(error) => return unreachable_replica(replica, &error),
            }
        }
    }
    Reply::Done
}

/// Creates a new join secret, and sends it to all replicas. Runs on the leader.
pub(crate) async fn rotate_join_secret(
    group: &GroupClient,
    credentials: &Credentials,
    reports: Vec<MemberReport>,
) -> Reply {
    let Some(pki) = credentials.pki() else {
        return Reply::Refused("this replica has no replica listener, so no replica can join".to_owned());
    };
    // The new secret needs a higher generation than any replica has, because a replica ignores a secret that is not
    // newer than its current secret.
    let reports = reports.into_iter().filter_map(|member| member.report.ok());
    let newest = reports.map(|report| report.join_secret).fold(pki.generation(), u64::max);
    let generation = match generation_after(newest) {
        Ok(generation) => generation,
        Err(error) => return Reply::Refused(error.to_string()),
    };
    if let Err(error) = credentials.store_join_secret(generation, rand::random()) {
        return Reply::Refused(error.to_string());
    }
    let request = Request::secret(pki);
    for (replica, address) in group.others() {
        match group.call_replica(replica, &address, &request, group.timeout).await {
            Ok(Reply::Done) => {}
            other => {
                let why =
                    format!("replica {replica} was not reached and accepts the old token until it is back ({other:?})");
                return Reply::Refused(format!("the new join token is valid, but {why}"));
            }
        }
    }
    Reply::Done
}

/// Stores sealing keys that the leader sends. A new active key also causes a new snapshot.
pub(crate) fn take_keys(
    raft: &Raft,
    credentials: &Credentials,
    keys: Vec<(u32, [u8; 32])>,
    active: u32,
) -> std::io::Result<()> {
    let is_new_active_key = credentials.keys().active() != active;
    credentials.store_keys(keys, active)?;
    if is_new_active_key {
        let raft = raft.clone();
        tokio::spawn(async move {
            if let Err(error) = raft.trigger().snapshot().await {
                tracing::warn!(%error, "could not write a snapshot with the new key");
            }
        });
    }
    Ok(())
}

fn unreachable_replica(id: ReplicaId, why: &dyn Display) -> Reply {
    Reply::Refused(format!("replica {id} did not store the new key, bring it back or remove it: {why}"))
}
