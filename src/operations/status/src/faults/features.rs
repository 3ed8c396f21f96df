//! The features that all replicas of a control plane must have. A replica of an earlier release ignores the kinds and fields that
//! it does not know, which can widen a permission.

use std::time::Duration;

use api_types::ReplicaHealth;
use model::registry::features::{FeatureSet, ReleaseFeature, list_features};
use model::{Fault, FaultReason, Key, Spec, registry};
use serde::{Deserialize, Serialize};
use store::State;

use crate::questions::question::Question;
use crate::service::StatusService;

fn report(feature: &ReleaseFeature, key: &Key, replica: &str) -> Fault {
    let message =
        format!("replica {replica} runs an earlier release that ignores {}: upgrade all replicas first", feature.name);
    Fault::new(key, FaultReason::OutdatedReplica, message)
}

fn is_in(feature: &ReleaseFeature, names: &[String]) -> bool {
    names.iter().any(|name| name == feature.name)
}

/// Asks a replica for [`name_features`]. One that does not know the question answers `null`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FeaturesQuestion;

impl Question for FeaturesQuestion {
    type Answer = Option<Vec<String>>;
    const NAME: &'static str = "features";
    const TIMEOUT: Duration = Duration::from_secs(2);
}

/// The features of this replica.
pub(crate) fn name_features() -> Vec<String> {
    FeatureSet::current().names()
}

/// The stored resources that a replica ignores. It was unreachable when they were written, or they came from a global control plane.
pub(super) fn list_ignored(state: &State, replicas: &[ReplicaHealth]) -> Vec<Fault> {
    let mut ignored = Vec::new();
    for feature in list_features() {
        let Some(replica) = replicas.iter().find(|it| !is_in(&feature, &it.features)) else { continue };
        let users = state.list_kind(feature.kind).filter(|it| (feature.is_used_by)(&it.spec));
        ignored.extend(users.map(|it| report(&feature, &it.key, &replica.instance)));
    }
    ignored
}

impl StatusService {
    /// The first of these writes that must be refused, because another replica lacks its feature. An unreachable replica refuses
    /// nothing, so that policies can be changed during an outage.
    pub async fn find_unsupported(&self, writes: &[(&Key, &Spec)]) -> Option<Fault> {
        // An existing rollout can always be aborted.
        let is_exempt = |key: &Key| key.kind == registry::MESH_ROLLOUT && self.store.snapshot().get(key).is_some();
        let used = Vec::from_iter(list_features().filter_map(|it| {
            let (key, _) =
                writes.iter().find(|(key, spec)| key.kind == it.kind && (it.is_used_by)(spec) && !is_exempt(key))?;
            Some((it, *key))
        }));
        if used.is_empty() {
            return None;
        }
        self.ask_replicas(&FeaturesQuestion).await.answers.into_iter().find_map(|((id, address), names)| {
            let (feature, key) = used.iter().find(|(it, _)| !is_in(it, names.as_deref().unwrap_or_default()))?;
            Some(report(feature, key, &format!("{id} at {address}")))
        })
    }
}
