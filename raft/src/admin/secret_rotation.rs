//! Rotates the secrets that all replicas share: the sealing key, which encrypts stored secrets, and the join token.

use std::fmt::Display;

use crate::RaftStore;
use crate::format::raft_types::ReplicaId;
use crate::rpc::message::{Reply, Request};
use crate::security::key_check::record_active_key;
use crate::security::trust::generation_after;

impl RaftStore {
    /// Creates a new sealing key, and activates it on all replicas. Runs on the leader.
    pub(crate) async fn rotate_key_as_leader(&self) -> Reply {
        let mut ring = (*self.keys()).clone();
        let before = ring.active();
        let id = ring.add();
        // Use two rounds: all replicas store the new key before any replica activates it, so that every replica can always
        // decrypt data that another replica has encrypted.
        for active in [before, id] {
            let keys: Vec<_> = ring.keys().map(|(id, key)| (id, *key)).collect();
            if let Err(error) = self.take_keys(keys.clone(), active) {
                return Reply::Refused(error.to_string());
            }
            let request = Request::Keys { keys, active };
            for (replica, address) in self.members().into_iter().filter(|(replica, _)| *replica != self.id()) {
                match self.call_replica(replica, &address, &request, self.timeout()).await {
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
    pub(crate) async fn rotate_secret_as_leader(&self) -> Reply {
        let Some(pki) = self.pki() else {
            return Reply::Refused("this replica has no replica listener, so no replica can join".to_owned());
        };
        // The new secret needs a higher generation than any replica has, because a replica ignores a secret that is not
        // newer than its current secret.
        let reports = self.member_reports().await.into_iter().filter_map(|member| member.report.ok());
        let newest = reports.map(|report| report.join_secret).fold(pki.generation(), u64::max);
        let generation = match generation_after(newest) {
            Ok(generation) => generation,
            Err(error) => return Reply::Refused(error.to_string()),
        };
        if let Err(error) = self.take_secret(generation, rand::random()) {
            return Reply::Refused(error.to_string());
        }
        let request = Request::secret(pki);
        for (replica, address) in self.members().into_iter().filter(|(replica, _)| *replica != self.id()) {
            match self.call_replica(replica, &address, &request, self.timeout()).await {
                Ok(Reply::Done) => {}
                other => {
                    let why = format!(
                        "replica {replica} was not reached and accepts the old token until it is back ({other:?})"
                    );
                    return Reply::Refused(format!("the new join token is valid, but {why}"));
                }
            }
        }
        Reply::Done
    }

    /// Stores a join secret, unless this replica has a newer one.
    pub(crate) fn take_secret(&self, generation: u64, secret: [u8; 32]) -> std::io::Result<()> {
        let Some(pki) = self.pki() else { return Ok(()) };
        pki.take_secret(generation, secret, &self.pki_file()).map(drop)
    }

    /// Stores sealing keys that the leader sends.
    pub(crate) fn take_keys(&self, keys: Vec<(u32, [u8; 32])>, active: u32) -> std::io::Result<()> {
        let mut ring = (*self.keys()).clone();
        let is_new_active_key = ring.active() != active;
        for (id, key) in keys {
            ring.insert(id, key);
        }
        ring.activate(active);
        self.replace_keys(ring)?;
        record_active_key(self.dir(), &self.keys())?;
        if is_new_active_key {
            let raft = self.raft().clone();
            tokio::spawn(async move {
                if let Err(error) = raft.trigger().snapshot().await {
                    tracing::warn!(%error, "could not write a snapshot with the new key");
                }
            });
        }
        Ok(())
    }
}

fn unreachable_replica(id: ReplicaId, why: &dyn Display) -> Reply {
    Reply::Refused(format!("replica {id} did not store the new key, bring it back or remove it: {why}"))
}
