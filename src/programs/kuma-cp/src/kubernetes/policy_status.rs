//! Keeps the `Ready` condition of each policy up to date, for `kubectl wait`, Argo CD and Flux.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::UnappliedList;
use futures::{StreamExt, stream};
use kubernetes_store::{KubernetesStore, PolicyObject, StatusWriteError};
use model::Key;
use model::kinds::conditions::{Condition, ConditionStatus};
use status::{PolicyGeneration, ReadinessTracker, StatusService};
use tokio::sync::watch;

/// The most writes for one kind in one update. The others are evaluated again first, so that no outdated result is written.
const WRITES_MAX: usize = 200;
/// How many kinds are written at the same time.
const CONCURRENCY: usize = 4;

/// Why the status of policies cannot be written; `None` while it can.
pub(crate) type StatusProblem = watch::Sender<Option<String>>;

/// A policy, and the condition that it lacks.
type StatusWrite = (Arc<PolicyObject>, Condition);

/// Writes the conditions for as long as this replica leads.
pub(super) struct PolicyStatusWriter<'a> {
    store: &'a KubernetesStore,
    problem: &'a StatusProblem,
    tracker: ReadinessTracker,
    /// The policies whose last write was refused, with the reason.
    refused: BTreeMap<Key, String>,
}

impl<'a> PolicyStatusWriter<'a> {
    pub(super) fn new(store: &'a KubernetesStore, problem: &'a StatusProblem) -> Self {
        Self { store, problem, tracker: ReadinessTracker::default(), refused: BTreeMap::new() }
    }

    /// Writes the conditions that differ. `list` is what all replicas report.
    pub(super) async fn update(&mut self, status: &StatusService, list: UnappliedList) {
        let mut writes = self.evaluate(status, list).await;
        let mut refused = std::mem::take(&mut self.refused);
        // Errors and recent changes come first. A policy whose writes are refused keeps no other back.
        writes.sort_by_key(|(policy, ready)| {
            let is_refused = refused.contains_key(&policy.key);
            (policy.key.kind, is_refused, ready.status != ConditionStatus::False, Reverse(policy.version))
        });
        self.refused = writes.iter().filter_map(|(policy, _)| refused.remove_entry(&policy.key)).collect();
        let kinds = writes.chunk_by(|(a, _), (b, _)| a.key.kind == b.key.kind);
        let kinds: Vec<_> = kinds.map(|writes| write_until_error(self.store, writes)).collect();
        let results: Vec<_> = stream::iter(kinds).buffer_unordered(CONCURRENCY).collect().await;
        for (key, result) in results.into_iter().flatten() {
            match result {
                Ok(()) => drop(self.refused.remove(key)),
                // The store reports an API server that is unavailable.
                Err(StatusWriteError::Api(error)) if error.is_transient() => {
                    tracing::debug!(policy = %key, %error, "could not write the status of a policy, will retry");
                }
                Err(error) => drop(self.refused.insert(key.clone(), error.to_string())),
            }
        }
        let problem =
            self.refused.first_key_value().map(|(key, why)| format!("could not write the status of {key}: {why}"));
        if let (None, Some(problem)) = (self.problem.send_replace(problem.clone()), problem) {
            tracing::warn!(problem, "could not set the Ready condition of policies, will retry");
        }
    }

    async fn evaluate(&mut self, status: &StatusService, list: UnappliedList) -> Vec<StatusWrite> {
        let objects = self.store.policy_objects();
        let generation = |it: &PolicyObject| PolicyGeneration {
            key: it.key.clone(),
            uid: it.uid.clone(),
            generation: it.generation,
        };
        let policies: Vec<_> = objects.iter().map(|object| (generation(object), object.ready())).collect();
        let conditions = self.tracker.evaluate(status, list, &policies).await;
        let all = objects.into_iter().zip(conditions).zip(policies);
        all.filter(|((_, wanted), (_, stored))| stored.as_ref() != Some(wanted)).map(|(write, _)| write).collect()
    }
}

impl Drop for PolicyStatusWriter<'_> {
    /// The next leader reports its own problem.
    fn drop(&mut self) {
        self.problem.send_replace(None);
    }
}

/// Writes policies of one kind. A missing permission or an outdated CRD would fail all of them.
async fn write_until_error<'a>(
    store: &KubernetesStore,
    writes: &'a [StatusWrite],
) -> Vec<(&'a Key, Result<(), StatusWriteError>)> {
    let mut results = Vec::new();
    for (policy, ready) in writes.iter().take(WRITES_MAX) {
        results.push((&policy.key, store.set_ready(policy, ready).await));
        if results.last().is_some_and(|(_, result)| result.is_err()) {
            break;
        }
    }
    results
}
