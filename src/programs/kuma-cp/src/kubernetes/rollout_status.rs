//! Gives each MeshRollout a `Ready` condition, and an event for each phase.

use std::time::Duration;

use kubernetes_store::PolicyObject;
use model::kinds::conditions::ConditionStatus;
use model::kinds::mesh_rollout::RolloutStatus;
use model::registry::MESH_ROLLOUT;
use store::{KindFilter, Store};

use super::Cluster;
use super::events::{ObjectEvent, is_done};

/// A refused write, and an edit that changes only the generation, wait for this time.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Run it on the leader. It returns when the store stops.
pub(crate) async fn run(cluster: &Cluster) {
    loop {
        let revision = cluster.store.snapshot().revision();
        let mut changes = cluster.store.watch(Some(revision), KindFilter::Only(vec![MESH_ROLLOUT]));
        for object in cluster.store.policy_objects().iter().filter(|object| object.key.kind == MESH_ROLLOUT) {
            update(cluster, object).await;
        }
        if let Ok(None) = tokio::time::timeout(RETRY_INTERVAL, changes.next()).await {
            return;
        }
    }
}

async fn update(cluster: &Cluster, object: &PolicyObject) {
    let Some(rollout) = cluster.store.snapshot().get(&object.key).cloned() else { return };
    let wanted = RolloutStatus::from_rollout(&rollout).to_condition();
    let stored = object.ready();
    if stored.as_ref() == Some(&wanted) {
        return;
    }
    // The rollout itself works without its condition. Policies report an outdated CRD or a missing right.
    if let Err(error) = cluster.store.set_ready(object, &wanted).await {
        tracing::debug!(rollout = %object.key, %error, "could not write the condition of a rollout, will retry");
    } else if stored.is_none_or(|stored| stored.reason != wanted.reason) && !wanted.message.is_empty() {
        let is_warning = wanted.status == ConditionStatus::False;
        let event = ObjectEvent { key: &object.key, is_warning, reason: &wanted.reason, note: &wanted.message };
        is_done(event.write(&cluster.api).await);
    }
}
