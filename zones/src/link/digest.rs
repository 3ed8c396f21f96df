//! Detects and repairs synced resources (copies) that differ from the sender's version.
//!
//! The sender sends a digest of all copies when a connection resumes, and then at intervals. If the stored copies have a
//! different digest, the receiver requests a resync, in which the sender sends all copies again. The receiver is already up to
//! date with the sender's changes, so any copy that a resync changes must have been wrong.

use std::collections::{BTreeMap, BTreeSet};

use model::labels::{DISPLAY_NAME, MESH};
use model::registry::{MESH_GATEWAY, MESH_ROLLOUT};
use model::{Key, Labels, Resource, Spec};
use store::{Snapshot, State, Store};
use tokio::task::{JoinError, spawn_blocking};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::receiver::Receiver;
use super::sender::Sender;
use super::stored_name::sent_key;
use crate::flow::ResourceCopy;

/// How many of the repaired resources are named in the log.
const EXAMPLES_MAX: usize = 5;

/// Computes the digest of all copies that would be sent to `receiver` for the resources in `state`.
pub(super) fn digest_copies(state: &State, mut receiver: Receiver) -> u64 {
    receiver.read_state(state);
    state.iter().filter_map(|resource| receiver.copy(resource)).fold(0, |digest, copy| add_copy(digest, &copy))
}

/// Adds a copy to a digest. A digest is the sum of the hashes of all copies, so the order of the copies does not matter.
pub(super) fn add_copy(digest: u64, copy: &ResourceCopy) -> u64 {
    digest.wrapping_add(hash(&copy.key, &copy.labels, &copy.spec, copy.status.as_ref()))
}

/// Hashes one copy. The hash function is part of the protocol: if two releases hashed differently, their digests would never
/// match, and every change would cause a resync.
fn hash(key: &Key, labels: &Labels, spec: &Spec, status: Option<&Spec>) -> u64 {
    // The mesh and display name labels are not hashed if they only repeat the key, because a Kubernetes store adds them.
    let implied = [[MESH, &*key.mesh], [DISPLAY_NAME, &*key.name]];
    let labels = labels.iter().map(|(label, value)| [&**label, &**value]).filter(|label| !implied.contains(label));
    let fields = [key.kind.name, &*key.mesh, &*key.name, spec.json(), status.map_or("{}", Spec::json)];
    fields.into_iter().chain(labels.flatten()).fold(0, |seed, field| xxh3_64_with_seed(field.as_bytes(), seed))
}

/// Compares digests on the receiving side of one connection.
pub(super) struct DigestCheck {
    sender: Sender,
    /// The Kubernetes namespace in which the local store keeps copies, if the store has namespaces.
    namespace: Option<String>,
    /// The difference between the sender's and the receiver's digest after a resync that repaired nothing. Another resync would
    /// not help, so this exact difference is tolerated. The digests can differ permanently if the receiver rejects a resource, or
    /// runs a release that does not know a field.
    expected_difference: u64,
    /// How many resyncs the receiver has requested.
    pub(super) resyncs: u64,
}

impl DigestCheck {
    pub(super) fn new(store: &dyn Store, sender: Sender) -> Self {
        Self { sender, namespace: store.namespace_of_copies().map(str::to_owned), expected_difference: 0, resyncs: 0 }
    }

    /// Compares the sender's digest with the stored copies. Returns true if a resync is needed, and counts the request.
    pub(super) async fn compare(&mut self, sent: u64, state: Snapshot) -> Result<bool, JoinError> {
        let difference = subtract(sent, &self.hash_stored(state).await?);
        let differs = difference != 0 && difference != self.expected_difference;
        self.resyncs += u64::from(differs);
        Ok(differs)
    }

    /// Logs and counts the copies that a resync has repaired. `sent` is the sender's digest at the end of the resync.
    pub(super) async fn finish_resync(
        &mut self,
        sent: u64,
        before: Snapshot,
        after: Snapshot,
    ) -> Result<(), JoinError> {
        let before = self.hash_stored(before).await?;
        let after = self.hash_stored(after).await?;
        let repaired: BTreeSet<_> =
            before.keys().chain(after.keys()).filter(|key| before.get(*key) != after.get(*key)).collect();
        let from = self.sender.zone().unwrap_or("Global");
        let resources = repaired.len();
        if repaired.is_empty() {
            self.expected_difference = subtract(sent, &after);
            tracing::info!(from, "a resync has found nothing to repair");
            return Ok(());
        }
        metrics::counter!("kds_resources_repaired_total", "zone_name" => from.to_owned()).increment(resources as u64);
        let examples: Vec<_> = repaired.iter().take(EXAMPLES_MAX).map(ToString::to_string).collect();
        tracing::warn!(from, resources, ?examples, "repaired copies that differed from the other control plane");
        Ok(())
    }

    /// The hash of each stored copy, computed on a blocking thread.
    async fn hash_stored(&self, state: Snapshot) -> Result<BTreeMap<Key, u64>, JoinError> {
        let sender = self.sender.clone();
        let namespace = self.namespace.clone();
        spawn_blocking(move || {
            let entry = |Resource { key, meta, spec, status }: &Resource| {
                // A zone computes the status of each copy locally, so a zone does not hash statuses. Rollouts and gateways are
                // the exception: their statuses come from the global control plane.
                let status = status
                    .as_ref()
                    .filter(|_| sender.zone().is_some() || [MESH_GATEWAY, MESH_ROLLOUT].contains(&key.kind));
                (key.clone(), hash(&sent_key(key, namespace.as_deref()), &meta.labels, spec, status))
            };
            state.iter().filter(|stored| sender.governs(stored)).map(|stored| entry(stored)).collect()
        })
        .await
    }
}

fn subtract(digest: u64, hashes: &BTreeMap<Key, u64>) -> u64 {
    hashes.values().copied().fold(digest, u64::wrapping_sub)
}
